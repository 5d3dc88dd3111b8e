/** The cluster IPs and the EndpointSlices of a Service. */
import type { EndpointSlice } from './object.ts';
import { namespaceOf } from './object-meta.ts';
import { wellKnownLabels } from './well-known-names.ts';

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

/** The `NAMESPACE/NAME` key of the Service that an EndpointSlice belongs to. The name is empty if the slice has no such label. */
export function serviceKeyOf(slice: EndpointSlice): string {
  return `${namespaceOf(slice)}/${slice.metadata.labels?.[wellKnownLabels.serviceName] ?? ''}`;
}
