export { defaultConfig, parseConfig, type SchedulerConfig } from './config/config.ts';
export { startScheduler, type ServerOptions } from './deprecated.ts';
export { start, type SchedulerOptions, type SchedulerServer } from './server.ts';
