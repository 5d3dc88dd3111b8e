import { wellKnownLabels, type PersistentVolume } from '@naru/api';
import { unresolvable, type Plugin } from '../framework/plugin.ts';

const reason = 'node(s) had no available volume zone';

/** Labels that tell where a volume is, with the one by which a node may say the same. */
const topologyLabels: Readonly<Record<string, string>> = {
  [wellKnownLabels.betaZone]: wellKnownLabels.zone,
  [wellKnownLabels.betaRegion]: wellKnownLabels.region,
  [wellKnownLabels.zone]: wellKnownLabels.zone,
  [wellKnownLabels.region]: wellKnownLabels.region,
};

interface VolumeTopology {
  readonly key: string;
  /** Several for a volume that is in several zones. */
  readonly values: readonly string[];
}

function topologiesOf({ metadata }: PersistentVolume): readonly VolumeTopology[] {
  return Object.keys(topologyLabels).flatMap((key) => {
    const value = metadata.labels?.[key];
    return value === undefined ? [] : [{ key, values: value.split('__') }];
  });
}

/** Volumes whose labels name a zone or region are for nodes there. */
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
    // What else is wrong with a claim is VolumeBinding's to say.
    const topologies = pod.claims.flatMap(({ claimName }) => {
      const volume = volumes.volume(volumes.claim(pod.namespace, claimName)?.spec?.volumeName ?? '');
      return volume === undefined ? [] : topologiesOf(volume);
    });
    return topologies.length === 0 ? { kind: 'skip' } : { kind: 'filter', state: topologies };
  },
  filter(_pod, { labels }, topologies) {
    // A node that says nothing of zones is in a cluster without any.
    if (!Object.keys(topologyLabels).some((key) => labels[key] !== undefined)) return undefined;
    const matches = topologies.every(({ key, values }) =>
      values.includes(labels[key] ?? labels[topologyLabels[key] ?? ''] ?? ''),
    );
    return matches ? undefined : unresolvable(reason);
  },
};
