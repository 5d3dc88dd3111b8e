// The worker thread of `startCluster()`.
import { channel } from 'node:diagnostics_channel';
import { serve, startEmbedded } from '@naru/testing/worker';
import { STARTED_CHANNEL } from './run-worker-bundle.ts';

serve(async (options, signal) => {
  if (options.processes === true) return await (await import('./process-backend.ts')).startProcesses(options, signal);
  const backend = await startEmbedded(options, signal);
  channel(STARTED_CHANNEL).publish(undefined);
  return backend;
});
