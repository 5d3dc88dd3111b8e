/** A log of this size triggers a snapshot whatever its number of entries, because a restart applies it again. */
const LOG_BYTES_MIN = 32 << 20;
/** A larger snapshot waits for proportionally more entries than `--snapshot-count`. */
const SNAPSHOT_BYTES_PER_COUNT = 256 << 20;

/**
 * Whether the log since the last snapshot calls for a new one. A snapshot writes the whole store, so both limits grow with its size,
 * which keeps the cost per write constant.
 */
export function isSnapshotDue(
  log: { readonly entries: number; readonly bytes: number },
  snapshotCount: number,
  lastSnapshotBytes: number,
): boolean {
  return (
    log.bytes >= Math.max(LOG_BYTES_MIN, lastSnapshotBytes) ||
    log.entries >= snapshotCount * Math.max(1, lastSnapshotBytes / SNAPSHOT_BYTES_PER_COUNT)
  );
}
