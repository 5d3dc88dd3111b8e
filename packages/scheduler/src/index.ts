export { defaultConfig, parseConfig, type SchedulerConfig } from './config/config.ts';
export { start, type SchedulerOptions, type SchedulerServer } from './server.ts';
