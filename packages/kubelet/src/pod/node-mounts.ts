import { mkdirSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { messageOf, type Logger } from '@naru/component';
import { enclosingMount } from '../plan/enclosing-mount.ts';
import type { Mount } from '../runtime-service.ts';
import type { NodePaths } from '../volume/node-paths.ts';
import type { VolumeAccess } from '../volume/access/volume-access.ts';

const depthOrder = (a: Mount, b: Mount): number => a.containerPath.length - b.containerPath.length;

/** Makes a container's mounts of the host look like those of a dedicated node: its own directories, and shared mounts. */
export class NodeMounts {
  readonly paths: NodePaths;
  readonly #access: VolumeAccess;
  readonly #logger: Logger;

  constructor(paths: NodePaths, access: VolumeAccess, logger: Logger) {
    this.paths = paths;
    this.#access = access;
    this.#logger = logger;
  }

  /** Prepares the host for a mount of `hostPath` with this propagation mode. */
  async allowPropagation(hostPath: string, propagation: Mount['propagation'] = 'PROPAGATION_PRIVATE'): Promise<void> {
    if (propagation === 'PROPAGATION_PRIVATE') return;
    const isBidirectional = propagation === 'PROPAGATION_BIDIRECTIONAL';
    const owner = this.paths.rootDir;
    await this.#access.call({ volume: hostPath }, 'ensurePropagation', hostPath, { owner, isBidirectional });
  }

  /** The mounts that a container needs in addition to its volume mounts. */
  async additionalMounts(volumeMounts: readonly Mount[]): Promise<readonly Mount[]> {
    const own = volumeMounts.map((each) => ({ ...each, containerPath: resolve(each.containerPath) }));
    const added: Mount[] = [];
    const byPath = new Map<string, Mount>(own.map((each) => [each.containerPath, each]));
    const add = (mount: Mount): void => {
      added.push(mount);
      byPath.set(mount.containerPath, mount);
    };
    const enclosing = (path: string): Mount | undefined =>
      byPath.get(path) ?? enclosingMount(byPath, path)?.[1] ?? byPath.get('/');
    for (const mount of own.filter(({ hostPath }) => hostPath !== '').toSorted(depthOrder)) {
      // The kubelet sends CSI drivers paths in its actual root directory, so they need their mount at that path too.
      const { containerPath, hostPath } = mount;
      const isStandard = containerPath !== resolve(hostPath) && this.paths.locate(containerPath) === hostPath;
      if (isStandard && acceptsMountPoint(enclosing(hostPath), hostPath)) add({ ...mount, containerPath: hostPath });
      // A mount within a Bidirectional mount would propagate to the host.
      if (mount.propagation === 'PROPAGATION_BIDIRECTIONAL') continue;
      for (const { subPath, actual } of this.paths.below(hostPath)) {
        const nested = join(containerPath, subPath);
        const parent = enclosing(nested);
        if (parent === undefined || (parent !== mount && !added.includes(parent))) continue;
        if (!this.#makeMountPoint(join(parent.hostPath, relative(parent.containerPath, nested)))) continue;
        await this.allowPropagation(actual, mount.propagation);
        add({ ...mount, containerPath: nested, hostPath: actual });
      }
    }
    return added;
  }

  /** The runtime cannot create a mount point in a read-only mount. */
  #makeMountPoint(path: string): boolean {
    try {
      mkdirSync(path, { recursive: true });
      return true;
    } catch (error) {
      this.#logger.warn({ path, err: messageOf(error) }, "failed to create a mount point for the node's directory");
      return false;
    }
  }
}

function acceptsMountPoint(parent: Mount | undefined, path: string): boolean {
  if (parent === undefined) return true;
  return parent.containerPath !== path && !parent.readonly && parent.propagation !== 'PROPAGATION_BIDIRECTIONAL';
}
