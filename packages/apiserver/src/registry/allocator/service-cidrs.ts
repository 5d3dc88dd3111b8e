/** The ServiceCIDR objects that define the ranges for ClusterIP allocation. */
import { findCondition, serviceCIDRs, type KubeObject } from '@naru/api';
import type { StoredObjects } from '../../cache/stored-objects.ts';

/** The CIDRs to allocate from. A ServiceCIDR without a Ready condition counts as ready, so that no controller is needed. */
export function readyServiceCidrs(store: StoredObjects): readonly string[] {
  return store
    .list(serviceCIDRs)
    .filter(
      ({ metadata, status }) =>
        metadata.deletionTimestamp === undefined &&
        (findCondition(status?.conditions, 'Ready')?.status ?? 'True') === 'True',
    )
    .flatMap(({ spec }) => spec?.cidrs ?? []);
}

/** The default ServiceCIDR object, which represents `--service-cluster-ip-range`. */
export function defaultServiceCidr(cidrs: readonly string[]): KubeObject {
  const object = {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'ServiceCIDR',
    metadata: { name: 'kubernetes' },
    spec: { cidrs },
  };
  return object;
}
