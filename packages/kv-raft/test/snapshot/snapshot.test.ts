import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { checksumOf, type ByteSource } from '../../src/codec/extent.ts';
import { DecodeError } from '../../src/codec/bytes.ts';
import { nodeDisk } from '../../src/disk/node-disk.ts';
import { emptyConfState } from '../../src/raft/conf-change.ts';
import { decodeSnapshot, encodeSnapshot, type SnapshotHeader } from '../../src/snapshot/snapshot-file.ts';
import { SnapshotStore } from '../../src/snapshot/snapshot-store.ts';
import { isSnapshotDue } from '../../src/snapshot/disk-budget.ts';

function header(index: number, term = 2): SnapshotHeader {
  const confState = { ...emptyConfState, voters: [1n, 2n], learners: [3n] };
  return { index, term, confState, context: Buffer.from('the members') };
}

async function* chunks(...texts: string[]): AsyncGenerator<Uint8Array> {
  for (const text of texts) yield Buffer.from(text);
}

async function collect(pieces: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const piece of pieces) parts.push(Buffer.from(piece));
  return Buffer.concat(parts);
}

await t.test('snapshot encoding', async (t) => {
  const bytes = await collect(encodeSnapshot(header(7), chunks('a', 'x'.repeat(3 << 20), 'z')));
  async function* cut(size: number, of = bytes): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < of.length; at += size) yield of.subarray(at, at + size);
  }

  await t.test('a snapshot round-trips, however it is chunked', async (t) => {
    for (const size of [1000, 65_536, bytes.length]) {
      const decoded = await decodeSnapshot(cut(size));
      t.match(decoded.header, { index: 7, term: 2, confState: { voters: [1n, 2n], learners: [3n] } });
      t.equal(Buffer.from(decoded.header.context).toString(), 'the members');
      t.ok((await collect(decoded.chunks)).equals(Buffer.from(`a${'x'.repeat(3 << 20)}z`)));
    }
  });

  await t.test('corruption or truncation at any offset is detected by the end of the stream', async (t) => {
    const small = await collect(encodeSnapshot(header(7), chunks('some', 'content')));
    const read = async (of: Buffer): Promise<void> => {
      const decoded = await decodeSnapshot(cut(10, of));
      await collect(decoded.chunks);
    };
    await read(small);
    for (let at = 0; at < small.length; at++) {
      const damaged = Buffer.from(small);
      damaged[at] = (damaged[at] ?? 0) ^ 1;
      await t.rejects(read(damaged), DecodeError, `byte ${at}`);
      await t.rejects(read(small.subarray(0, at)), DecodeError, `${at} bytes`);
    }
  });
});

await t.test('the snapshot directory', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'kv-raft-snapshot-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const store = new SnapshotStore({ disk: nodeDisk, directory });
  await store.start();

  await t.test('a failed save leaves no file', async (t) => {
    async function* broken(): AsyncGenerator<Uint8Array> {
      yield Buffer.from('a part');
      throw new Error('the source broke');
    }
    await t.rejects(store.save(header(5), broken()), { message: 'the source broke' });
    t.strictSame(await readdir(directory), []);
  });

  await t.test('a save that cannot create its file closes the source stream', async (t) => {
    let ended = false;
    const stream = chunks('x');
    const giveUp = stream.return.bind(stream);
    stream.return = async (value) => {
      ended = true;
      return await giveUp(value);
    };
    const failing = { ...nodeDisk, create: () => Promise.reject(new Error('no space')) };
    const store = new SnapshotStore({ disk: failing, directory: '/nowhere' });
    await t.rejects(store.save(header(1), stream), { message: 'no space' });
    t.ok(ended);
  });

  await t.test(
    'a snapshot is synced in steps, and any range of it can be read back, also after its removal',
    async (t) => {
      const parts = [5, 3_000_000, 1, 70_000].map((length) => ''.padEnd(length, `${length} bytes`));
      const whole = Buffer.from(parts.join(''));
      const sources: ByteSource[] = [];
      const keep = (source?: ByteSource): void => {
        source?.retain();
        if (source !== undefined) sources.push(source);
      };
      let [unsynced, mostUnsynced] = [0, 0];
      const create: typeof nodeDisk.create = async (path) => {
        const file = await nodeDisk.create(path);
        const write = file.write.bind(file);
        file.write = async (bytes, position) => {
          mostUnsynced = Math.max(mostUnsynced, (unsynced += bytes.length));
          await write(bytes, position);
        };
        file.datasync = async () => void (unsynced = 0);
        return file;
      };
      await new SnapshotStore({ disk: { ...nodeDisk, create }, directory }).save(header(40), chunks(...parts), {
        onSaved: keep,
      });
      t.ok(mostUnsynced < 1_100_000 && unsynced === 0, `${mostUnsynced} bytes in one sync`);
      await store.restore(header(40), {
        async restore(stream, source) {
          t.ok(whole.equals(await collect(stream)));
          keep(source);
        },
      });
      await store.save(header(50), chunks('state at 50'));
      await store.remove(({ index }) => index < 50);
      t.same(await store.list(), [{ index: 50, term: 2 }]);
      t.equal(sources.length, 2);
      for (const source of sources) {
        for (const [position, end] of [
          [0, 5],
          [4, 6],
          [5, 3_000_005],
          [3_000_005, 3_000_006],
          [0, whole.length],
        ] as const) {
          const part = whole.subarray(position, end);
          t.ok(part.equals(source.read({ source, position, length: part.length, checksum: checksumOf(part) })));
        }
        source.release();
      }
    },
  );

  await t.test('a damaged file is detected, and partial files of a crash are removed at startup', async (t) => {
    const name = (await readdir(directory)).sort().at(-1) ?? '';
    const path = join(directory, name);
    const bytes = await readFile(path);
    bytes[bytes.length - 20] = (bytes[bytes.length - 20] ?? 0) ^ 4;
    await writeFile(path, bytes);
    const opened = await decodeSnapshot(store.readBytes({ index: 50, term: 2 }));
    await t.rejects(collect(opened.chunks), DecodeError);
    await writeFile(join(directory, 'x.snap.1.tmp'), 'half');
    await store.start();
    t.notOk((await readdir(directory)).includes('x.snap.1.tmp'));
  });
});

await t.test('a larger store waits for a proportionally longer log before its next snapshot', async (t) => {
  const MIB = 2 ** 20;
  const unlimited = { totalBytes: Infinity, freeBytes: Infinity };
  const isDue = (entries: number, logMib: number, snapshotMib: number, storeMib = snapshotMib): boolean =>
    isSnapshotDue(
      { ...unlimited, storeBytes: storeMib * MIB },
      { entries, logBytes: logMib * MIB, snapshotBytes: snapshotMib * MIB },
      1000,
    );
  t.strictSame([isDue(999, 31, 1), isDue(1000, 0, 1), isDue(1, 32, 1)], [false, true, true]);
  t.strictSame([isDue(7999, 2047, 2048), isDue(8000, 0, 2048), isDue(1, 2048, 2048)], [false, true, true]);
  t.notOk(isDue(1, 500, 1, 400), 'a log of live values is not copied');
  t.ok(isDue(1, 0, 500, 100), 'a snapshot of deleted values is replaced');
});
