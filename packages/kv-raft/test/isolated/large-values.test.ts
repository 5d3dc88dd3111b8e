import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { collectGarbage, silentLogger } from '@naru/component';
import { ScratchFile } from '../../src/disk/scratch-file.ts';
import { LeaseStore } from '../../src/lease/lease-store.ts';
import { MvccStore } from '../../src/mvcc/store.ts';
import { VersionArchive } from '../../src/mvcc/version-archive.ts';

const MIB = 2 ** 20;
const plain = { type: 'put', lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false } as const;

class Fixture implements Disposable {
  readonly file: ScratchFile;
  readonly store: MvccStore;

  constructor(directory: string) {
    this.file = new ScratchFile(join(directory, 'scratch'), silentLogger());
    this.store = new MvccStore(new LeaseStore(), new VersionArchive(this.file));
  }

  /** The value repeats the key. */
  async put(key: string, bytes: number): Promise<void> {
    this.store.put({ ...plain, key, value: Buffer.alloc(bytes, key) });
    this.store.commit();
    await this.file.idle();
  }

  holds(key: string, bytes: number): boolean {
    return this.store.get(key, this.store.revision)?.value === ''.padEnd(bytes, key);
  }

  compact(): void {
    this.store.compact(this.store.revision);
    while (this.store.compactStep());
    this.store.pruneAtCompactRevision();
  }

  [Symbol.dispose](): void {
    this.store[Symbol.dispose]();
  }
}

function usedBytes(): number {
  // Buffers are freed in the background, and the next collection waits for that.
  collectGarbage();
  collectGarbage();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

const keys = Array.from({ length: 100 }, (_, i) => `key-${i}`);

await t.test('current values do not stay in memory after they are written and read', async (t) => {
  using fixture = new Fixture(t.testdir());
  const before = usedBytes();
  for (const key of keys) await fixture.put(key, MIB / 2);
  t.ok(keys.every((key) => fixture.holds(key, MIB / 2)));
  const grownMiB = (usedBytes() - before) / MIB;
  t.ok(grownMiB < 8, `${grownMiB} MiB for 50 MiB of values`);
});

await t.test('lasting values between short-lived ones do not each hold a page of the file', async (t) => {
  using fixture = new Fixture(t.testdir());
  for (const [i, key] of keys.entries()) {
    await fixture.put(key, 1000);
    await fixture.put('changing', MIB / 4);
    if (i % 5 === 0) fixture.compact();
  }
  t.ok(keys.every((key) => fixture.holds(key, 1000)));
  t.ok(fixture.file.fileBytes < 5 * MIB, `${fixture.file.fileBytes} bytes after 25 MiB of writes`);
});

await t.test(
  "a queued watch event keeps its values after they are compacted, and a stale result never reads another's",
  async (t) => {
    using fixture = new Fixture(t.testdir());
    const { store } = fixture;
    await fixture.put('a', 3 * MIB);
    const result = store.get('a', 2);
    await fixture.put('a', 4 * MIB);
    const change = store.versionOf({ key: 'a', main: 3, sub: 0 });
    const previous = change && store.previousOf(change);
    await fixture.put('a', 1);
    fixture.compact();
    await fixture.put('b', 7 * MIB);
    t.ok(previous?.value === 'a'.repeat(3 * MIB) && change?.value === 'a'.repeat(4 * MIB));
    t.throws(() => result?.value, /released bytes/u);
  },
);
