export { start, type MetricsServerOptions, type RunningMetricsServer } from './server.ts';
