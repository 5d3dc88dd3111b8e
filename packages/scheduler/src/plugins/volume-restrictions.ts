import type { Volume } from '@naru/api';
import { unschedulable, type Plugin, type PodQuery } from '../framework/plugin.ts';
import type { PodInfo } from '../framework/pod-info.ts';

const diskReason = 'node(s) had no available disk';
const claimReason = 'node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode';

/** Whether a pod can share each of its inline disks, by disk ID and then by Ceph monitor. */
type Disks = ReadonlyMap<string, ReadonlyMap<string, boolean>>;

interface Restrictions {
  /** The names of the pod's ReadWriteOncePod claims. */
  readonly exclusive: ReadonlySet<string>;
  readonly disks: Disks;
  /** How many other pods use the ReadWriteOncePod claims. */
  users: number;
}

const usersIn = (pod: PodInfo, exclusive: ReadonlySet<string>): number =>
  pod.claims.filter(({ claimName }) => exclusive.has(claimName)).length;

function diskIdOf({ gcePersistentDisk, awsElasticBlockStore, iscsi, rbd }: Volume): string | undefined {
  if (gcePersistentDisk !== undefined) return `gce ${gcePersistentDisk.pdName}`;
  if (awsElasticBlockStore !== undefined) return `ebs ${awsElasticBlockStore.volumeID}`;
  if (iscsi !== undefined) return `iscsi ${iscsi.iqn}`;
  return rbd && JSON.stringify([rbd.pool ?? 'rbd', rbd.image]);
}

const monitorsOf = ({ rbd }: Volume): readonly string[] => rbd?.monitors ?? [''];

/** Pods on a node can share a disk if it is read-only for all of them. EBS volumes conflict even then. */
const canShare = ({ gcePersistentDisk, iscsi, rbd }: Volume): boolean =>
  (gcePersistentDisk ?? iscsi ?? rbd)?.readOnly === true;

function disksOf(volumes: readonly Volume[] = []): Disks {
  const disks = new Map<string, Map<string, boolean>>();
  for (const volume of volumes) {
    const id = diskIdOf(volume);
    if (id === undefined) continue;
    const disk = disks.get(id) ?? new Map<string, boolean>();
    for (const monitor of monitorsOf(volume)) disk.set(monitor, canShare(volume) && disk.get(monitor) !== false);
    disks.set(id, disk);
  }
  return disks;
}

function conflicts(disks: Disks, volume: Volume): boolean {
  const disk = disks.get(diskIdOf(volume) ?? '');
  if (disk === undefined) return false;
  return monitorsOf(volume).some((monitor) => (canShare(volume) ? disk.get(monitor) === false : disk.has(monitor)));
}

/** Rejects nodes with a conflicting disk volume, and all nodes while another pod uses a ReadWriteOncePod claim. */
export const volumeRestrictions: Plugin<Restrictions> = {
  name: 'VolumeRestrictions',
  events: [{ kind: 'AssignedPodDelete' }, { kind: 'NodeAdd' }, { kind: 'PersistentVolumeClaimChange' }],
  preFilter(pod, snapshot) {
    const { namespace } = pod;
    const disks = disksOf(pod.pod.spec?.volumes);
    const exclusive = new Set(
      pod.claims
        .map(({ claimName }) => claimName)
        .filter((name) => snapshot.volumes.claim(namespace, name)?.spec?.accessModes?.includes('ReadWriteOncePod')),
    );
    if (disks.size === 0 && exclusive.size === 0) return { kind: 'skip' };
    let users = 0;
    for (const name of exclusive) {
      const query: PodQuery = {
        key: `claim ${namespace}/${name}`,
        namespace,
        matches: (other) => other.namespace === namespace && other.claims.some(({ claimName }) => claimName === name),
      };
      for (const count of snapshot.podCounts(query).values()) users += count;
    }
    return { kind: 'filter', state: { exclusive, disks, users } };
  },
  podChanged(pod, { other, by }, _node, state) {
    if (other.namespace === pod.namespace) state.users += by * usersIn(other, state.exclusive);
  },
  filter(_pod, { pods }, { disks, users }) {
    if (disks.size > 0)
      for (const other of pods.values())
        if (other.pod.spec?.volumes?.some((volume) => conflicts(disks, volume)) === true)
          return unschedulable(diskReason);
    return users > 0 ? unschedulable(claimReason) : undefined;
  },
};
