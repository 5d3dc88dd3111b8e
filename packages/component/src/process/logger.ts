import { writeSync } from 'node:fs';
import { pino, type Logger } from 'pino';
import { LogDestination } from './log-destination.ts';

export type { Logger } from 'pino';

export const logLevels = ['fatal', 'error', 'warn', 'info', 'debug', 'trace', 'silent'] as const;
export type LogLevel = (typeof logLevels)[number];

/** Creates a process's root logger, which writes JSON lines to `fd`, by default stdout. Other modules are passed a child of it. */
export function createLogger(options: {
  readonly name: string;
  readonly level?: LogLevel;
  readonly fd?: number;
}): Logger {
  const { name, level = 'info', fd = 1 } = options;
  return pino(
    { name, level, timestamp: pino.stdTimeFunctions.isoTime },
    new LogDestination((bytes) => writeSync(fd, bytes)),
  );
}

/** A logger that drops everything: for tests and tools. */
export function silentLogger(): Logger {
  return pino({ level: 'silent' });
}
