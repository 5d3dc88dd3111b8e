/** Parses the addresses and ports of a Service into checked values. Invalid ones are reported and left out. */
import { clusterIPsOf, familyOf, findOfFamily, sourceRangesOf, type Service } from '@naru/api';
import {
  checkedPort,
  checkedProtocol,
  checkedRange,
  checkedUnicastAddress,
  type Address,
  type AddressRange,
  type Port,
  type Protocol,
} from './checked-values.ts';

/** Upstream's default and maximum for sessionAffinity ClientIP. */
const AFFINITY_SECONDS = { default: 10_800, max: 86_400 } as const;
const VALUE_LENGTH_MAX = 80;

export type Report = (problem: string) => void;

export const expected = {
  address: 'must be a unicast IP address',
  port: 'must be between 1 and 65535',
} as const;

/** Reports an invalid value, and returns undefined in its place. */
export function invalid(report: Report, field: string, value: unknown, rule: string): undefined {
  report(`${field} ${(JSON.stringify(value) ?? 'unset').slice(0, VALUE_LENGTH_MAX)} ${rule}`);
  return undefined;
}

export interface CheckedPort {
  readonly name: string;
  readonly protocol: Protocol;
  readonly port: Port;
  readonly nodePort: Port | 0;
}

export interface CheckedService {
  /** At most one per IP family. Empty if the Service is not proxied. */
  readonly clusterIPs: readonly Address[];
  readonly ports: readonly CheckedPort[];
  readonly externalIPs: readonly Address[];
  readonly loadBalancerIPs: readonly Address[];
  readonly sourceRanges: readonly AddressRange[];
  readonly hasInvalidSourceRange: boolean;
  readonly healthCheckNodePort: Port | 0;
  readonly affinitySeconds: number | undefined;
}

export function checkService(service: Service, report: Report = () => undefined): CheckedService {
  const { spec = {}, status } = service;
  const addresses = (field: string, texts: readonly string[]): readonly Address[] => [
    ...new Set(
      texts.flatMap((text) => checkedUnicastAddress(text) ?? invalid(report, field, text, expected.address) ?? []),
    ),
  ];
  const allClusterIPs = addresses('spec.clusterIPs', spec.type === 'ExternalName' ? [] : clusterIPsOf(spec));
  const clusterIPs = allClusterIPs.filter((each) => each === findOfFamily(allClusterIPs, familyOf(each)));
  const isBalanced = spec.type === 'LoadBalancer';
  // A load balancer with ipMode Proxy sends traffic to the node's address, so its own IP needs no rules.
  const balancerIPs = (isBalanced ? (status?.loadBalancer?.ingress ?? []) : []).flatMap(({ ip = '', ipMode }) =>
    ip === '' || ipMode === 'Proxy' ? [] : [ip],
  );
  const loadBalancerIPs = addresses('status.loadBalancer.ingress.ip', balancerIPs).filter(
    (each) => !clusterIPs.includes(each),
  );
  const taken = new Set([...clusterIPs, ...loadBalancerIPs]);
  const ranges = (isBalanced ? sourceRangesOf(service) : []).map(
    (text) => checkedRange(text) ?? invalid(report, 'load balancer source range', text, 'must be a CIDR'),
  );
  const hasHealthCheck = isBalanced && spec.externalTrafficPolicy === 'Local';
  return {
    clusterIPs,
    ports: clusterIPs.length === 0 ? [] : checkPorts(spec, report),
    externalIPs: addresses('spec.externalIPs', spec.externalIPs ?? []).filter((each) => !taken.has(each)),
    loadBalancerIPs,
    sourceRanges: ranges.filter((each) => each !== undefined),
    hasInvalidSourceRange: ranges.includes(undefined),
    healthCheckNodePort: hasHealthCheck
      ? optionalPort('spec.healthCheckNodePort', spec.healthCheckNodePort, report)
      : 0,
    affinitySeconds: checkAffinity(spec, report),
  };
}

type Spec = NonNullable<Service['spec']>;

function optionalPort(field: string, number: number | undefined, report: Report): Port | 0 {
  if (number === undefined || number === 0) return 0;
  return checkedPort(number) ?? invalid(report, field, number, expected.port) ?? 0;
}

function checkPorts(spec: Spec, report: Report): readonly CheckedPort[] {
  const seen = new Set<string>();
  return (spec.ports ?? []).flatMap((each, i) => {
    const field = `spec.ports[${i}]`;
    const port = checkedPort(each.port) ?? invalid(report, `${field}.port`, each.port, expected.port);
    const protocol =
      checkedProtocol(each.protocol) ?? invalid(report, `${field}.protocol`, each.protocol, 'must be TCP, UDP or SCTP');
    if (port === undefined || protocol === undefined) return [];
    const name = each.name ?? '';
    const keys = [`${protocol} port ${port}`, `${protocol} name ${name}`];
    if (keys.some((key) => seen.has(key)))
      return invalid(report, field, port, 'repeats the name or number of another port') ?? [];
    for (const key of keys) seen.add(key);
    const nodePort = spec.type === 'ClusterIP' ? 0 : optionalPort(`${field}.nodePort`, each.nodePort, report);
    return [{ name, protocol, port, nodePort }];
  });
}

function checkAffinity({ sessionAffinity, sessionAffinityConfig }: Spec, report: Report): number | undefined {
  if (sessionAffinity !== 'ClientIP') return undefined;
  const seconds = sessionAffinityConfig?.clientIP?.timeoutSeconds ?? AFFINITY_SECONDS.default;
  if (Number.isInteger(seconds) && seconds >= 1 && seconds <= AFFINITY_SECONDS.max) return seconds;
  invalid(report, 'session affinity timeout', seconds, `must be between 1 and ${AFFINITY_SECONDS.max}`);
  return AFFINITY_SECONDS.default;
}
