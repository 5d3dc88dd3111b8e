/**
 * Computes the records of cluster names according to Kubernetes DNS-Based Service Discovery, schema version 1.1, including the
 * legacy IP-based pod names.
 */
import {
  addonNames,
  clusterIPsOf,
  formatIp,
  ipBits,
  namespaceOf,
  parseIp,
  wellKnownLabels,
  type EndpointSlice,
  type Service,
  type Stored,
} from '@naru/api';
import {
  nameKey,
  parseName,
  recordTypes,
  type Name,
  type RecordData,
  type ResourceRecord,
} from '../message/resource-record.ts';

/** Read access to the cluster objects from which records are computed, as `servable.ts` returns them. */
export interface ClusterView {
  hasNamespace(name: string): boolean;
  service(namespace: string, name: string): Service | undefined;
  /** The EndpointSlices of a Service. */
  endpointSlices(namespace: string, service: string): readonly EndpointSlice[];
  /** The Services with this ClusterIP, given in canonical form. */
  servicesAt(address: string): readonly Stored<Service>[];
  /** The EndpointSlices that contain an endpoint with this address. */
  endpointSlicesAt(address: string): readonly EndpointSlice[];
}

export interface ZoneOptions {
  /** The cluster domain, such as cluster.local. */
  readonly domain: Name;
  /** The TTL of records and of negative answers, in seconds. */
  readonly ttl: number;
  /** The addresses of fixed names outside the domain, keyed by `nameKey`. */
  readonly hosts?: ReadonlyMap<string, readonly string[]>;
}

interface Question {
  readonly name: Name;
  readonly type: number;
}

/**
 * `found`: the name exists, with or without records of the requested type. `alias`: the name is a CNAME, whose target may be
 * outside the cluster. `elsewhere`: this server is not authoritative for the name.
 */
type LookupResult =
  | {
      readonly kind: 'found';
      readonly answers: readonly ResourceRecord[];
      readonly additionals?: readonly ResourceRecord[];
    }
  | { readonly kind: 'alias'; readonly record: ResourceRecord; readonly target: Name }
  | { readonly kind: 'nxDomain' }
  | { readonly kind: 'elsewhere' };

const SCHEMA_VERSION = '1.1.0';
const SRV_WEIGHT = 100;
/** More than fit in a message, so an answer with this many is marked as truncated. */
const SRV_RECORDS_MAX = 4096;
/** The Service through which pods reach this DNS server. */
export const dnsService = { namespace: 'kube-system', name: addonNames.dns.service } as const;

const empty = { kind: 'found', answers: [] } as const satisfies LookupResult;
const nxDomain = { kind: 'nxDomain' } as const satisfies LookupResult;

/** Looks a name up in the cluster. */
export function lookUp({ name, type }: Question, view: ClusterView, zone: ZoneOptions): LookupResult {
  const labels = name.map((label) => label.toLowerCase());
  const own = within(labels, zone.domain);
  if (own !== undefined) return inZone(own, { name, type }, view, zone);
  const fixed = zone.hosts?.get(nameKey(labels));
  if (fixed !== undefined) return found({ name, type }, zone, fixed.map(addressData));
  const address = reversedAddress(labels);
  return address === undefined ? { kind: 'elsewhere' } : reverse(address, { name, type }, view, zone);
}

/** Whether the answer for this name depends on the cluster's objects. */
export function dependsOnCluster(name: Name, zone: ZoneOptions): boolean {
  const labels = name.map((label) => label.toLowerCase());
  return within(labels, zone.domain) !== undefined || reversedAddress(labels) !== undefined;
}

/** Strips `domain` from the end of a name; undefined if the name is not in that domain. */
function within(labels: Name, domain: Name): Name | undefined {
  const at = labels.length - domain.length;
  return at >= 0 && nameKey(labels.slice(at)) === nameKey(domain) ? labels.slice(0, at) : undefined;
}

function inZone(own: Name, question: Question, view: ClusterView, zone: ZoneOptions): LookupResult {
  const kind = own.at(-1);
  const rest = own.slice(0, -1);
  switch (kind) {
    case undefined:
      return found(question, zone, [soaData(zone), { type: 'NS', target: nameServer(zone) }]);
    case 'dns-version':
      return rest.length > 0 ? nxDomain : found(question, zone, [{ type: 'TXT', text: SCHEMA_VERSION }]);
    case 'dns': {
      if (rest.length === 0) return empty;
      const server = view.service(dnsService.namespace, dnsService.name);
      return nameKey(rest) === 'ns' && server !== undefined
        ? found(question, zone, clusterIPsOf(server.spec).map(addressData))
        : nxDomain;
    }
    case 'svc':
      return ofService(rest, question, view, zone);
    case 'pod':
      return ofPod(rest, question, view, zone);
    default:
      return nxDomain;
  }
}

