/** The lines of `naru status` about scheduled backups. Pure. */
import type { BackupSettings } from './backup-options.ts';
import { dueAtMs } from './backup-plan.ts';
import type { BackupRecord } from './backup-record.ts';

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
): readonly string[] {
  if (settings.intervalMs === 0) return ['scheduled backups are off (--backup-interval 0)'];
  const { lastSuccess, lastFailure } = record ?? {};
  const ago = ({ timeMs }: { readonly timeMs: number }): string => `${formatSpan(nowMs - timeMs)} ago`;
  const waitMs = record === undefined || lastFailure !== undefined ? 0 : dueAtMs(record, settings, nowMs) - nowMs;
  const none = waitMs > 0 ? `none yet; the first is due in ${formatSpan(waitMs)}` : 'none yet';
  return [
    ...(lastFailure === undefined ? [] : [`warning: a backup failed ${ago(lastFailure)}: ${lastFailure.message}`]),
    `last backup: ${lastSuccess === undefined ? none : `${ago(lastSuccess)} (${lastSuccess.file})`}`,
  ];
}
