import { createHash } from 'node:crypto';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import { backupBytes, encodeBackup, openBackup, type BackupSource } from '../../src/backup/backup-file.ts';

async function* piecesOf(bytes: Buffer, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

async function joined(pieces: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const piece of pieces) parts.push(piece);
  return Buffer.concat(parts);
}

function sourceOf(bytes: Buffer): BackupSource {
  return { size: bytes.length, read: (start, end) => piecesOf(bytes.subarray(start, end), 100) };
}

const encode = async (content: Buffer): Promise<Buffer> =>
  await joined(encodeBackup(piecesOf(content, 64), content.length));
const open = async (bytes: Buffer, skipHashCheck = false): Promise<Buffer> =>
  await joined(await openBackup(sourceOf(bytes), { skipHashCheck }));

await t.test('a backup round-trips its content, and ends with a checksum where etcdctl expects it', async () => {
  await fc.assert(
    fc.asyncProperty(fc.uint8Array({ maxLength: 3000 }), async (content) => {
      const bytes = await encode(Buffer.from(content));
      t.equal(bytes.length % 512, 32);
      t.equal(bytes.length, backupBytes(content.length));
      const sum = createHash('sha256').update(bytes.subarray(0, -32)).digest();
      return sum.equals(bytes.subarray(-32)) && (await open(bytes)).equals(content);
    }),
    propertyRuns(50),
  );
});

await t.test('a corrupt or truncated backup is refused', async (t) => {
  const bytes = await encode(Buffer.from('some content'.repeat(100)));
  await fc.assert(
    fc.asyncProperty(fc.nat(bytes.length - 1), fc.integer({ min: 1, max: 255 }), async (at, difference) => {
      const damaged = Buffer.from(bytes);
      damaged[at] = (damaged[at] ?? 0) ^ difference;
      await t.rejects(open(damaged), { message: /expected sha256/u });
    }),
    propertyRuns(50),
  );
  await t.rejects(open(bytes.subarray(0, 512)), { message: /the trailing checksum is missing/u });
  await t.rejects(open(bytes.subarray(0, 544)), { message: /expected sha256/u });
  await t.rejects(open(Buffer.alloc(0)), { message: /the trailing checksum is missing/u });
  await t.rejects(open(Buffer.alloc(1056), true), { message: /not a kv-raft or etcd snapshot/u });
  const changed = Buffer.from(bytes);
  changed[0] = 0;
  t.equal((await open(changed, true)).length, 1200, 'accepted if the hash check is skipped');
});

await t.test('encoding fails if the stream does not have the declared length', async (t) => {
  await t.rejects(joined(encodeBackup(piecesOf(Buffer.alloc(10), 5), 11)), RangeError);
});
