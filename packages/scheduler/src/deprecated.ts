import { systemEnvironment, type Clock, type Component, type Logger } from '@naru/component';
import { start, type SchedulerOptions } from './server.ts';

/** @deprecated Use `SchedulerOptions` and an `Environment`. */
export interface ServerOptions extends SchedulerOptions {
  readonly logger: Logger;
  readonly clock?: Clock;
}

/** @deprecated Use `start`. */
export async function startScheduler(options: ServerOptions, signal: AbortSignal): Promise<Component> {
  const system = systemEnvironment(options.logger, signal);
  return await start(options, { ...system, clock: options.clock ?? system.clock });
}
