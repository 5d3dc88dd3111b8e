/** The diagnostics channel on which the worker tells its launcher that an embedded cluster has started. */
export const STARTED_CHANNEL = 'naru:cluster:started';
