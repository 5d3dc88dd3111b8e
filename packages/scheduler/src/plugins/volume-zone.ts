import { wellKnownLabels, type PersistentVolume } from '@naru/api';
import { unresolvable, type Plugin } from '../framework/plugin.ts';

const reason = 'node(s) had no available volume zone';

/** Maps each zone or region label of a volume to the equivalent GA label, which a node may have instead. */
const topologyLabels: Readonly<Record<string, string>> = {
  [wellKnownLabels.betaZone]: wellKnownLabels.zone,
  [wellKnownLabels.betaRegion]: wellKnownLabels.region,
  [wellKnownLabels.zone]: wellKnownLabels.zone,
  [wellKnownLabels.region]: wellKnownLabels.region,
};

interface VolumeTopology {
  readonly key: string;
  /** The allowed zones or regions; a multi-zone volume has several. */
  readonly values: readonly string[];
}

function topologiesOf({ metadata }: PersistentVolume): readonly VolumeTopology[] {
  return Object.keys(topologyLabels).flatMap((key) => {
    const values = (metadata.labels?.[key] ?? '').split('__');
    // As upstream, a label that names an empty zone is ignored.
    return values.includes('') ? [] : [{ key, values }];
  });
}

/** Restricts a pod to the zones and regions in the labels of its volumes. */
export const volumeZone: Plugin<readonly VolumeTopology[]> = {
  name: 'VolumeZone',
  events: [
    { kind: 'PersistentVolumeClaimChange' },
    { kind: 'PersistentVolumeChange' },
    { kind: 'StorageClassChange' },
    { kind: 'NodeAdd' },
    { kind: 'NodeUpdate' },
  ],
  preFilter(pod, { volumes }) {
    // Missing and unbound claims are skipped here; VolumeBinding reports them.
    const topologies = pod.claims.flatMap(({ claimName }) => {
      const volume = volumes.volume(volumes.claim(pod.namespace, claimName)?.spec?.volumeName ?? '');
      return volume === undefined ? [] : topologiesOf(volume);
    });
    return topologies.length === 0 ? { kind: 'skip' } : { kind: 'filter', state: topologies };
  },
  filter(_pod, { labels }, topologies) {
    // A node without zone or region labels passes, because the cluster is assumed to have a single zone.
    if (!Object.keys(topologyLabels).some((key) => labels[key] !== undefined)) return undefined;
    const matches = topologies.every(({ key, values }) =>
      values.includes(labels[key] ?? labels[topologyLabels[key] ?? ''] ?? ''),
    );
    return matches ? undefined : unresolvable(reason);
  },
};
