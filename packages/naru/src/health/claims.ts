/** Relates a cluster's claims to the volume directories of this machine. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isLocalVolume, localVolumeDirectories, nodeOfVolume, type PersistentVolume } from '@naru/api';
import type { ControlPlane } from '../machine/machine.ts';
import { flagValue } from '../spec/process-spec.ts';
import { diskVolumesOf } from '../state/volume-directories.ts';

interface Claim {
  /** As `NAMESPACE/NAME`. */
  readonly name: string;
  readonly volume: PersistentVolume;
  /** Undefined unless the volume is bound to one node. */
  readonly node: string | undefined;
}

/** The claims that these volumes are bound to, sorted by name. The phase is set only after the binding, so it may still be Pending. */
export function boundClaims(volumes: readonly PersistentVolume[]): readonly Claim[] {
  return volumes
    .flatMap((volume) => {
      const { namespace, name, uid } = volume.spec?.claimRef ?? {};
      const isBound = uid !== undefined && !['Released', 'Failed'].includes(volume.status?.phase ?? '');
      return isBound ? { name: `${namespace}/${name}`, volume, node: nodeOfVolume(volume) } : [];
    })
    .toSorted((a, b) => a.name.localeCompare(b.name, 'en'));
}

/** The root directories of this machine's kubelets, by their nodes. Hollow nodes have no data. */
export const localNodesOf = ({ nodes, processes }: ControlPlane): ReadonlyMap<string, string> =>
  new Map(
    processes
      .filter(({ role }) => role === 'kubelet' && nodes.pods !== 'simulated')
      .map(({ node = '', args }) => [node, flagValue(args, 'root-dir') ?? '']),
  );

/** Sorts out the claims of the default StorageClass that have no data on this machine. Hollow nodes never have any. */
export function claimsWithoutData(
  volumes: readonly PersistentVolume[],
  controlPlane: ControlPlane,
): {
  /** Those on this machine's nodes, each with the directory that is missing. */
  readonly lost: readonly (Claim & { readonly path: string })[];
  /** Those on other nodes. */
  readonly elsewhere: readonly Claim[];
} {
  const { options, nodes } = controlPlane;
  const claims = nodes.pods === 'simulated' ? [] : boundClaims(volumes).filter(({ volume }) => isLocalVolume(volume));
  const roots = localNodesOf(controlPlane);
  const lost = claims.flatMap((claim) => {
    const root = roots.get(claim.node ?? '');
    if (root === undefined) return [];
    const dirs = [diskVolumesOf(options) ?? [], join(root, localVolumeDirectories.inRootDir)].flat();
    const paths = dirs.map((dir) => join(dir, claim.volume.metadata.name ?? ''));
    return paths.some((path) => existsSync(path)) ? [] : { ...claim, path: paths[0] ?? '' };
  });
  return { lost, elsewhere: claims.filter(({ node = '' }) => !roots.has(node)) };
}

/** Nothing if there are none. @param namedMax the most claims to name */
export function describeLostClaims(
  lost: ReturnType<typeof claimsWithoutData>['lost'],
  namedMax = Infinity,
): readonly string[] {
  if (lost.length === 0) return [];
  return [
    'these claims have no data, so their pods cannot start:',
    ...lost.slice(0, namedMax).map(({ name, path }) => `  ${name}: ${path} is missing`),
    ...(lost.length > namedMax ? [`  and ${lost.length - namedMax} more`] : []),
    'Mount the disk that has these directories, or copy them there. To start a claim empty, delete it and create it again.',
  ];
}
