import { isAbsolute, join, relative, resolve } from 'node:path';
import { allContainers, type Container, type Pod, type Volume } from '@naru/api';
import { StartError, VolumeStuckError } from '../errors.ts';
import { enclosingMount } from '../plan/enclosing-mount.ts';
import { expand } from '../plan/expansion.ts';
import { specOf } from '../plan/pod-spec.ts';
import { isRecursivelyReadOnly } from '../plan/runtime-features.ts';
import type { Device, ImageSpec, Mount } from '../runtime-service.ts';
import { makeMountPoint } from '../volume/atomic-writer.ts';
import type { VolumeAccess } from '../volume/access/volume-access.ts';
import { paced } from '../volume/paced.ts';
import type { NodeMounts } from './node-mounts.ts';
import type { EmitEvent } from './pod-events.ts';

const MOUNTS_PER_TURN = 64;

interface MountSources {
  readonly access: VolumeAccess;
  readonly emit: EmitEvent;
  /** Host paths by volume name. */
  readonly hostPaths: ReadonlyMap<string, string>;
  /** Image volumes by name. The runtime mounts them, so they have no host path. */
  readonly images: ReadonlyMap<string, ImageSpec>;
  /** See `readOnlyVolumesOf`. */
  readonly readOnly: ReadonlySet<string>;
  readonly pod: Pod;
  /** Looks up the container's environment variables, for subPathExpr. */
  readonly lookup: (name: string) => string | undefined;
  /** The pod's directory for the bind mounts of subPaths; undefined if the runtime mounts nothing. */
  readonly subPathDirectory: string | undefined;
  readonly supportsRecursiveReadOnly: boolean;
  /** Undefined if the runtime mounts nothing. */
  readonly nodeMounts?: NodeMounts | undefined;
}

/** Prepares a container's volume mounts, and returns them with their host paths. @throws Error with upstream's message */
export async function mountsOf(container: Container, sources: MountSources): Promise<readonly Mount[]> {
  await makeNestedMountPoints(sources);
  const mounts: Mount[] = [];
  for (const [index, mount] of (container.volumeMounts ?? []).entries()) {
    const { name, mountPath, readOnly, mountPropagation = 'None' } = mount;
    const subPath = subPathOf(mount, sources.lookup);
    const common = {
      containerPath: mountPath.startsWith('/') ? mountPath : `/${mountPath}`,
      propagation: propagations[mountPropagation] ?? 'PROPAGATION_PRIVATE',
      recursiveReadOnly: isRecursivelyReadOnly(mount, { isSupported: sources.supportsRecursiveReadOnly }),
    } as const;
    const image = sources.images.get(name);
    if (image === undefined) {
      const hostPath = await hostPathOf({ container, mount, index, subPath }, sources);
      mounts.push({ ...common, hostPath, readonly: readOnly === true || sources.readOnly.has(name) });
    } else mounts.push({ ...common, hostPath: '', image, imageSubPath: subPath, readonly: true });
  }
  return mounts;
}

/** Whether the kubelet writes the volume's files from API objects. */
export const isProjection = ({ configMap, secret, downwardAPI, projected }: Volume): boolean =>
  (configMap ?? secret ?? downwardAPI ?? projected) !== undefined;

/** The names of the volumes that are always read-only, regardless of a mount's `readOnly`. */
export function readOnlyVolumesOf(pod: Pod): ReadonlySet<string> {
  const volumes = (specOf(pod).volumes ?? []).filter(
    (each) => isProjection(each) || (each.persistentVolumeClaim ?? each.csi)?.readOnly === true,
  );
  return new Set(volumes.map(({ name }) => name));
}

/**
 * Creates the mount points nested in projected volumes. It covers all containers, so that start order does not affect a volume's
 * content.
 */
async function makeNestedMountPoints({ pod, hostPaths }: MountSources): Promise<void> {
  const projections = new Set(specOf(pod).volumes?.flatMap((each) => (isProjection(each) ? [each.name] : [])));
  if (projections.size === 0) return;
  for (const { volumeMounts = [] } of allContainers(pod.spec)) {
    const mounts = volumeMounts
      .map(({ name, mountPath, subPath = '', subPathExpr = '' }) => ({
        name,
        path: resolve('/', mountPath),
        isWhole: subPath === '' && subPathExpr === '',
      }))
      .toSorted((a, b) => a.path.length - b.path.length);
    const byPath = new Map(mounts.map((each) => [each.path, each]));
    for await (const { path } of paced(mounts, MOUNTS_PER_TURN)) {
      const [, outer] = enclosingMount(byPath, path) ?? [];
      if (outer === undefined || !outer.isWhole || !projections.has(outer.name)) continue;
      const hostPath = hostPaths.get(outer.name);
      if (hostPath !== undefined) makeMountPoint(hostPath, relative(outer.path, path));
    }
  }
}

