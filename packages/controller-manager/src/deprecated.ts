import { systemEnvironment, type Clock, type Component, type FlagValues, type Logger } from '@naru/component';
import { toOptions, type controllerManagerFlags } from './flags.ts';
import { start } from './server.ts';

/**
 * Starts a controller manager from flag values. It stops when the signal aborts, or on disposal.
 * @deprecated Use `start`.
 */
export async function startControllerManager(
  values: FlagValues<typeof controllerManagerFlags>,
  dependencies: { readonly logger: Logger; readonly signal: AbortSignal; readonly clock?: Clock },
): Promise<Component> {
  const stop = new AbortController();
  const signal = AbortSignal.any([dependencies.signal, stop.signal]);
  const system = systemEnvironment(dependencies.logger, signal);
  const environment = { ...system, clock: dependencies.clock ?? system.clock };
  try {
    const manager = await start(await toOptions(values, environment), environment);
    let disposal: PromiseLike<void> | undefined;
    signal.addEventListener(
      'abort',
      () => {
        disposal = manager[Symbol.asyncDispose]();
      },
      { once: true },
    );
    return {
      ...manager,
      async [Symbol.asyncDispose]() {
        stop.abort();
        await disposal;
      },
    };
  } catch (error) {
    stop.abort();
    throw error;
  }
}
