import { existsSync, mkdirSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import type { Container } from '@naru/api';
import { StartError } from '../errors.ts';
import { expand } from '../plan/expansion.ts';
import { isRecursivelyReadOnly } from '../plan/runtime-features.ts';
import type { Device, ImageSpec, Mount } from '../runtime/runtime-service.ts';
import { mountSubPath } from '../volume/sub-path.ts';

interface MountSources {
  /** Where each volume is on the host. */
  readonly places: ReadonlyMap<string, string>;
  /** The volumes that are images: the runtime knows where those are. */
  readonly images: ReadonlyMap<string, ImageSpec>;
  /** Volumes that the pod takes read-only, whatever its containers say. */
  readonly readOnly: ReadonlySet<string>;
  /** The container's variables. */
  readonly lookup: (name: string) => string | undefined;
  /** The pod's folder where parts of volumes are mounted by themselves; undefined where a path is as good. */
  readonly subPathFolder: string | undefined;
  readonly supportsRecursiveReadOnly: boolean;
}

/** A container's mounts: where each of its volumes, or a part of it, is on the host. @throws Error in upstream's words */
export function mountsOf(container: Container, sources: MountSources): readonly Mount[] {
  return (container.volumeMounts ?? []).map((mount, i) => {
    const { name, mountPath, readOnly, mountPropagation = 'None' } = mount;
    const inside = subPathOf(mount, sources.lookup);
    const common = {
      containerPath: mountPath,
      propagation: propagations[mountPropagation] ?? 'PROPAGATION_PRIVATE',
      recursiveReadOnly: isRecursivelyReadOnly(mount, { isSupported: sources.supportsRecursiveReadOnly }),
    } as const;
    const image = sources.images.get(name);
    if (image !== undefined) return { ...common, hostPath: '', image, imageSubPath: inside, readonly: true };
    const place = sources.places.get(name);
    if (place === undefined) throw new StartError('CreateContainerConfigError', `volume "${name}" not found`);
    return {
      ...common,
      hostPath: inside === '' ? place : partOf(place, inside, { container, name, i, folder: sources.subPathFolder }),
      readonly: readOnly === true || sources.readOnly.has(name),
    };
  });
}

const propagations: Readonly<Record<string, Mount['propagation']>> = {
  HostToContainer: 'PROPAGATION_HOST_TO_CONTAINER',
  Bidirectional: 'PROPAGATION_BIDIRECTIONAL',
};

type VolumeMount = NonNullable<Container['volumeMounts']>[number];

/** @throws StartError in upstream's words */
function subPathOf({ subPath = '', subPathExpr = '' }: VolumeMount, lookup: MountSources['lookup']): string {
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

function partOf(
  place: string,
  inside: string,
  at: {
    readonly container: Container;
    readonly name: string;
    readonly i: number;
    readonly folder: string | undefined;
  },
): string {
  if (at.folder !== undefined) {
    const target = join(at.folder, at.name, at.container.name, String(at.i));
    mountSubPath(place, inside, target);
    return target;
  }
  const hostPath = join(place, inside);
  // A subPath that is not there is made, a folder, as upstream.
  if (!existsSync(hostPath)) mkdirSync(hostPath, { recursive: true });
  return hostPath;
}

/** A container's devices: block volumes as they are. @throws StartError */
export function devicesOf(container: Container, sources: Pick<MountSources, 'places' | 'readOnly'>): readonly Device[] {
  return (container.volumeDevices ?? []).map(({ name, devicePath }) => {
    const hostPath = sources.places.get(name);
    if (hostPath === undefined) throw new StartError('CreateContainerConfigError', `volume "${name}" not found`);
    return { containerPath: devicePath, hostPath, permissions: sources.readOnly.has(name) ? 'r' : 'mrw' };
  });
}
