/** backups.json: the state of a data directory's scheduled backups. */
import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '@naru/component';
import { formatJson } from '../state/json-file.ts';
import { relocate } from '../state/options-file.ts';

export interface BackupRecord {
  /** Part of each file name. It tells this data directory's backups from others in the same backup directory. */
  readonly id: string;
  /** When the schedule began. */
  readonly sinceMs: number;
  readonly lastSuccess?: { readonly timeMs: number; readonly file: string; readonly bytes: number } | undefined;
  /** The last complete backup in a repository. */
  readonly lastUpload?: { readonly timeMs: number; readonly repository: string; readonly id: string } | undefined;
  readonly lastCheck?: { readonly timeMs: number; readonly repository: string } | undefined;
  /** Cleared by a success. */
  readonly lastFailure?: { readonly timeMs: number; readonly message: string } | undefined;
}

/** Keeps the record within one disk block. */
const MESSAGE_LENGTH_MAX = 800;

const fileIn = (dataDir: string): string => join(dataDir, 'backups.json');

function isValid({ id, sinceMs, lastSuccess, lastUpload, lastCheck, lastFailure }: BackupRecord): boolean {
  const events = [lastSuccess, lastUpload, lastCheck, lastFailure].filter((each) => each !== undefined);
  return (
    /^[\da-f]{8}$/u.test(id) &&
    [sinceMs, ...events.map(({ timeMs }) => timeMs)].every((each) => Number.isFinite(each)) &&
    typeof (lastSuccess?.file ?? '') === 'string'
  );
}

/** Undefined if the record is missing or damaged. The schedule then begins anew, and leaves the existing backups alone. */
export async function readBackupRecord(dataDir: string): Promise<BackupRecord | undefined> {
  try {
    const saved = JSON.parse(await readFile(fileIn(dataDir), 'utf8')) as BackupRecord & { readonly dataDir: string };
    return isValid(saved) ? relocate(saved, { from: saved.dataDir, to: dataDir }) : undefined;
  } catch {
    return undefined;
  }
}

/** Reads the record, or creates it. */
export async function openBackupRecord(dataDir: string, nowMs: number): Promise<BackupRecord> {
  const found = await readBackupRecord(dataDir);
  if (found !== undefined) return found;
  const record = { id: randomBytes(4).toString('hex'), sinceMs: nowMs };
  await saveBackupRecord(dataDir, record);
  return record;
}

export async function changeBackupRecord(
  dataDir: string,
  changes: Partial<BackupRecord>,
  nowMs = Date.now(),
): Promise<void> {
  await saveBackupRecord(dataDir, { ...(await openBackupRecord(dataDir, nowMs)), ...changes });
}

export async function recordFailure(dataDir: string, message: string, timeMs: number): Promise<void> {
  await changeBackupRecord(dataDir, { lastFailure: { timeMs, message: message.slice(0, MESSAGE_LENGTH_MAX) } }, timeMs);
}

export async function saveBackupRecord(dataDir: string, record: BackupRecord): Promise<void> {
  const file = fileIn(dataDir);
  const text = formatJson({ ...record, dataDir });
  await writeDurably(file, text, { mode: 0o600, createDirectory: false }).catch(
    async (error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOSPC' && error.code !== 'EDQUOT') throw error;
      // The failure that a full disk causes must be recorded too. Overwriting the file's only block needs no new one.
      await writeFile(file, text.padEnd((await readFile(file)).length), { flag: 'r+', flush: true });
    },
  );
}
