/** Reads and writes backup files in kv-raft's and etcd's formats. */
import { createHash } from 'node:crypto';
import { readSync, writeSync } from 'node:fs';
import { open, rename, rm, writeFile, type FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { AuthStore } from '../auth/auth-store.ts';
import { FileSources } from '../disk/file-sources.ts';
import { nodeDisk } from '../disk/node-disk.ts';
import { NO_END } from '../mvcc/operation.ts';
import { VersionArchive } from '../mvcc/version-archive.ts';
import { readSnapshot } from '../state-machine/snapshot-stream.ts';
import { encodeBackup, hasChecksum, openBackup, verifyChecksum, type BackupSource } from './backup-file.ts';
import { isBolt, type BoltSource } from './bolt-reader.ts';
import { writeBolt } from './bolt-writer.ts';
import { exportEtcd } from './etcd-export.ts';
import { importEtcd } from './etcd-import.ts';
import { snapshotOf, type StoreState } from './store-state.ts';

const READ_BYTES = 64 << 10;

function sourceOf({ fd }: FileHandle, size: number): BackupSource & BoltSource {
  const readAt = (position: number, length: number): Buffer => {
    const bytes = Buffer.allocUnsafe(length);
    for (let filled = 0; filled < length;) {
      const count = readSync(fd, bytes, filled, length - filled, position + filled);
      if (count === 0) throw new Error('the file was truncated while it was read');
      filled += count;
    }
    return bytes;
  };
  async function* read(start: number, end: number): AsyncGenerator<Uint8Array> {
    for (let at = start; at < end; at += READ_BYTES) {
      yield readAt(at, Math.min(READ_BYTES, end - at));
      await nextTurn();
    }
  }
  return { size, readAt, read };
}

/**
 * Reads a kv-raft or etcd snapshot. Without `keepHistory`, superseded versions may be omitted. With `archive`, the
 * file stays open for the large values.
 * @throws Error if the file is in neither format or is corrupt
 */
export async function readSnapshotFile(
  path: string,
  options: { readonly skipHashCheck: boolean; readonly keepHistory: boolean; readonly archive?: VersionArchive },
): Promise<StoreState> {
  await using file = await open(path, 'r');
  const source = sourceOf(file, (await file.stat()).size);
  const stored = new FileSources(nodeDisk).of(path);
  if (!isBolt(source)) {
    const { store, header } = await readSnapshot(await openBackup(source, options), options.archive, stored);
    return { store, auth: header.auth === undefined ? new AuthStore() : AuthStore.decode(header.auth) };
  }
  if (!options.skipHashCheck) {
    if (!hasChecksum(source.size))
      throw new Error(
        "the etcd snapshot has no checksum: it is truncated or was copied from a member's data directory. For such a copy, pass --skip-hash-check",
      );
    await verifyChecksum(source);
  }
  return await importEtcd(source, { ...options, stored });
}

/** Calls `visit` with each current key and value of a snapshot. @throws Error if the file is in neither format or is corrupt */
export async function visitSnapshotFile(path: string, visit: (key: string, value: Buffer) => void): Promise<void> {
  using archive = new VersionArchive();
  const { store } = await readSnapshotFile(path, { skipHashCheck: false, keepHistory: false, archive });
  store.visit({ key: '\0', end: NO_END }, store.revision, ({ key, value }) =>
    visit(Buffer.from(key, 'latin1').toString(), Buffer.from(value, 'latin1')),
  );
}

/** Writes the state and its history in the format that `etcdctl snapshot save` receives from a member. */
export async function writeKvRaftSnapshot(path: string, state: StoreState): Promise<void> {
  const { revision, compactRevision } = state.store;
  await writeAtomically(path, async (file) => {
    await writeFile(file, encodeBackup(snapshotOf(state, { appliedIndex: 0, revision, compactRevision })));
  });
}

/** Writes a snapshot that etcd can restore, compacted at `revision`, which must exceed the store's revision. */
export async function writeEtcdSnapshot(path: string, state: StoreState, revision: number): Promise<void> {
  const buckets = await exportEtcd(state, revision);
  await writeAtomically(path, async (file) => {
    const write = (bytes: Buffer, position: number): void => {
      for (let at = 0; at < bytes.length;) at += writeSync(file.fd, bytes, at, bytes.length - at, position + at);
    };
    const size = writeBolt(buckets, write);
    const hash = createHash('sha256');
    for await (const piece of sourceOf(file, size).read(0, size)) hash.update(piece);
    write(hash.digest(), size);
  });
}

/** Writes a file atomically through a temporary file. Its mode is 0600 because it contains secrets. */
async function writeAtomically(path: string, write: (file: FileHandle) => Promise<void>): Promise<void> {
  const unfinished = `${path}.part`;
  await rm(unfinished, { force: true });
  await using file = await open(unfinished, 'wx+', 0o600);
  try {
    await write(file);
    await file.sync();
    await rename(unfinished, path);
    await nodeDisk.syncDirectory(dirname(path));
  } finally {
    await rm(unfinished, { force: true });
  }
}
