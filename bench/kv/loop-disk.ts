import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmdirSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileSystemSize } from '@naru/node';

/** The unit of a block device's `stat` file, whatever the device's own sector size. */
const SECTOR_BYTES = 512;
const SECTORS_WRITTEN_FIELD = 6;

const run = (program: string, ...args: readonly string[]): string =>
  execFileSync(program, args, { encoding: 'utf8' }).trim();

export const whyNoLoopDisk = (): string | false =>
  (process.getuid?.() !== 0 || !existsSync('/dev/loop-control')) && 'needs root and loop devices';

/** An ext4 file system on a loop device. Disposal or the end of this process removes both. */
export class LoopDisk implements Disposable {
  readonly directory: string;
  /** MAJOR:MINOR */
  readonly device: string;
  readonly #cleanup: DisposableStack;
  readonly #remove = (): void => this.#cleanup.dispose();

  constructor() {
    using cleanup = new DisposableStack();
    const parent = cleanup.adopt(mkdtempSync(join(tmpdir(), 'naru-disk-')), rmdirSync);
    const image = cleanup.adopt(join(parent, 'image'), (path) => rmSync(path, { force: true }));
    // Lazy initialization would write to the device during a measurement.
    run('mkfs.ext4', '-q', '-E', 'lazy_itable_init=0,lazy_journal_init=0', image, '4G');
    this.directory = join(parent, 'mount');
    mkdirSync(this.directory);
    cleanup.defer(() => rmdirSync(this.directory));
    run('mount', '-o', 'loop', image, this.directory);
    // The kernel detaches the device when its last file is closed.
    cleanup.defer(() => run('umount', '--lazy', this.directory));
    this.device = run('mountpoint', '--fs-devno', this.directory);
    this.#cleanup = cleanup.move();
    process.once('exit', this.#remove);
  }

  /** Includes preallocated space, and files that are unlinked but still open. */
  get usedBytes(): number {
    const { capacityBytes, freeBytes } = fileSystemSize(statfsSync(this.directory));
    return capacityBytes - freeBytes;
  }

  /** Includes the journal, but not what is still in the page cache. */
  get writtenBytes(): number {
    const fields = readFileSync(`/sys/dev/block/${this.device}/stat`, 'utf8').trim().split(/\s+/u);
    return Number(fields[SECTORS_WRITTEN_FIELD]) * SECTOR_BYTES;
  }

  sync(): void {
    run('sync', '--file-system', this.directory);
  }

  [Symbol.dispose](): void {
    process.off('exit', this.#remove);
    this.#remove();
  }
}
