import { systemEnvironment, type Clock, type Logger } from '@naru/component';
import { start, type IngressOptions, type RunningIngress } from './server.ts';

/** @deprecated Use `IngressOptions`, and pass the logger and the clock in the environment. */
export interface ServerOptions extends IngressOptions {
  readonly logger: Logger;
  readonly clock?: Clock;
}

/** @deprecated Use `start`. */
export async function startIngress(options: ServerOptions, signal: AbortSignal): Promise<RunningIngress> {
  const environment = systemEnvironment(options.logger, signal);
  return await start(options, { ...environment, clock: options.clock ?? environment.clock });
}
