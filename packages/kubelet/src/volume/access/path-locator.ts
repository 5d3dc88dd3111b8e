import { lstatSync, readlinkSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { isWithin, readMounts, type MountEntry } from '@naru/node';

/** Linux's limit on the symbolic links in one path. */
const LINKS_MAX = 40;
const inMemory: ReadonlySet<string> = new Set(['tmpfs', 'devtmpfs', 'ramfs']);

interface Location {
  /** Identifies the file across bind mounts. */
  readonly id: string;
  /** Identifies the root of the mount that contains the file. */
  readonly mountId: string;
  readonly isExternal: boolean;
}

/**
 * Finds the file system of a path without accessing an external one. A file system is external unless it is in memory, or holds
 * the operating system, Node.js or the kubelet's root directory: the kubelet cannot outlive a failure of those anyway.
 */
export class PathLocator {
  readonly #rootDir: string;
  #ownDevices: ReadonlySet<string> | undefined;
  #table: ReadonlyMap<string, MountEntry> | undefined;

  constructor(rootDir: string) {
    this.#rootDir = rootDir;
  }

  locate(path: string): Location {
    const { real, isExternal } = this.#resolve(path, (mount) => this.#isExternal(mount));
    const mounts = this.#mounts();
    let point = real;
    while (point !== '/' && !mounts.has(point)) point = dirname(point);
    const { device = '', root = '/' } = mounts.get(point) ?? {};
    return { id: `${device}:${join(root, relative(point, real))}`, mountId: `${device}:${root}`, isExternal };
  }

  /** Like `locate`, but a symbolic link at `path` itself is not followed. */
  locateEntry(path: string): Location {
    const { real } = this.#resolve(dirname(path), (mount) => this.#isExternal(mount));
    return this.locate(this.#mounts().has(join(real, basename(path))) ? path : real);
  }

  isExternalMountPoint(path: string): boolean {
    const { real, isExternal } = this.#resolve(path, (mount) => this.#isExternal(mount));
    return isExternal && this.#mounts().has(real);
  }

  /** The external mount points at and below a directory. */
  externalMountsAt(directory: string): readonly string[] {
    const { real } = this.#resolve(directory, (mount) => this.#isExternal(mount));
    const found = [...this.#mounts().values()].filter((each) => this.#isExternal(each) && isWithin(each.path, real));
    return found.map(({ path }) => path);
  }

  /** The topmost mounts by mount point. They are read once for the lookups of one synchronous run. */
  #mounts(): ReadonlyMap<string, MountEntry> {
    if (this.#table === undefined) queueMicrotask(() => (this.#table = undefined));
    return (this.#table ??= new Map(readMounts().map((each) => [each.path, each])));
  }

  #isExternal({ type, device }: MountEntry): boolean {
    if (this.#ownDevices === undefined) {
      const own = ['/usr', process.execPath, this.#rootDir].map((each) => this.#resolve(each, () => false).real);
      const mounts = [...this.#mounts().values()].filter(({ path }) => own.some((each) => isWithin(each, path)));
      this.#ownDevices = new Set(mounts.map((each) => each.device));
    }
    return !inMemory.has(type) && !this.#ownDevices.has(device);
  }

  /** Follows symbolic links up to the first external mount or missing file. The rest of the path is kept as it is. */
  #resolve(path: string, stopsAt: (mount: MountEntry) => boolean): { real: string; isExternal: boolean } {
    const steps = (path.startsWith('/') ? path : resolve(path)).split('/').toReversed();
    let real = '/';
    for (let links = 0, step = steps.pop(); step !== undefined; step = steps.pop()) {
      const next = join(real, step);
      const mount = this.#mounts().get(next);
      const isExternal = mount !== undefined && stopsAt(mount);
      const entry = isExternal || links > LINKS_MAX ? undefined : readEntry(next);
      if (entry === undefined) return { real: resolve(`${next}/${steps.toReversed().join('/')}`), isExternal };
      if (entry.target === undefined) real = next;
      else {
        links++;
        steps.push(...entry.target.split('/').toReversed());
        if (entry.target.startsWith('/')) real = '/';
      }
    }
    return { real, isExternal: false };
  }
}

/** Undefined if the file is missing or inaccessible. A symbolic link has a `target`. */
function readEntry(path: string): { readonly target?: string } | undefined {
  try {
    const stat = lstatSync(path, { throwIfNoEntry: false });
    return stat && (stat.isSymbolicLink() ? { target: readlinkSync(path) } : {});
  } catch {
    return undefined;
  }
}
