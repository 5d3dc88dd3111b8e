import type { DirectoryLock } from '@naru/component';

/**
 * The file system operations that the WAL and snapshots use, so that tests can substitute a simulated disk. Methods reject with
 * the system's error. Data is durable only after `datasync`, and a created or renamed directory entry only after `syncDirectory`.
 */
export interface Disk {
  /** Creates the directory and its parents, durably. */
  makeDirectory(path: string): Promise<void>;
  /** Returns the names in a directory, unsorted. */
  list(path: string): Promise<readonly string[]>;
  /** Creates or truncates a file and opens it for writing. */
  create(path: string, options?: OpenOptions): Promise<DiskFile>;
  /** Opens an existing file for reading and writing. */
  open(path: string, options?: OpenOptions): Promise<DiskFile>;
  /** Renames a file, replacing any existing file at `to`. */
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  syncDirectory(path: string): Promise<void>;
  /** Locks the directory exclusively. The lock is released if the process dies. @throws Error if another process holds it */
  lock(path: string): Promise<DirectoryLock>;
  /** Opens a file for synchronous reads. Without this method, all values and log entries stay in memory. */
  readonly openReader?: ((path: string) => FileReader) | undefined;
  /** The space of the file system that holds `path`; undefined if it is unknown. */
  readonly space?: ((path: string) => DiskSpace | undefined) | undefined;
}

export interface DiskSpace {
  readonly totalBytes: number;
  readonly freeBytes: number;
}

export interface FileReader {
  /** Fills `target` from file offset `position`. @returns the number of bytes read, which is short only at end of file */
  read(target: Uint8Array, position: number): number;
  close(): void;
}

export interface OpenOptions {
  /** Every write is followed by `datasync`, so the disk may do both in one call. */
  readonly syncsEachWrite?: boolean;
}

export interface DiskFile {
  size(): Promise<number>;
  /** Fills `target` from file offset `position`. @returns the number of bytes read, which is short only at end of file */
  read(target: Uint8Array, position: number): Promise<number>;
  /** Writes all of `bytes` at `position`. */
  write(bytes: Uint8Array, position: number): Promise<void>;
  truncate(size: number): Promise<void>;
  datasync(): Promise<void>;
  close(): Promise<void>;
}

export async function readWhole(disk: Disk, path: string): Promise<Buffer> {
  const file = await disk.open(path);
  try {
    const bytes = Buffer.allocUnsafeSlow(await file.size());
    const count = await file.read(bytes, 0);
    return bytes.subarray(0, count);
  } finally {
    await file.close();
  }
}

/** Number of chunks to read ahead. With only one, a fast consumer would wait for the disk. */
const READS_AHEAD = 2;

/** Yields a file's contents in chunks of at most `size` bytes, reading ahead while the consumer processes each chunk. */
export async function* readFileChunks(file: DiskFile, size: number): AsyncGenerator<Buffer> {
  const ahead: Promise<Buffer>[] = [];
  let position = 0;
  const readNext = (): void => {
    const chunk = Buffer.allocUnsafeSlow(size);
    const reading = file.read(chunk, position).then((count) => chunk.subarray(0, count));
    // Avoids an unhandled rejection if the chunk is never consumed. A consumer that awaits it still gets the error.
    reading.catch(() => undefined);
    ahead.push(reading);
    position += size;
  };
  for (let i = 0; i < READS_AHEAD; i++) readNext();
  try {
    for (let chunk = await ahead.shift(); chunk !== undefined && chunk.length > 0; chunk = await ahead.shift()) {
      readNext();
      yield chunk;
    }
  } finally {
    await Promise.allSettled(ahead);
  }
}
