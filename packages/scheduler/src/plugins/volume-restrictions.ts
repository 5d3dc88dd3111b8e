import type { Volume } from '@naru/api';
import { unschedulable, type Plugin, type PodQuery } from '../framework/plugin.ts';
import type { PodInfo } from '../framework/pod-info.ts';

const diskReason = 'node(s) had no available disk';
const claimReason = 'node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode';

interface Restrictions {
  /** The names of the pod's ReadWriteOncePod claims. */
  readonly exclusive: ReadonlySet<string>;
  /** The pod's inline disk volumes, which may conflict with those of other pods. */
  readonly disks: readonly Volume[];
  /** How many other pods use the ReadWriteOncePod claims. */
  users: number;
}

const usersIn = (pod: PodInfo, exclusive: ReadonlySet<string>): number =>
  pod.claims.filter(({ claimName }) => exclusive.has(claimName)).length;

/** Whether two volumes cannot share a node: they are the same disk and not both read-only. EBS volumes conflict even then. */
function conflicts(a: Volume, b: Volume): boolean {
  if (a.gcePersistentDisk !== undefined && b.gcePersistentDisk !== undefined)
    return (
      a.gcePersistentDisk.pdName === b.gcePersistentDisk.pdName &&
      !(a.gcePersistentDisk.readOnly === true && b.gcePersistentDisk.readOnly === true)
    );
  if (a.awsElasticBlockStore !== undefined && b.awsElasticBlockStore !== undefined)
    return a.awsElasticBlockStore.volumeID === b.awsElasticBlockStore.volumeID;
  if (a.iscsi !== undefined && b.iscsi !== undefined)
    return a.iscsi.iqn === b.iscsi.iqn && !(a.iscsi.readOnly === true && b.iscsi.readOnly === true);
  if (a.rbd !== undefined && b.rbd !== undefined) {
    const [one, other] = [a.rbd, b.rbd];
    return (
      one.monitors.some((each) => other.monitors.includes(each)) &&
      (one.pool ?? 'rbd') === (other.pool ?? 'rbd') &&
      one.image === other.image &&
      !(one.readOnly === true && other.readOnly === true)
    );
  }
  return false;
}

const isDisk = ({ gcePersistentDisk, awsElasticBlockStore, iscsi, rbd }: Volume): boolean =>
  [gcePersistentDisk, awsElasticBlockStore, iscsi, rbd].some((each) => each !== undefined);

/** Rejects nodes with a conflicting disk volume, and all nodes while another pod uses a ReadWriteOncePod claim. */
export const volumeRestrictions: Plugin<Restrictions> = {
  name: 'VolumeRestrictions',
  events: [{ kind: 'AssignedPodDelete' }, { kind: 'NodeAdd' }, { kind: 'PersistentVolumeClaimChange' }],
  preFilter(pod, snapshot) {
    const { namespace } = pod;
    const disks = (pod.pod.spec?.volumes ?? []).filter(isDisk);
    const exclusive = new Set(
      pod.claims
        .map(({ claimName }) => claimName)
        .filter((name) => snapshot.volumes.claim(namespace, name)?.spec?.accessModes?.includes('ReadWriteOncePod')),
    );
    if (disks.length === 0 && exclusive.size === 0) return { kind: 'skip' };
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
    if (disks.length > 0)
      for (const other of pods.values())
        if (other.pod.spec?.volumes?.some((volume) => disks.some((disk) => conflicts(disk, volume))) === true)
          return unschedulable(diskReason);
    return users > 0 ? unschedulable(claimReason) : undefined;
  },
};
