/** Resolves a backend to the checked endpoints of its Service. */
import {
  cidrContains,
  formatIp,
  isDns1123Subdomain,
  parseCidr,
  parseIp,
  type Cidr,
  type EndpointSlice,
  type IpAddress,
  type Service,
} from '@naru/api';
import type { Backend, BackendProtocol } from '../model/route.ts';
import { quote } from '../model/warning.ts';

/** Maximum number of names that are resolved for one Service port. */
const EXTERNAL_TARGETS_MAX = 32;

export interface ExternalTarget {
  readonly name: string;
  readonly port: number;
}

export interface Endpoints {
  readonly protocol: BackendProtocol;
  /** The endpoints, as IP:PORT. */
  readonly addresses: readonly string[];
  /** Whether the Service has ClientIP session affinity. */
  readonly isSticky: boolean;
  /** The names that remain to be resolved: that of an ExternalName Service, or those in FQDN EndpointSlices. Never empty. */
  readonly external?: readonly ExternalTarget[];
  /** Why an endpoint was skipped; the first reason if there are several. */
  readonly problem?: string;
}

const protocols: ReadonlyMap<string | undefined, BackendProtocol> = new Map([
  ['https', 'https'],
  ['kubernetes.io/wss', 'https'],
  ['kubernetes.io/h2c', 'h2c'],
  ['grpc', 'h2c'],
]);

const cidrsOf = (texts: readonly string[]): readonly Cidr[] => texts.flatMap((each) => parseCidr(each) ?? []);
/** Unspecified, link-local and multicast addresses. No pod has one, and cloud metadata services are among them. */
const specialRanges = cidrsOf(['0.0.0.0/8', '169.254.0.0/16', '224.0.0.0/4', '::/128', 'fe80::/10', 'ff00::/8']);
/** The pods of the process runtime have loopback addresses, so these are refused only for external names. */
const loopbackRanges = cidrsOf(['127.0.0.0/8', '::1/128']);

/** Parses an address; an IPv4-mapped one becomes the IPv4 address that it connects to. */
export function parseAddress(text: string): IpAddress | undefined {
  const ip = parseIp(text);
  return ip?.family === 6 && ip.number >> 32n === 0xffffn ? { family: 4, number: ip.number & 0xffff_ffffn } : ip;
}

const isIn = (ranges: readonly Cidr[], ip: IpAddress): boolean => ranges.some((each) => cidrContains(each, ip));
const isPort = (port: unknown): port is number => Number.isInteger(port) && Number(port) > 0 && Number(port) <= 65_535;

export const formatEndpoint = (ip: IpAddress, port: number): string =>
  ip.family === 6 ? `[${formatIp(ip)}]:${port}` : `${formatIp(ip)}:${port}`;

/** Whether an external name may lead to this address. It must not expose this machine's local services, unless `allowed` says so. */
export function isAllowedTarget(ip: IpAddress, allowed: readonly Cidr[]): boolean {
  return isIn(allowed, ip) || !(isIn(specialRanges, ip) || isIn(loopbackRanges, ip));
}

/** The endpoints of a Service's TCP port; undefined if the Service or the port does not exist. */
export function endpointsOf(
  service: Service | undefined,
  slices: readonly EndpointSlice[],
  port: number | string,
): Endpoints | undefined {
  const { spec } = service ?? {};
  const servicePort = spec?.ports?.find(
    (each) => (typeof port === 'number' ? each.port : each.name) === port && (each.protocol ?? 'TCP') === 'TCP',
  );
  const common = {
    protocol: protocols.get(servicePort?.appProtocol) ?? 'http',
    isSticky: spec?.sessionAffinity === 'ClientIP',
  };
  if (spec?.type === 'ExternalName') {
    // An ExternalName Service need not list its ports.
    const target = [servicePort?.targetPort, servicePort?.port, port].find(isPort);
    if (target === undefined) return undefined;
    const name = parseName(spec.externalName ?? '');
    return name === undefined
      ? { ...common, addresses: [], problem: `the external name ${quote(spec.externalName ?? '')} is not a DNS name` }
      : { ...common, addresses: [], external: [{ name, port: target }] };
  }
  return servicePort && { ...common, ...addressesOf(slices, servicePort.name ?? '') };
}

/** The Service that a name stands for. The proxy does not run in a pod, so its resolver does not know these names. */
export function backendNamed({ name, port }: ExternalTarget): Backend | undefined {
  const [, service, namespace] = /^([^.]+)\.([^.]+)\.svc(?:\.cluster\.local)?$/u.exec(name) ?? [];
  return service === undefined || namespace === undefined ? undefined : { namespace, service, port };
}

function parseName(text: string): string | undefined {
  const name = text.replace(/\.$/u, '');
  return isDns1123Subdomain(name).length === 0 ? name : undefined;
}

/** An endpoint as IP:PORT, or as a name to resolve; undefined if its address is invalid. */
function parseEndpoint(
  { addressType }: EndpointSlice,
  text: string,
  port: number,
): string | ExternalTarget | undefined {
  if (addressType === 'FQDN') {
    const name = parseName(text);
    return name === undefined ? undefined : { name, port };
  }
  const ip = parseAddress(text);
  return ip === undefined || isIn(specialRanges, ip) ? undefined : formatEndpoint(ip, port);
}

function addressesOf(
  slices: readonly EndpointSlice[],
  portName: string,
): Pick<Endpoints, 'addresses' | 'external' | 'problem'> {
  const ready: (string | ExternalTarget)[] = [];
  const serving: typeof ready = [];
  let problem: string | undefined;
  for (const slice of slices) {
    const skip = (what: string): void => void (problem ??= `EndpointSlice ${slice.metadata.name} has ${what}`);
    const port = slice.ports?.find(({ name }) => (name ?? '') === portName)?.port ?? undefined;
    if (port === undefined) continue;
    if (!isPort(port)) {
      skip(`the invalid port ${String(port)}`);
      continue;
    }
    for (const { addresses, conditions } of slice.endpoints ?? []) {
      const text = addresses?.[0] ?? '';
      const endpoint = parseEndpoint(slice, text, port);
      if (endpoint === undefined) skip(`the invalid address ${quote(text)}`);
      else if (conditions?.ready !== false) ready.push(endpoint);
      else if (conditions.serving === true) serving.push(endpoint);
    }
  }
  // Without ready endpoints, fall back to terminating ones that are still serving, as kube-proxy does.
  const chosen = ready.length > 0 ? ready : serving;
  const external = chosen.filter((each) => typeof each !== 'string');
  if (external.length > EXTERNAL_TARGETS_MAX)
    problem ??= `only the first ${EXTERNAL_TARGETS_MAX} FQDN endpoints are used`;
  return {
    addresses: [...new Set(chosen.filter((each) => typeof each === 'string'))].sort(),
    ...(external.length === 0 ? {} : { external: external.slice(0, EXTERNAL_TARGETS_MAX) }),
    ...(problem === undefined ? {} : { problem }),
  };
}
