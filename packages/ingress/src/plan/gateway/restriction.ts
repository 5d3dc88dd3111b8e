/** Decides who may reach a Gateway. */
import { parseCidr, sourceRangesOf, type Cidr, type Service } from '@naru/api';
import type { Gateway } from './objects.ts';

export const SERVICE_TYPE_ANNOTATION = 'naru.dev/service-type';

/** The type that a Gateway requests for its Service; not validated. */
export const serviceTypeOf = ({ metadata, spec }: Gateway): string =>
  metadata.annotations?.[SERVICE_TYPE_ANNOTATION] ??
  spec.infrastructure?.annotations?.[SERVICE_TYPE_ANNOTATION] ??
  'LoadBalancer';

export const isInternal = (gateway: Gateway): boolean => serviceTypeOf(gateway) === 'ClusterIP';

/**
 * The clients outside the cluster that a Gateway admits: none if it is internal, otherwise the source ranges of its Service.
 * Undefined if it admits everyone. Ranges in `spec.infrastructure` count before the Service has them.
 */
export function admittedRangesOf(gateway: Gateway, service: Service | undefined): readonly Cidr[] | undefined {
  if (isInternal(gateway)) return [];
  const annotations = { ...service?.metadata.annotations, ...gateway.spec.infrastructure?.annotations };
  const ranges = sourceRangesOf({ ...service, metadata: { annotations } });
  return ranges.length === 0 ? undefined : ranges.flatMap((each) => parseCidr(each.trim()) ?? []);
}
