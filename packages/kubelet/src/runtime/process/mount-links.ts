import { mkdir, realpath, symlink } from 'node:fs/promises';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { messageOf, type Logger } from '@naru/component';
import { RuntimeError } from '../../errors.ts';
import { enclosingMount } from '../../plan/enclosing-mount.ts';
import type { Mount } from '../../runtime-service.ts';
import { unlessSlow } from '../../volume/access/call-queues.ts';
import type { VolumeAccess } from '../../volume/access/volume-access.ts';
import type { LinksInUse, NestedLink } from '../../volume/calls/nested-links.ts';

interface Link {
  readonly containerPath: string;
  readonly target: string;
  readonly nested?: NestedLink;
}

/** Emulates containers' mounts with symlinks below their roots. The link for a nested mount has to be inside the outer volume. */
export class MountLinks {
  readonly #access: VolumeAccess;
  readonly #logger: Logger;
  /** By container id, the nested links in use, by their file names. */
  readonly #inUse = new Map<string, ReadonlyMap<string, readonly NestedLink[]>>();
  /** The removals in progress, by container id. */
  readonly #removals = new Map<string, Promise<void>>();

  constructor(access: VolumeAccess, logger: Logger) {
    this.#access = access;
    this.#logger = logger;
  }

  /** Marks a container's links as in use until `unlink`. */
  retain(id: string, mounts: readonly Mount[]): void {
    this.#inUse.set(
      id,
      Map.groupBy(nestedLinksOf(mounts), ({ path }) => basename(path)),
    );
  }

  /** Creates and retains a container's links. @throws RuntimeError if a mount point inside a volume is already in use */
  async link(id: string, mounts: readonly Mount[], root: string): Promise<void> {
    this.retain(id, mounts);
    await mkdir(root, { recursive: true, mode: 0o755 });
    for (const { containerPath, target, nested } of linksOf(mounts)) {
      try {
        if (containerPath === '/')
          throw new Error('the process runtime does not support a mount at the root directory');
        if (nested === undefined) {
          await mkdir(dirname(join(root, containerPath)), { recursive: true });
          await symlink(target, join(root, containerPath));
        } else {
          const inUse = await this.#findInUse(nested, (other) => other.target !== target);
          await this.#access.call(placeOf(nested), 'linkInVolume', nested, inUse());
        }
      } catch (error) {
        const message = `cannot mount at ${containerPath}: ${messageOf(error)}`;
        throw new RuntimeError('invalid-argument', message, { cause: error });
      }
    }
  }

  /**
   * Removes an exited container's links from volumes. A link to a directory becomes an empty mount point, as with CRI runtimes.
   * Failures are only logged.
   */
  async unlink(id: string, mounts: readonly Mount[]): Promise<void> {
    this.#inUse.delete(id);
    if (!this.#removals.has(id))
      this.#removals.set(
        id,
        this.#remove(id, mounts).finally(() => this.#removals.delete(id)),
      );
    await this.unlinked(id);
  }

  /** Waits for an `unlink` in progress. */
  async unlinked(id: string): Promise<void> {
    await this.#removals.get(id);
  }

  async #remove(containerId: string, mounts: readonly Mount[]): Promise<void> {
    const access = this.#access;
    for (const link of nestedLinksOf(mounts).toReversed()) {
      const { target } = link;
      const inner = await access.call({ volume: target }, 'inspectFile', target).catch(() => undefined);
      const inUse = await this.#findInUse(link, (other) => other.target === target);
      await access
        .call(placeOf(link), 'unlinkInVolume', link, { inUse: inUse(), leavesDirectory: inner?.isDirectory === true })
        .catch((err: unknown) =>
          this.#logger.warn({ err, containerId }, 'failed to remove the symlink of a nested mount'),
        );
    }
  }

  /**
   * Finds the retained links that may be the same file as `link`. Each is read by a call on its own volume, which may be stuck.
   * @returns a function that adds the links retained in the meantime
   */
  async #findInUse(link: NestedLink, matters: (other: NestedLink) => boolean): Promise<() => LinksInUse> {
    const others = (): readonly NestedLink[] =>
      [...this.#inUse.values()].flatMap((byName) => byName.get(basename(link.path)) ?? []).filter(matters);
    const inodeOf = async (other: NestedLink): Promise<string | undefined> =>
      await unlessSlow(
        async (options) => await this.#access.call({ ...placeOf(other), ...options }, 'inodeOf', other.path),
      ).catch(() => undefined);
    const isMissing =
      others().length === 0 ||
      (await this.#access.call(placeOf(link), 'inodeOf', link.path).then(
        () => false,
        () => true,
      ));
    const inodes = isMissing ? [] : await Promise.all(others().map(inodeOf));
    return () => [...inodes.filter((each) => each !== undefined), ...others().map(({ path }) => path)];
  }
}

/**
 * After the root directory was moved or copied, removes a container's links from the volumes in the new root, since they point
 * into the old one. Links in other volumes are kept, because the original may still use them.
 */
export async function unlinkRelocated(
  access: VolumeAccess,
  mounts: readonly Mount[],
  { from, to }: { readonly from: string; readonly to: string },
): Promise<void> {
  for (const { path, target } of nestedLinksOf(mounts)) {
    if (!path.startsWith(`${from}/`)) continue;
    const own = join(to, relative(from, path));
    const volume = dirname(own);
    const parent = await access.call({ volume }, 'inspectFile', volume).catch(() => undefined);
    if (parent?.realPath.startsWith(`${await realpath(to)}/`) === true)
      await access.call({ volume }, 'unlinkInVolume', { path: own, target }, { inUse: [], leavesDirectory: false });
  }
}

const placeOf = ({ volume, path }: NestedLink) => ({ volume, entries: [path] });

/** The links for a list of mounts, outer mounts first. If two mounts have the same path, the later one wins. */
function linksOf(mounts: readonly Mount[]): readonly Link[] {
  const targets = new Map(mounts.map(({ containerPath, hostPath }) => [resolve('/', containerPath), hostPath]));
  const sorted = [...targets].toSorted(([a], [b]) => a.length - b.length);
  return sorted.map(([containerPath, target]) => {
    const outer = enclosingMount(targets, containerPath);
    if (outer === undefined) return { containerPath, target };
    const [outerPath, volume] = outer;
    return {
      containerPath,
      target,
      nested: { volume, path: join(volume, relative(outerPath, containerPath)), target },
    };
  });
}

const nestedLinksOf = (mounts: readonly Mount[]): readonly NestedLink[] =>
  linksOf(mounts).flatMap(({ nested }) => nested ?? []);