/** Looks up a name under `svc`, of the form `[[hostname | _port._protocol].service.]namespace`. */
function ofService(own: Name, question: Question, view: ClusterView, zone: ZoneOptions): LookupResult {
  const [namespace, name, ...rest] = own.toReversed();
  if (namespace === undefined) return empty;
  if (name === undefined) return view.hasNamespace(namespace) ? empty : nxDomain;
  const service = view.service(namespace, name);
  if (service === undefined) return nxDomain;
  const { type, externalName = '' } = service.spec ?? {};
  if (type === 'ExternalName') {
    const target = parseName(externalName);
    if (rest.length > 0 || target.length === 0) return nxDomain;
    const record = { name: question.name, ttl: zone.ttl, data: { type: 'CNAME', target } } as const;
    return question.type === recordTypes.CNAME
      ? { kind: 'found', answers: [record] }
      : { kind: 'alias', record, target };
  }
  const [last, first, tooMany] = rest;
  if (tooMany !== undefined) return nxDomain;
  const filter: PortFilter = {
    port: first?.startsWith('_') === true ? first.slice(1) : undefined,
    protocol: last?.startsWith('_') === true ? last.slice(1) : undefined,
  };
  if (first !== undefined && (filter.port === undefined || filter.protocol === undefined)) return nxDomain;
  const base = [name, namespace, 'svc', ...zone.domain];
  const hostname = last === undefined || filter.protocol !== undefined ? undefined : last;
  const hasNoClusterIP = clusterIPsOf(service.spec).length === 0;
  const hosts =
    hasNoClusterIP || hostname !== undefined
      ? endpointHosts(view.endpointSlices(namespace, name), base, filter).filter(
          (each) => hostname === undefined || each.hostname === hostname,
        )
      : [serviceHost(service, base, filter)];
  return ofHosts(hosts, filter, question, zone);
}

interface PortFilter {
  readonly port: string | undefined;
  readonly protocol: string | undefined;
}

interface Port {
  readonly name: string;
  readonly protocol: string;
  readonly port: number;
}

/** A Service or a single endpoint, with its DNS name, addresses and ports. */
interface Host {
  readonly hostname: string;
  readonly name: Name;
  readonly addresses: readonly string[];
  /** The ports that the question asks for, by slice. A slice's endpoints share one list, which can have 20,000 entries. */
  readonly portLists: readonly (readonly Port[])[];
}

function askedPorts(ports: readonly Partial<Port>[] | undefined, filter: PortFilter): readonly Port[] {
  return (ports ?? [])
    .flatMap(({ name, protocol, port }) =>
      port === undefined ? [] : { name: name ?? '', protocol: (protocol ?? 'TCP').toLowerCase(), port },
    )
    .filter(({ name, protocol }) => name === (filter.port ?? name) && protocol === (filter.protocol ?? protocol));
}

function serviceHost({ spec }: Service, name: Name, filter: PortFilter): Host {
  return { hostname: '', name, addresses: clusterIPsOf(spec), portLists: [askedPorts(spec?.ports, filter)] };
}

/** The ready endpoints, merged by name across slices of different IP families or ports. */
function endpointHosts(slices: readonly EndpointSlice[], base: Name, filter: PortFilter): readonly Host[] {
  const ready = slices.flatMap((slice) => {
    const ports = askedPorts(slice.ports, filter);
    return (slice.endpoints ?? []).flatMap(({ addresses: [address], hostname, conditions }) =>
      address === undefined || conditions?.ready === false
        ? []
        : { label: endpointName(address, hostname), address, ports },
    );
  });
  return Array.from(
    Map.groupBy(ready, ({ label }) => label),
    ([label, endpoints]) => ({
      hostname: label,
      name: [label, ...base],
      addresses: [...new Set(endpoints.map(({ address }) => address))],
      portLists: [...new Set(endpoints.map(({ ports }) => ports))],
    }),
  );
}

const uniquePorts = (ports: readonly Port[]): readonly Port[] => [
  ...new Map(ports.map((port) => [`${port.name}/${port.protocol}/${port.port}`, port])).values(),
];

/** An endpoint's DNS label: its hostname, or else its address with dashes. */
const endpointName = (address: string, hostname: string | undefined): string =>
  hostname === undefined || hostname === '' ? address.replaceAll(/[.:]/gu, '-').toLowerCase() : hostname.toLowerCase();

