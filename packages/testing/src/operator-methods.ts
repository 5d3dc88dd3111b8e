/** The methods of a cluster that run an operator. The worker drives them; this thread runs the user's functions. */
import type { Cluster } from './cluster.ts';
import { Launcher } from './launcher.ts';
import type { Callback } from './messages.ts';
import type { ExploreOptions, ExploreProgress, RunningOperator, RunOperatorOptions } from './operators.ts';
import { callable, checkOptions, checkValue, record } from './option-rules.ts';
import type { WorkerConnection } from './worker-connection.ts';
import type { OperatorControl } from './worker/faults/operator.ts';

const PROGRESS_INTERVAL_MS = 5000;

function register(connection: WorkerConnection, launcher: Launcher): Callback<OperatorControl> {
  return connection.register<OperatorControl>(async (order) => {
    if (order.type === 'start') await launcher.start(order.kubeconfig, order.server);
    if (order.type === 'stop') await launcher.stop();
    return launcher.status;
  });
}

async function runOperator(connection: WorkerConnection, options: RunOperatorOptions): Promise<RunningOperator> {
  checkValue('the options', options, record);
  const { operator, ...rest } = options;
  const launcher = new Launcher(operator);
  const control = register(connection, launcher);
  const id = control.callbackId;
  let isStopped = false;
  const stop = async (): Promise<void> => {
    if (isStopped) return;
    isStopped = true;
    try {
      if (!connection.isClosed) await connection.call('stopOperator', id);
    } finally {
      connection.release(control);
      await launcher.stop();
    }
  };
  // Nothing could receive an error here.
  connection.exited.then(stop).catch(() => undefined);
  await connection.call('runOperator', control, rest).catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  return {
    async inject(fault) {
      const index = await connection.call('injectFault', id, fault);
      return {
        triggered: async () => await connection.call('faultTriggered', id, index),
        release: async () => await connection.call('releaseFault', id, index),
      };
    },
    restart: async () => await connection.call('restartOperator', id),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

/** It gets the time from the worker, since the test may have replaced this thread's clock. */
function printProgress(): (progress: ExploreProgress, elapsedMs: number) => void {
  let printedMs = 0;
  return ({ done, planned, failed }, elapsedMs) => {
    if (elapsedMs < printedMs + PROGRESS_INTERVAL_MS) return;
    printedMs = elapsedMs;
    process.stderr.write(`explore: ${done} of ${planned} trials, ${failed} failed\n`);
  };
}

async function explore(connection: WorkerConnection, options: ExploreOptions): ReturnType<Cluster['explore']> {
  checkValue('the options', options, record);
  const { operator, scenario, invariant, onProgress, ...rest } = options;
  checkValue('the option "scenario"', scenario, callable);
  checkOptions({ invariant, onProgress }, { invariant: callable, onProgress: callable });
  const launcher = new Launcher(operator);
  const print = printProgress();
  const callbacks = {
    control: register(connection, launcher),
    scenario: connection.register(async () => {
      await scenario();
    }),
    invariant: connection.register(async () => {
      await invariant?.();
    }),
    progress: connection.register(async (progress: ExploreProgress, elapsedMs: number) => {
      await (onProgress === undefined ? print(progress, elapsedMs) : onProgress(progress));
    }),
  };
  try {
    return await connection.call('explore', callbacks, rest);
  } finally {
    for (const callback of Object.values(callbacks)) connection.release(callback);
    await launcher.stop();
  }
}

export function operatorMethods(connection: WorkerConnection): Pick<Cluster, 'runOperator' | 'explore'> {
  return {
    runOperator: async (options) => await runOperator(connection, options),
    explore: async (options) => await explore(connection, options),
  };
}
