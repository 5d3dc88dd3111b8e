import { channel } from 'node:diagnostics_channel';
import { createLogger, systemEnvironment } from '@naru/component';
import { start } from '@naru/embedded';
import type { Backend, WorkerOptions } from './backend.ts';
import { STARTED_CHANNEL } from './started-channel.ts';
import { advanceWhileWaiting } from './time.ts';

const STDERR = 2;

/** Starts the cluster in this thread. */
export async function startEmbedded(options: WorkerOptions, signal: AbortSignal): Promise<Backend> {
  const { nodes, controllers, time, seed, log = 'silent' } = options;
  const logger = createLogger({ name: 'naru', level: log, fd: STDERR });
  const embedded = await start({ nodes, controllers, time, seed }, systemEnvironment(logger, signal));
  channel(STARTED_CHANNEL).publish(undefined);
  if (time !== 'frozen') return { ...embedded, embedded };
  return { ...embedded, embedded, whileWaiting: async (wait) => await advanceWhileWaiting(embedded, wait) };
}