function ofHosts(
  hosts: readonly Host[],
  { port, protocol }: PortFilter,
  question: Question,
  zone: ZoneOptions,
): LookupResult {
  const matching =
    port === undefined && protocol === undefined
      ? hosts
      : hosts.filter(({ portLists }) => portLists.some(({ length }) => length > 0));
  if (matching.length === 0) return nxDomain;
  if (question.type !== recordTypes.SRV)
    // A `_port._protocol` name has only SRV records.
    return protocol === undefined
      ? found(question, zone, [...new Set(matching.flatMap(({ addresses }) => addresses))].map(addressData))
      : empty;
  const targets = matching
    .values()
    .flatMap((host) => uniquePorts(host.portLists.flat()).map((each) => ({ host, port: each.port })))
    .take(SRV_RECORDS_MAX)
    .toArray();
  const weight = Math.max(1, Math.floor(SRV_WEIGHT / Math.max(1, targets.length)));
  const additionals = matching.flatMap(({ name, addresses }) =>
    addresses.map((address) => ({ name, ttl: zone.ttl, data: addressData(address) })),
  );
  const answers = targets.map(({ host, port: number }) => ({
    name: question.name,
    ttl: zone.ttl,
    data: { type: 'SRV', priority: 0, weight, port: number, target: host.name } as const,
  }));
  return { kind: 'found', answers, additionals };
}

/** Looks up `[dashed-ip.]namespace` under `pod`. The name already contains the IP, so no pod with that IP needs to exist. */
function ofPod(own: Name, question: Question, view: ClusterView, zone: ZoneOptions): LookupResult {
  const [namespace, dashed, tooMany] = own.toReversed();
  if (namespace === undefined) return empty;
  if (!view.hasNamespace(namespace) || tooMany !== undefined) return nxDomain;
  if (dashed === undefined) return empty;
  const address = parseIp(dashed.replaceAll('-', '.')) ?? parseIp(dashed.replaceAll('-', ':'));
  return address === undefined ? nxDomain : found(question, zone, [addressData(formatIp(address))]);
}

/** The IP address encoded in an in-addr.arpa or ip6.arpa name; undefined for other names. */
function reversedAddress(labels: Name): string | undefined {
  const parts = (within(labels, ['in-addr', 'arpa']) ?? within(labels, ['ip6', 'arpa']) ?? []).toReversed();
  const text = labels.at(-2) === 'ip6' ? (parts.join('').match(/.{4}/gu) ?? []).join(':') : parts.join('.');
  const address = parts.length === (labels.at(-2) === 'ip6' ? ipBits[6] / 4 : 4) ? parseIp(text) : undefined;
  return address === undefined ? undefined : formatIp(address);
}

function reverse(address: string, question: Question, view: ClusterView, zone: ZoneOptions): LookupResult {
  const services = view
    .servicesAt(address)
    .map((service) => [service.metadata.name, namespaceOf(service), 'svc', ...zone.domain]);
  const endpoints = view
    .endpointSlicesAt(address)
    .flatMap((slice) =>
      (slice.endpoints ?? [])
        .filter(({ addresses, conditions }) => conditions?.ready !== false && addresses[0] === address)
        .map(({ hostname }) => [
          endpointName(address, hostname),
          slice.metadata.labels?.[wellKnownLabels.serviceName] ?? '',
          namespaceOf(slice),
          'svc',
          ...zone.domain,
        ]),
    );
  const names = new Map((services.length > 0 ? services : endpoints).map((name) => [nameKey(name), name]));
  if (names.size === 0) return { kind: 'elsewhere' };
  return found(
    question,
    zone,
    [...names.values()].map((target) => ({ type: 'PTR', target }) as const),
  );
}

/** A `found` result with the records that match the query type. */
function found({ name, type }: Question, { ttl }: ZoneOptions, data: readonly RecordData[]): LookupResult {
  const wanted = data.filter((each) => type === recordTypes.ANY || recordTypes[each.type] === type);
  return { kind: 'found', answers: wanted.map((each) => ({ name, ttl, data: each })) };
}

const addressData = (address: string): RecordData => ({ type: address.includes(':') ? 'AAAA' : 'A', address });

const nameServer = ({ domain }: ZoneOptions): Name => ['ns', 'dns', ...domain];

function soaData(zone: ZoneOptions): RecordData {
  return {
    type: 'SOA',
    primary: nameServer(zone),
    mailbox: ['hostmaster', ...zone.domain],
    serial: 1,
    refresh: 7200,
    retry: 1800,
    expire: 86_400,
    minimum: zone.ttl,
  };
}

/** The SOA record that accompanies a negative answer and sets its caching TTL. */
export function soaRecord(zone: ZoneOptions): ResourceRecord {
  return { name: zone.domain, ttl: zone.ttl, data: soaData(zone) };
}
