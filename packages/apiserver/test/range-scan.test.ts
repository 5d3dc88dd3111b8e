import t from '@naru/testkit/tap';
import { scanPrefixes, type RangeReader } from '../src/storage/range-scan.ts';

const keysBelow = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => prefix + String(i).padStart(4, '0'));

/** Scans a store with these sorted keys. `ends` has the end of each range that was requested. */
async function scan(
  keys: readonly string[],
  prefixes: readonly string[],
): Promise<{ readonly found: readonly string[]; readonly ends: readonly string[] }> {
  const ends: string[] = [];
  const store: RangeReader = {
    async range(start, end, { limit }) {
      ends.push(end);
      const all = keys.filter((key) => key >= start && key < end);
      const items = all.slice(0, limit).map((key) => ({ key, value: Buffer.alloc(0), modRevision: 1 }));
      return await Promise.resolve({ items, more: all.length > limit, count: all.length, revision: 1, bytes: 1 });
    },
  };
  const pages = await Array.fromAsync(scanPrefixes(store, prefixes));
  return { found: pages.flatMap(({ items }) => items.map(({ key }) => key)), ends };
}

await t.test('prefixes with few keys are read in one request', async (t) => {
  const keys = ['/a/1', '/c/1', '/c/2', '/e/1'];
  t.strictSame(await scan(keys, ['/a/', '/b/', '/c/', '/e/']), { found: keys, ends: ['/e0'] });
});

await t.test('a large gap is skipped, and a large prefix is read on its own', async (t) => {
  const wanted = ['/a/1', ...keysBelow('/c/', 600), '/d/1', '/e/1'];
  const { found, ends } = await scan([...wanted, ...keysBelow('/b/', 600)].toSorted(), ['/a/', '/c/', '/d/', '/e/']);
  t.strictSame(
    found.filter((key) => !key.startsWith('/b/')),
    wanted,
  );
  t.equal(found.length - wanted.length, 15, 'the rest of the first page');
  t.strictSame(ends, ['/e0', '/e0', '/c0', '/c0', '/c0', '/c0', '/e0']);
});
