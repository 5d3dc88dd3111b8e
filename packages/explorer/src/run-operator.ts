/** `runOperator()` in the caller's thread. The worker drives the operator; this thread runs the user's functions. */
import type { RunningOperator, RunOperatorOptions } from '@naru/testing-core';
import { checkedLater, checkOptions, type Connection } from '@naru/testing-core/calls';
import { ERRORS_MAX, Launcher } from './launcher.ts';
import type { operatorCalls } from './worker/faults/operator-calls.ts';

export async function runOperator(
  connection: Connection<typeof operatorCalls>,
  options: RunOperatorOptions,
): Promise<RunningOperator> {
  checkOptions(options, { operator: checkedLater, identity: checkedLater, timeout: checkedLater });
  const { operator, ...rest } = options;
  const launcher = new Launcher(operator);
  const control = connection.register(launcher.control);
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
  const warnings = await connection
    .call('runOperator', control, rest, launcher.standIns)
    .catch(async (error: unknown) => {
      await stop();
      throw error;
    });
  for (const each of warnings) process.stderr.write(`runOperator: warning: ${each}\n`);
  let seenCalls = 0;
  return {
    get output() {
      return launcher.output;
    },
    get exit() {
      return launcher.exit;
    },
    warnings,
    watchedNamespaces: async () => await connection.call('watchedNamespaces', id),
    async takeErrors() {
      const { requests, count } = await connection.call('failedRequests', id, seenCalls);
      seenCalls = count;
      return [...requests.slice(-ERRORS_MAX), ...launcher.takeErrors()];
    },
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
