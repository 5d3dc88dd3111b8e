/** `runOperator()` in the caller's thread. The worker drives the operator; this thread runs the user's functions. */
import type { RunningOperator, RunOperatorOptions } from '@naru/testing-core';
import { checkedLater, checkOptions, type Connection } from '@naru/testing-core/calls';
import { controlOf, Launcher } from './launcher.ts';
import type { operatorCalls } from './worker/faults/operator-calls.ts';

export async function runOperator(
  connection: Connection<typeof operatorCalls>,
  options: RunOperatorOptions,
): Promise<RunningOperator> {
  checkOptions(options, { operator: checkedLater, identity: checkedLater, timeout: checkedLater });
  const { operator, ...rest } = options;
  const launcher = new Launcher(operator);
  const control = connection.register(controlOf(launcher));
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
    .call('runOperator', control, rest, launcher.standIn)
    .catch(async (error: unknown) => {
      await stop();
      throw error;
    });
  for (const each of warnings) process.stderr.write(`runOperator: warning: ${each}\n`);
  return {
    get output() {
      return launcher.status.output;
    },
    get exit() {
      return launcher.status.exit;
    },
    warnings,
    watchedNamespaces: async () => await connection.call('watchedNamespaces', id),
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
