/**
 * Removes from Services and EndpointSlices whatever DNS cannot express, before they are cached. The API accepts some such values, and
 * a stored object can hold any.
 */
import { clusterIPsOf, formatIp, parseIp, wellKnownLabels, type EndpointSlice, type Service } from '@naru/api';
import { isEncodable } from '../message/resource-record.ts';

export interface Servable<T> {
  readonly object: T;
  /** One description for each value that was removed. */
  readonly skipped: readonly string[];
}

/** Printable ASCII without dots. */
const isLabel = (text: string): boolean => /^[!-\-/-~]{1,63}$/u.test(text);

class Checks {
  readonly skipped: string[] = [];

  check(isValid: boolean, field: string, value: unknown): boolean {
    if (!isValid) this.skipped.push(`${field} ${JSON.stringify(value)}`);
    return isValid;
  }

  /** The valid addresses, in canonical form. */
  addresses(texts: readonly string[]): string[] {
    return texts.flatMap((text) => {
      const ip = parseIp(text);
      this.check(ip !== undefined, 'address', text);
      return ip === undefined ? [] : [formatIp(ip)];
    });
  }

  ports<T extends { readonly port?: number }>(ports: readonly T[] | undefined): T[] {
    // A slice's port may have no number, which means all ports.
    return (ports ?? []).filter(
      ({ port }) => typeof port === 'number' && this.check(port >= 1 && port <= 65_535, 'port', port),
    );
  }
}

export function servableService<T extends Service>(service: T): Servable<T> {
  const checks = new Checks();
  const spec = { ...service.spec, ports: checks.ports(service.spec?.ports) };
  if (clusterIPsOf(spec).length > 0) {
    spec.clusterIPs = checks.addresses(clusterIPsOf(spec));
    spec.clusterIP = spec.clusterIPs[0] ?? 'None';
  }
  if (spec.type === 'ExternalName') {
    const labels = (spec.externalName ?? '').replace(/\.$/u, '').split('.');
    if (!checks.check(labels.every(isLabel) && isEncodable(labels), 'externalName', spec.externalName))
      delete spec.externalName;
  }
  return { object: { ...service, spec }, skipped: checks.skipped };
}

/** Slices of domain names, and slices that name no Service, are valid but have no records. */
export function servableSlice<T extends EndpointSlice>(slice: T): Servable<T> {
  const checks = new Checks();
  const isServed = slice.addressType !== 'FQDN' && isLabel(slice.metadata.labels?.[wellKnownLabels.serviceName] ?? '');
  if (!isServed) return { object: { ...slice, endpoints: [] }, skipped: [] };
  const endpoints = (slice.endpoints ?? []).flatMap((endpoint) => {
    const { hostname = '' } = endpoint;
    // Only the first address has a defined meaning.
    const addresses = checks.addresses((endpoint.addresses ?? []).slice(0, 1));
    const isNamed = hostname === '' || checks.check(isLabel(hostname), 'hostname', hostname);
    return addresses.length === 0 ? [] : [{ ...endpoint, addresses, ...(isNamed ? {} : { hostname: '' }) }];
  });
  return { object: { ...slice, endpoints, ports: checks.ports(slice.ports) }, skipped: checks.skipped };
}
