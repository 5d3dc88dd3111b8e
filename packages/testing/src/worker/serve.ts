import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import { isStatusError } from '@naru/api';
import { RestClient } from '@naru/client';
import { createLogger, startTimeout, systemEnvironment } from '@naru/component';
import { start } from '@naru/embedded';
import { CertManager, type ExplorerContext } from '@naru/explorer/worker';
import { ClusterError } from '@naru/testing-core';
import {
  OptionError,
  plainError,
  type Failure,
  type FromWorker,
  type Reply,
  type ToWorker,
} from '@naru/testing-core/calls';
import { Discovery, type Backend, type WorkerOptions } from '@naru/testing-core/worker';
import { calls, type CallName } from './calls.ts';
import { advanceWhileWaiting } from './time.ts';

export type { Backend, ProcessControl, WorkerOptions } from '@naru/testing-core/worker';

/** Longer than the timeout of `naru up`, whose error says more. */
const START_TIMEOUT_MS = 180_000;
/** How long a graceful stop may take before the thread is terminated anyway. */
const STOP_TIMEOUT_MS = 20_000;
const STDERR = 2;

/** Starts the cluster in this thread. */
export async function startEmbedded(options: WorkerOptions, signal: AbortSignal): Promise<Backend> {
  const { nodes, nodeGroups, ipFamily, controllers, time, seed, log = 'silent' } = options;
  const logger = createLogger({ name: 'naru', level: log, fd: STDERR });
  const embedded = await start(
    { nodes, nodeGroups, ipFamily, controllers, time, seed },
    systemEnvironment(logger, signal),
  );
  if (time !== 'frozen') return { ...embedded, embedded };
  return { ...embedded, embedded, whileWaiting: async (wait) => await advanceWhileWaiting(embedded, wait) };
}

function failureOf(error: unknown): Failure {
  if (error instanceof OptionError) return { message: error.problem, option: error.option };
  if (error instanceof ClusterError) return { message: error.message, status: error.status, cause: error.cause };
  if (isStatusError(error)) return { message: error.message, status: error.status };
  const cause = plainError(error);
  return { message: cause.message, cause };
}

/** The main function of the worker thread. Starts the cluster, and answers the calls of the caller's thread. */
export function serve(startBackend: (options: WorkerOptions, signal: AbortSignal) => Promise<Backend>): void {
  const port = parentPort ?? assert.fail('must run in a worker thread');
  const send = (message: FromWorker): void => port.postMessage(message, []);
  const stop = new AbortController();
  const { signal } = stop;
  const invocations = new Map<number, (reply: Reply) => void>();
  let lastId = 0;

  const invoke: ExplorerContext['invoke'] = async ({ callbackId }, ...args) => {
    const id = ++lastId;
    const reply = await new Promise<Reply>((resolve) => {
      invocations.set(id, resolve);
      send({ type: 'callback', id, callbackId, args });
    });
    invocations.delete(id);
    if (reply.type === 'failure') throw new ClusterError(reply.failure.message, reply.failure);
    return reply.value as never;
  };

  const started = (async (): Promise<ExplorerContext> => {
    const cancelTimeout = startTimeout(START_TIMEOUT_MS, () =>
      crash(new Error(`it is not ready after ${START_TIMEOUT_MS} ms`)),
    );
    const backend = await startBackend(workerData as WorkerOptions, signal).finally(cancelTimeout);
    backend.failed.then(crash, crash);
    const client = new RestClient({ ...backend.api, userAgent: 'naru-test' });
    const discovery = new Discovery(client);
    const certManager = new CertManager(client, backend.embedded);
    return {
      backend,
      client,
      discovery,
      certManager,
      standIns: new Set(),
      operators: new Map(),
      exploration: undefined,
      signal,
      invoke,
      removeAtExit: (path) => send({ type: 'temporary', path }),
    };
  })();
  // The `start` call reports the error.
  started.catch(() => undefined);

  /** Ends the thread with an uncaught error, which the caller's thread receives as an `error` event. */
  function crash(error: unknown): void {
    if (signal.aborted) return;
    queueMicrotask(() => {
      throw error;
    });
  }

  async function answer({ id, name, args }: Extract<ToWorker, { type: 'call' }>): Promise<void> {
    try {
      const call = calls[name as CallName] as (context: ExplorerContext, ...args: readonly unknown[]) => unknown;
      send({ type: 'result', id, value: await call(await started, ...args) });
    } catch (error) {
      send({ type: 'failure', id, failure: failureOf(error) });
    }
  }

  async function shutDown(): Promise<void> {
    if (signal.aborted) return;
    stop.abort();
    const disposed = started.then(async ({ backend, standIns }) => {
      await Promise.allSettled([...standIns].map(async (each) => await each[Symbol.asyncDispose]()));
      await backend[Symbol.asyncDispose]();
    });
    await Promise.race([disposed.catch(() => undefined), delay(STOP_TIMEOUT_MS)]);
    send({ type: 'stopped' });
  }

  port.on('message', (message: ToWorker) => {
    if (message.type === 'call') void answer(message);
    else if (message.type === 'stop') void shutDown();
    else invocations.get(message.id)?.(message);
  });
}
