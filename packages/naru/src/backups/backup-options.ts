/** The options of scheduled backups. Pure. The published declarations include this file, so it imports no workspace package. */
import { join } from 'node:path';

/** The values that the user has chosen. The others follow the defaults of the running release. */
export interface BackupOptions {
  /** 0 turns scheduled backups off. */
  readonly intervalMs?: number | undefined;
  /** How many scheduled backups to keep. */
  readonly retention?: number | undefined;
  /** An absolute path. */
  readonly dir?: string | undefined;
}

export interface BackupSettings {
  readonly intervalMs: number;
  readonly retention: number;
  readonly dir: string;
}

/** The interval and the retention are k3s's. */
const defaults = { intervalMs: 12 * 3_600_000, retention: 5 } as const;

export function backupSettings({
  dataDir,
  backups = {},
}: {
  readonly dataDir: string;
  readonly backups?: BackupOptions | undefined;
}): BackupSettings {
  const { intervalMs = defaults.intervalMs, retention = defaults.retention, dir = join(dataDir, 'backups') } = backups;
  return { intervalMs, retention, dir };
}
