import { systemEnvironment, type Clock, type Logger } from '@naru/component';
import { start, type DnsOptions, type RunningDns } from './server.ts';

/** @deprecated Use `DnsOptions`, and pass the logger and the clock in the environment. */
export interface ServerOptions extends DnsOptions {
  readonly logger: Logger;
  readonly clock?: Clock;
}

/** @deprecated Use `start`. */
export async function startDns(options: ServerOptions, signal: AbortSignal): Promise<RunningDns> {
  const environment = systemEnvironment(options.logger, signal);
  return await start(options, { ...environment, clock: options.clock ?? environment.clock });
}
