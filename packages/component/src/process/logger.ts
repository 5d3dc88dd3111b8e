import { pino, type Logger } from 'pino';
import { LogDestination } from './log-destination.ts';

export type { Logger } from 'pino';

export const logLevels = ['fatal', 'error', 'warn', 'info', 'debug', 'trace', 'silent'] as const;
export type LogLevel = (typeof logLevels)[number];

/** Creates a process's root logger, which writes JSON lines to stdout. Other modules are passed a child of it. */
export function createLogger(options: { readonly name: string; readonly level?: LogLevel }): Logger {
  const { name, level = 'info' } = options;
  return pino({ name, level, timestamp: pino.stdTimeFunctions.isoTime }, new LogDestination());
}

/** A logger that drops everything: for tests and tools. */
export function silentLogger(): Logger {
  return pino({ level: 'silent' });
}
