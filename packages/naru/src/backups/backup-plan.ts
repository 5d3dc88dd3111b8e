/** The schedule, file names and retention of scheduled backups. Pure. */
import { dirname } from 'node:path';
import { faults, notes, type Finding } from '../health/finding.ts';
import type { BackupSettings } from '../spec/options.ts';
import type { BackupRecord } from './backup-record.ts';

/** The time until a new cluster's first backup, and until the retry of a failed one. Most test clusters are gone by then. */
export const FIRST_BACKUP_MS = 600_000;

/** A retry with a repository may pause pods again. */
const UPLOAD_RETRY_MS = 3_600_000;

/** The last backup that went where the settings now send them. */
function lastBackupOf({ lastSuccess, lastUpload }: BackupRecord, { dir, target }: BackupSettings) {
  if (target !== undefined) return lastUpload?.repository === target.repository ? lastUpload : undefined;
  return lastSuccess !== undefined && dirname(lastSuccess.file) === dir ? lastSuccess : undefined;
}

/** The schedule derives from the record alone, so restarts do not postpone it. The result may be in the past. */
export function dueAtMs(record: BackupRecord, settings: BackupSettings, nowMs: number): number {
  const { sinceMs, lastSuccess, lastFailure } = record;
  const { intervalMs, target } = settings;
  const last = lastBackupOf(record, settings);
  const fromMs = (lastFailure ?? last ?? lastSuccess)?.timeMs ?? sinceMs;
  const soonMs = target !== undefined && lastFailure !== undefined ? UPLOAD_RETRY_MS : FIRST_BACKUP_MS;
  // After the clock was set back, waiting for the recorded time could take arbitrarily long.
  if (fromMs > nowMs) return nowMs;
  return fromMs + (lastFailure === undefined && last !== undefined ? intervalMs : Math.min(intervalMs, soonMs));
}

/** Names sort by time. */
export function backupName(parts: { readonly timeMs: number; readonly host: string; readonly id: string }): string {
  const time = new Date(parts.timeMs).toISOString().replaceAll(/[-:]|\.\d+/gu, '');
  return `naru-${time}-${parts.host.replaceAll(/[^\w.-]/gu, '_')}-${parts.id}.tar`;
}

/** The record ID in the name of a scheduled backup; undefined for any other name. */
export const backupIdOf = (name: string): string | undefined =>
  /^naru-\d{8}T\d{6}Z-[\w.-]*-([\da-f]{8})\.tar$/u.exec(name)?.[1];

/**
 * The files to delete once `verified` has been written. It is kept even if others have later names, because of a concurrent
 * backup or a clock that was set back.
 */
export function expiredBackups(names: readonly string[], verified: string, retention: number): readonly string[] {
  return names
    .filter((name) => backupIdOf(name) === backupIdOf(verified))
    .toSorted()
    .slice(0, -retention)
    .filter((name) => name !== verified);
}

/** Uses the largest unit of which there are at least two. */
function formatSpan(ms: number): string {
  for (const [unit, unitMs] of Object.entries({ d: 86_400_000, h: 3_600_000, m: 60_000 }))
    if (ms >= 2 * unitMs) return `${Math.floor(ms / unitMs)}${unit}`;
  return `${Math.max(0, Math.floor(ms / 1000))}s`;
}

export function describeBackups(
  record: BackupRecord | undefined,
  settings: BackupSettings,
  nowMs: number,
): readonly Finding[] {
  if (settings.intervalMs === 0) return notes('scheduled backups are off (--backup-interval 0)');
  const { lastSuccess, lastFailure } = record ?? {};
  const ago = ({ timeMs }: { readonly timeMs: number }): string => `${formatSpan(nowMs - timeMs)} ago`;
  const waitMs = record === undefined || lastFailure !== undefined ? 0 : dueAtMs(record, settings, nowMs) - nowMs;
  const none = waitMs > 0 ? `none yet; the first is due in ${formatSpan(waitMs)}` : 'none yet';
  const failed = lastFailure === undefined ? [] : faults(`a backup failed ${ago(lastFailure)}: ${lastFailure.message}`);
  const { target, intervalMs } = settings;
  if (target === undefined)
    return [
      ...failed,
      ...notes(`last backup: ${lastSuccess === undefined ? none : `${ago(lastSuccess)} (${lastSuccess.file})`}`),
    ];
  const [upload, check] = [record?.lastUpload, record?.lastCheck].map((each) =>
    each?.repository === target.repository ? each : undefined,
  );
  // A backup that hangs records no failure.
  const isOverdue = upload !== undefined && -waitMs > Math.max(intervalMs, UPLOAD_RETRY_MS);
  const state = [upload === undefined ? none : ago(upload), ...(check === undefined ? [] : [`checked ${ago(check)}`])];
  return [
    ...failed,
    ...(isOverdue ? faults('a backup is overdue: one is still in progress, or the cluster was stopped') : []),
    ...notes(`last complete backup in ${target.repository}: ${state.join(', ')}`),
  ];
}