const propagations: Readonly<Record<string, Mount['propagation']>> = {
  HostToContainer: 'PROPAGATION_HOST_TO_CONTAINER',
  Bidirectional: 'PROPAGATION_BIDIRECTIONAL',
};

type VolumeMount = NonNullable<Container['volumeMounts']>[number];

/** Expands and validates a mount's subPath or subPathExpr. @throws StartError with upstream's message */
export function subPathOf({ subPath = '', subPathExpr = '' }: VolumeMount, lookup: MountSources['lookup']): string {
  const missing = new Set<string>();
  const path =
    subPathExpr === ''
      ? subPath
      : expand(subPathExpr, (name) => {
          const value = lookup(name) ?? '';
          if (value === '') missing.add(name);
          return value;
        });
  const refuse = (why: string): StartError => new StartError('CreateContainerConfigError', why);
  if (missing.size > 0) throw refuse(`missing value for ${[...missing].toSorted().join(', ')}`);
  if (isAbsolute(path)) throw refuse(`error SubPath \`${path}\` must not be an absolute path`);
  if (path.split('/').includes('..')) throw refuse(`unable to provision SubPath \`${path}\`: must not contain '..'`);
  return path;
}

/**
 * Resolves a mount's host path, preparing its subPath if it has one. Error messages omit the cause, which could reveal the node's
 * files to the pod's owner.
 * @throws StartError
 */
async function hostPathOf(
  of: { readonly container: Container; readonly mount: VolumeMount; readonly index: number; readonly subPath: string },
  { access, emit, hostPaths, subPathDirectory, nodeMounts }: MountSources,
): Promise<string> {
  const { container, mount, index } = of;
  const directory = hostPaths.get(mount.name);
  if (directory === undefined)
    throw new StartError(
      'CreateContainerConfigError',
      `cannot find volume "${mount.name}" to mount into container "${container.name}"`,
    );
  const located = nodeMounts?.paths.locateSubPath(directory, of.subPath);
  const { directory: volume, subPath } = located ?? { directory, subPath: of.subPath };
  await nodeMounts?.allowPropagation(volume, propagations[mount.mountPropagation ?? 'None']);
  if (subPath === '') return volume;
  const failure = (action: string, cause: unknown): StartError => {
    const why = cause instanceof VolumeStuckError ? `: ${cause.message}` : '';
    const message = `failed to ${action} for volumeMount "${mount.name}" of container "${container.name}"${why}`;
    return new StartError('CreateContainerConfigError', message, { cause });
  };
  const paths = [join(volume, subPath)];
  try {
    await access.call({ volume, paths }, 'createSubPath', volume, subPath);
  } catch (error) {
    throw failure('create subPath directory', error);
  }
  try {
    if (subPathDirectory === undefined) return await access.call({ volume, paths }, 'locateSubPath', volume, subPath);
    const target = join(subPathDirectory, mount.name, container.name, String(index));
    const onStuck = (error: Error): void =>
      emit({ type: 'Warning', reason: 'FailedMount', message: failure('prepare subPath', error).message });
    const options = { target, isBidirectional: mount.mountPropagation === 'Bidirectional' };
    const withEarlierMounts = [...paths, ...access.locator.externalMountsAt(target)];
    return await access.call({ volume, paths: withEarlierMounts, onStuck }, 'mountSubPath', volume, subPath, options);
  } catch (error) {
    throw failure('prepare subPath', error);
  }
}

/** Maps a container's volumeDevices (raw block volumes) to CRI devices. @throws StartError */
export function devicesOf(
  container: Container,
  sources: Pick<MountSources, 'hostPaths' | 'readOnly'>,
): readonly Device[] {
  return (container.volumeDevices ?? []).map(({ name, devicePath }) => {
    const hostPath = sources.hostPaths.get(name);
    if (hostPath === undefined)
      throw new StartError(
        'CreateContainerConfigError',
        `cannot find volume "${name}" to pass into container "${container.name}"`,
      );
    return { containerPath: devicePath, hostPath, permissions: sources.readOnly.has(name) ? 'r' : 'mrw' };
  });
}
