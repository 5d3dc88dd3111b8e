/** The flags of scheduled backups. Pure. */
import { resolve } from 'node:path';
import { UsageError, type FlagTable, type FlagValues } from '@naru/component';
import type { BackupOptions } from '../spec/options.ts';

/** File names have a resolution of one second. */
const INTERVAL_MS_MIN = 1000;

export const scheduleFlags = {
  'backup-interval': {
    type: 'duration',
    min: 0,
    description: 'Time between scheduled backups; 0 turns them off. (default 12h)',
  },
  'backup-retention': { type: 'integer', min: 1, description: 'Number of scheduled backups to keep. (default 5)' },
  'backup-dir': { type: 'string', description: 'Directory of scheduled backups. (default DATA-DIR/backups)' },
} as const satisfies FlagTable;

/** @returns only the options that were given. @throws UsageError */
export function parseScheduleFlags(values: FlagValues<typeof scheduleFlags>, cwd: string): BackupOptions {
  const { 'backup-interval': intervalMs, 'backup-retention': retention, 'backup-dir': dir } = values;
  if (intervalMs !== undefined && intervalMs !== 0 && intervalMs < INTERVAL_MS_MIN)
    throw new UsageError('--backup-interval must be 0 or at least 1s; add a unit, as in 12h');
  return {
    ...(intervalMs === undefined ? {} : { intervalMs: Math.round(intervalMs) }),
    ...(retention === undefined ? {} : { retention }),
    ...(dir === undefined ? {} : { dir: dir === '' ? undefined : resolve(cwd, dir) }),
  };
}
