import { dirname } from 'node:path';
import type { Clock } from '@naru/component';
import type { SeededRandom } from './seeded-random.ts';

const SECTOR_BYTES = 512;

type FileChange =
  | { readonly type: 'write'; readonly position: number; readonly bytes: Buffer }
  | { readonly type: 'truncate'; readonly size: number };

/** A file's content, independent of its names: the durable state and the page cache. */
class Inode {
  /** The content that survives a crash. */
  durable: Buffer = Buffer.alloc(0);
  /** The content that reads return. */
  cached: Buffer = Buffer.alloc(0);
  /** The changes since the last sync. */
  changes: FileChange[] = [];

  change(change: FileChange): void {
    this.changes.push(change);
    this.cached = applied(this.cached, change);
  }

  sync(): void {
    for (const change of this.changes.splice(0)) this.durable = applied(this.durable, change);
  }

  /** Simulates a power loss: each unsynced sector or truncation independently reaches the disk or is lost. */
  crash(random: SeededRandom): void {
    for (const change of this.changes.splice(0)) {
      if (change.type === 'truncate') {
        if (random.chance(0.5)) this.durable = applied(this.durable, change);
        continue;
      }
      for (const sector of sectorsOf(change)) if (random.chance(0.5)) this.durable = applied(this.durable, sector);
    }
    this.cached = Buffer.from(this.durable);
  }
}

function applied(bytes: Buffer, change: FileChange): Buffer {
  const size = change.type === 'truncate' ? change.size : Math.max(bytes.length, change.position + change.bytes.length);
  const result = size === bytes.length ? Buffer.from(bytes) : Buffer.alloc(size);
  if (size !== bytes.length) bytes.copy(result, 0, 0, Math.min(size, bytes.length));
  if (change.type === 'write') change.bytes.copy(result, change.position);
  return result;
}

function* sectorsOf(write: FileChange & { readonly type: 'write' }): Generator<FileChange> {
  for (let at = 0; at < write.bytes.length;) {
    const position = write.position + at;
    const end = Math.min(write.bytes.length, at + SECTOR_BYTES - (position % SECTOR_BYTES));
    yield { type: 'write', position, bytes: write.bytes.subarray(at, end) };
    at = end;
  }
}

interface NameChange {
  readonly directory: string;
  readonly apply: (names: Map<string, Inode>) => void;
}

export type DiskFault = 'write' | 'sync' | 'full';

export interface SimulatedDiskOptions {
  readonly clock: Clock;
  readonly random: SeededRandom;
  /** The initial minimum and maximum duration of a sync. Default [0, 0]. */
  readonly syncMs?: readonly [number, number];
}

/**
 * The disk of one simulated machine. A crash can lose unsynced file sectors, and directory entries whose directory was not
 * synced. Calls in flight during a crash never settle.
 */
export class SimulatedDisk {
  readonly #options: SimulatedDiskOptions;
  #durableNames = new Map<string, Inode>();
  #names = new Map<string, Inode>();
  #nameChanges: NameChange[] = [];
  readonly #directories = new Set<string>();
  readonly #locks = new Set<string>();
  /** An open file takes space even after its removal. */
  readonly #readers = new Set<{ readonly inode: Inode }>();
  #life = 0;
  /** A write beyond this size fails. */
  capacityBytes = Infinity;
  /** The space that other programs take. */
  otherBytes = 0;
  /** The fault that is currently injected, if any. */
  fault: DiskFault | undefined;
  /** The minimum and maximum duration of a sync. */
  syncMs: readonly [number, number];
  /** Called for each sync, which takes this much longer. */
  stallMs: () => number = () => 0;
  /** The size that `space` reports, if not `capacityBytes`. */
  reportedBytes: number | undefined;
  /** The number of syncs and of bytes written, for test assertions. */
  readonly counts = { syncs: 0, bytes: 0 };

  constructor(options: SimulatedDiskOptions) {
    this.#options = options;
    this.syncMs = options.syncMs ?? [0, 0];
  }

