/** The cluster IPs, the source ranges and the EndpointSlices of a Service. */
import type { EndpointSlice, Service } from './object.ts';
import { namespaceOf } from './object-meta.ts';
import { wellKnownAnnotations, wellKnownLabels } from './well-known-names.ts';

interface ClusterIPs {
  readonly clusterIP?: string | undefined;
  readonly clusterIPs?: readonly string[] | undefined;
}

/** Whether the Service asks for no cluster IP (`None`). An ExternalName Service has none either, but is not headless. */
export function isHeadless(spec: ClusterIPs | undefined): boolean {
  return spec?.clusterIP === 'None' || spec?.clusterIPs?.[0] === 'None';
}

/** The allocated cluster IPs, primary first. Empty for headless and ExternalName Services. */
export function clusterIPsOf(spec: ClusterIPs | undefined): string[] {
  const { clusterIP = '', clusterIPs = [] } = spec ?? {};
  return (clusterIPs.length > 0 ? clusterIPs : [clusterIP]).filter((ip) => ip !== '' && ip !== 'None');
}

/** `loadBalancerSourceRanges` or, if that is empty, the ranges in the annotation. They may have spaces around them. */
export function sourceRangesOf({ spec, metadata }: Pick<Service, 'metadata' | 'spec'>): readonly string[] {
  const ranges = spec?.loadBalancerSourceRanges ?? [];
  const annotation = metadata.annotations?.[wellKnownAnnotations.loadBalancerSourceRanges]?.trim() ?? '';
  return ranges.length > 0 || annotation === '' ? ranges : annotation.split(',');
}

/** The `NAMESPACE/NAME` key of the Service that an EndpointSlice belongs to. The name is empty if the slice has no such label. */
export function serviceKeyOf(slice: EndpointSlice): string {
  return `${namespaceOf(slice)}/${slice.metadata.labels?.[wellKnownLabels.serviceName] ?? ''}`;
}
