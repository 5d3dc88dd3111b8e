import { systemEnvironment, type Clock, type Logger } from '@naru/component';
import { start, type MetricsServerOptions, type RunningMetricsServer } from './server.ts';

/** @deprecated Use `MetricsServerOptions`, and pass the logger and the clock in the environment. */
export interface ServerOptions extends MetricsServerOptions {
  readonly logger: Logger;
  readonly clock?: Clock;
}

/** @deprecated Use `start`. */
export async function startMetricsServer(options: ServerOptions, signal: AbortSignal): Promise<RunningMetricsServer> {
  const environment = systemEnvironment(options.logger, signal);
  return await start(options, { ...environment, clock: options.clock ?? environment.clock });
}