  /** Simulates a power loss: the process dies, and a random part of the unsynced changes is lost. */
  crash(): void {
    this.kill();
    const { random } = this.#options;
    // As in a journaling file system, directory changes persist in order, so only a suffix of them is lost.
    const kept = random.integer(0, this.#nameChanges.length);
    for (const change of this.#nameChanges.slice(0, kept)) change.apply(this.#durableNames);
    this.#nameChanges = [];
    this.#names = new Map(this.#durableNames);
    for (const inode of new Set(this.#names.values())) inode.crash(random);
  }

  /** Simulates a process kill. The page cache survives, so no data is lost. */
  kill(): void {
    this.#life++;
    this.#locks.clear();
    this.#readers.clear();
  }

  get usedBytes(): number {
    const inodes = new Set([...this.#names.values(), ...Array.from(this.#readers, ({ inode }) => inode)]);
    return [...inodes].reduce((sum, { cached }) => sum + cached.length, 0);
  }

  space(): { readonly totalBytes: number; readonly freeBytes: number } {
    const freeBytes = this.capacityBytes - this.otherBytes - this.usedBytes;
    return { totalBytes: this.reportedBytes ?? this.capacityBytes, freeBytes };
  }

  openReader(path: string): { read(target: Uint8Array, position: number): number; close(): void } {
    const reader = { inode: this.#inode(path) };
    this.#readers.add(reader);
    return {
      read: (target, position) => reader.inode.cached.subarray(position).copy(target),
      close: () => void this.#readers.delete(reader),
    };
  }

  paths(): string[] {
    return [...this.#names.keys()].sort();
  }

  /** Flips one bit of a file, as a failing disk does. */
  rot(path: string, offset: number): void {
    const inode = this.#inode(path);
    for (const bytes of [inode.durable, inode.cached])
      if (offset < bytes.length) bytes[offset] = (bytes[offset] ?? 0) ^ 1;
  }

  /** Permanently deletes every file under `directory`, as when a volume is lost. */
  wipe(directory: string): void {
    for (const change of this.#nameChanges.splice(0)) change.apply(this.#durableNames);
    for (const names of [this.#names, this.#durableNames])
      for (const path of names.keys()) if (path.startsWith(`${directory}/`)) names.delete(path);
  }

  contents(path: string): Buffer {
    return Buffer.from(this.#inode(path).cached);
  }

  #inode(path: string): Inode {
    const inode = this.#names.get(path);
    if (inode === undefined) throw systemError('ENOENT', path);
    return inode;
  }

  #changeNames(directory: string, apply: (names: Map<string, Inode>) => void): void {
    apply(this.#names);
    this.#nameChanges.push({ directory, apply });
  }

  /** Runs `fn` after a simulated delay. The promise never settles if the process dies in the meantime. */
  async #call<T>(fn: () => T, ms = 0, life = this.#life): Promise<T> {
    await this.#options.clock.sleep(ms);
    if (life !== this.#life) return await new Promise<never>(() => undefined);
    return fn();
  }

  makeDirectory(path: string): Promise<void> {
    return this.#call(() => {
      for (let at = path; !this.#directories.has(at); at = dirname(at)) this.#directories.add(at);
    });
  }

  list(path: string): Promise<readonly string[]> {
    return this.#call(() => {
      const prefix = `${path}/`;
      return this.paths()
        .filter((each) => each.startsWith(prefix) && !each.slice(prefix.length).includes('/'))
        .map((each) => each.slice(prefix.length));
    });
  }

  create(path: string): Promise<SimulatedFile> {
    return this.#call(() => {
      if (this.fault === 'write') throw systemError('EIO', path);
      if (this.fault === 'full') throw systemError('ENOSPC', path);
      const inode = new Inode();
      this.#changeNames(dirname(path), (names) => names.set(path, inode));
      return this.#file(path, inode);
    });
  }

  open(path: string): Promise<SimulatedFile> {
    return this.#call(() => this.#file(path, this.#inode(path)));
  }

  rename(from: string, to: string): Promise<void> {
    return this.#call(() => {
      const inode = this.#inode(from);
      this.#changeNames(dirname(to), (names) => {
        names.delete(from);
        names.set(to, inode);
      });
    });
  }

  remove(path: string): Promise<void> {
    return this.#call(() => this.#changeNames(dirname(path), (names) => names.delete(path)));
  }

  syncDirectory(path: string): Promise<void> {
    return this.#call(() => {
      if (this.fault === 'sync') throw systemError('EIO', path);
      for (const change of this.#nameChanges) if (change.directory === path) change.apply(this.#durableNames);
      this.#nameChanges = this.#nameChanges.filter((change) => change.directory !== path);
    });
  }

  lock(path: string): Promise<AsyncDisposable> {
    return this.#call(() => {
      if (this.#locks.has(path)) throw new Error(`data directory ${path} is in use by another process`);
      this.#locks.add(path);
      const life = this.#life;
      return {
        [Symbol.asyncDispose]: async () => {
          if (life === this.#life) this.#locks.delete(path);
          await Promise.resolve();
        },
      };
    });
  }

  #file(path: string, inode: Inode): SimulatedFile {
    // The code of a killed process can still run, if it was waiting for a turn of the event loop.
    const life = this.#life;
    const call = <T>(fn: () => T, ms = 0): Promise<T> => this.#call(fn, ms, life);
    return {
      size: () => call(() => inode.cached.length),
      read: (target, position) =>
        call(() => {
          const part = inode.cached.subarray(position, position + target.length);
          target.set(part);
          return part.length;
        }),
      write: (bytes, position) => {
        // Copy the bytes, because the caller may reuse its buffer once the write completes.
        const copy = Buffer.from(bytes);
        return call(() => {
          if (this.fault === 'write') throw systemError('EIO', path);
          if (this.fault === 'full') {
            // A full disk accepts a partial write.
            inode.change({ type: 'write', position, bytes: copy.subarray(0, copy.length >> 1) });
            throw systemError('ENOSPC', path);
          }
          if (position + copy.length - inode.cached.length > this.space().freeBytes)
            throw Object.assign(new Error(`ENOSPC: no space left on device, '${path}'`), { code: 'ENOSPC' });
          this.counts.bytes += copy.length;
          inode.change({ type: 'write', position, bytes: copy });
        });
      },
      truncate: (size) => call(() => inode.change({ type: 'truncate', size })),
      datasync: () =>
        call(
          () => {
            if (this.fault === 'sync') {
              // As on Linux, a failed fsync discards the dirty data, and the next fsync succeeds.
              inode.changes = [];
              throw systemError('EIO', path);
            }
            this.counts.syncs++;
            inode.sync();
          },
          this.#options.random.integer(...this.syncMs) + this.stallMs(),
        ),
      close: () => call(() => undefined),
    };
  }
}

/** An open file on a SimulatedDisk. */
export interface SimulatedFile {
  size(): Promise<number>;
  read(target: Uint8Array, position: number): Promise<number>;
  write(bytes: Uint8Array, position: number): Promise<void>;
  truncate(size: number): Promise<void>;
  datasync(): Promise<void>;
  close(): Promise<void>;
}

function systemError(code: string, path: string): NodeJS.ErrnoException {
  return Object.assign(new Error(`${code}: simulated fault, '${path}'`), { code });
}
