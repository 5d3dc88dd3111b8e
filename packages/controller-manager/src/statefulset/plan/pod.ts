/** Builds the pod for a StatefulSet ordinal. */
import {
  namespaceOf,
  newControllerRef,
  statefulSets,
  type ControllerRevision,
  type Named,
  type Pod,
  type StatefulSet,
  type Stored,
} from '@naru/api';
import { HASH_LABEL, templateOf } from '../../history/plan.ts';
import { volumesFor } from './claims.ts';
import { identityLabels } from './identity.ts';

export function podOf(
  statefulSet: Stored<StatefulSet>,
  ordinal: number,
  revision: Named<ControllerRevision>,
): Named<Pod> {
  const template = templateOf(revision);
  const { name: setName } = statefulSet.metadata;
  const namespace = namespaceOf(statefulSet);
  const name = `${setName}-${ordinal}`;
  const volumes = volumesFor(statefulSet, name, template.spec?.volumes);
  const { labels, annotations, finalizers } = template.metadata ?? {};
  const { subdomain: _, ...spec } = template.spec ?? { containers: [] };
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      name,
      // The API server ignores this when `name` is set, but clients use it to identify the pod's StatefulSet.
      generateName: `${setName}-`,
      namespace,
      labels: { ...labels, ...identityLabels(name, ordinal), [HASH_LABEL]: revision.metadata.name },
      ...(annotations === undefined ? {} : { annotations }),
      ...(finalizers === undefined ? {} : { finalizers }),
      ownerReferences: [newControllerRef(statefulSet, statefulSets)],
    },
    spec: {
      ...spec,
      hostname: name,
      ...(statefulSet.spec?.serviceName === undefined ? {} : { subdomain: statefulSet.spec.serviceName }),
      ...(volumes.length === 0 ? {} : { volumes }),
    },
  };
}
