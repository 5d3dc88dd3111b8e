import type { Disk, DiskFile } from './disk.ts';

const skip = (): Promise<void> => Promise.resolve();

function unsyncedFile(file: DiskFile): DiskFile {
  return {
    size: () => file.size(),
    read: (target, position) => file.read(target, position),
    write: (bytes, position) => file.write(bytes, position),
    truncate: (size) => file.truncate(size),
    datasync: skip,
    close: () => file.close(),
  };
}

/** The disk of `--unsafe-no-fsync`. Writes survive a crash of the process, but not one of the host. */
export function unsyncedDisk(disk: Disk): Disk {
  return {
    makeDirectory: (path) => disk.makeDirectory(path),
    list: (path) => disk.list(path),
    create: async (path) => unsyncedFile(await disk.create(path)),
    open: async (path) => unsyncedFile(await disk.open(path)),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    syncDirectory: skip,
    lock: (path) => disk.lock(path),
    openReader: disk.openReader?.bind(disk),
    space: disk.space?.bind(disk),
  };
}
