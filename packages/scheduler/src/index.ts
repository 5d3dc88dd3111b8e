export { defaultConfig, parseConfig, type SchedulerConfig } from './config/config.ts';
export { start, type SchedulerOptions } from './server.ts';
