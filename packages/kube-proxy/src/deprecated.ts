import { systemEnvironment, type Clock, type Component, type Logger } from '@naru/component';
import { start, type ProxyOptions } from './server.ts';

/** @deprecated Use `ProxyOptions`, and pass the logger and the clock in the environment. */
export interface ServerOptions extends ProxyOptions {
  readonly logger: Logger;
  readonly clock?: Clock;
}

/** @deprecated Use `start`. */
export async function startProxy(options: ServerOptions, signal: AbortSignal): Promise<Component> {
  const environment = systemEnvironment(options.logger, signal);
  return await start(options, { ...environment, clock: options.clock ?? environment.clock });
}
