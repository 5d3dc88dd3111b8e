export { startMetricsServer, type ServerOptions } from './deprecated.ts';
export { start, type MetricsServerOptions, type RunningMetricsServer } from './server.ts';
