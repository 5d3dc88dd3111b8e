import { pino, type Logger } from 'pino';
import { LogDestination } from './log-destination.ts';

export type { Logger } from 'pino';

export const logLevels = ['fatal', 'error', 'warn', 'info', 'debug', 'trace', 'silent'] as const;
export type LogLevel = (typeof logLevels)[number];

/** The root logger of a process: JSON lines to stdout. Everything else gets a child of it passed in. */
export function createLogger(options: { readonly name: string; readonly level?: LogLevel }): Logger {
  const { name, level = 'info' } = options;
  return pino({ name, level, timestamp: pino.stdTimeFunctions.isoTime }, new LogDestination());
}

/** A logger that drops everything: for tests and tools. */
export function silentLogger(): Logger {
  return pino({ level: 'silent' });
}
