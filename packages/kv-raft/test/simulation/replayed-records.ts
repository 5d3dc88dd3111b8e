import { firstSegmentFor } from '../../src/wal/replay.ts';
import { readItems, visitRecords, type WalItem } from '../../src/wal/record.ts';
import type { Host } from './host.ts';

interface StoredRecord {
  readonly path: string;
  readonly offset: number;
  readonly end: number;
  readonly items: readonly WalItem[];
}

const indexInName = (path: string): number => Number.parseInt(path.slice(path.lastIndexOf('-') + 1), 16);

function recordsIn({ disk }: Host, path: string): StoredRecord[] {
  const records: StoredRecord[] = [];
  visitRecords(disk.contents(path), 0, ({ end, payload }, offset) => {
    records.push({ path, offset, end, items: readItems(payload) });
  });
  return records;
}

/** The log records that a restart of the host reads, each with the effect of its damage. */
export function replayedRecords(host: Host): (StoredRecord & { readonly damage: Host['damage'] })[] {
  const paths = host.disk.paths();
  const snapshotIndex = Math.max(0, ...paths.filter((each) => each.endsWith('.snap')).map(indexInName));
  const segments = paths
    .filter((each) => each.endsWith('.wal'))
    .map((name, number) => ({ name, number, firstIndex: indexInName(name) }));
  const records = segments.slice(firstSegmentFor(segments, snapshotIndex)).flatMap(({ name }) => recordsIn(host, name));
  const marked = records.findIndex(({ items }) =>
    items.some((each) => 'mark' in each && each.mark.index === snapshotIndex),
  );
  const lastCovered = records.findLastIndex(({ items }) =>
    items.some((each) => each.type === 'entry' && each.entry.index <= snapshotIndex),
  );
  const lastHardState = records.findLastIndex(
    ({ items }, i) => i <= marked && items.some(({ type }) => type === 'hard-state'),
  );
  const damageAt = (i: number): Host['damage'] => {
    if (snapshotIndex === 0 || (marked !== -1 && i > marked)) return 'log';
    // The first record names the member.
    return i > 0 && i < Math.min(lastCovered, lastHardState) ? 'covered' : 'live';
  };
  return records.map((record, i) => ({ ...record, damage: damageAt(i) }));
}
