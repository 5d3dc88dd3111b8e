import { networkInterfaces } from 'node:os';
import { cidrContains, parseCidr, parseIp, type Cidr, type IpFamilyName } from '@naru/api';
import { invalidArgument } from '@naru/component';
import { checkedUnicastAddress, type Address } from './plan/checked-values.ts';

/** The dummy interface that holds the Service IPs in the ipvs mode. It is created down, but network managers may set it up. */
export const IPVS_INTERFACE = 'kube-ipvs0';

/** Which of the node's addresses serve NodePorts. */
export type NodePortAddresses =
  | { readonly kind: 'primary' }
  | { readonly kind: 'cidrs'; readonly cidrs: readonly Cidr[] };

/** Parses `--nodeport-addresses`, which is `primary` or a list of CIDRs. @throws UsageError */
export function parseNodePortAddresses(values: readonly string[]): NodePortAddresses {
  if (values.length === 0 || (values.length === 1 && values[0] === 'primary')) return { kind: 'primary' };
  return { kind: 'cidrs', cidrs: values.map(cidrOf) };
}

function cidrOf(text: string): Cidr {
  const cidr = parseCidr(text);
  if (cidr === undefined) throw invalidArgument('nodeport-addresses', text, 'must be a CIDR or "primary"');
  return cidr;
}

/** As upstream, the iptables and ipvs modes serve NodePorts on all addresses by default. */
export function defaultNodePortAddresses(mode: string): NodePortAddresses {
  return parseNodePortAddresses(mode === 'iptables' || mode === 'ipvs' ? ['0.0.0.0/0', '::/0'] : ['primary']);
}

/** The IP families of which every address serves NodePorts. */
export function wildcardFamiliesOf(wanted: NodePortAddresses): readonly IpFamilyName[] {
  const cidrs = wanted.kind === 'primary' ? [] : wanted.cidrs;
  return cidrs.filter(({ prefixLength }) => prefixLength === 0).map(({ family }) => `IPv${family}` as const);
}

/** The host's own addresses, without Service IPs and IPv6 link-local addresses. */
export function interfaceAddresses(): readonly Address[] {
  return Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    name === IPVS_INTERFACE ? [] : addresses.flatMap(({ address }) => checkedUnicastAddress(address) ?? []),
  );
}

/** The addresses that serve NodePorts: the valid node IPs for `primary`, otherwise all host addresses within the CIDRs. */
export function selectNodePortAddresses(
  wanted: NodePortAddresses,
  nodeIPs: readonly string[],
  hostAddresses = interfaceAddresses,
): readonly Address[] {
  const primary = [...new Set(nodeIPs.flatMap((each) => checkedUnicastAddress(each) ?? []))];
  if (wanted.kind === 'primary') return primary;
  return [...new Set([...primary, ...hostAddresses()])].filter((address) => {
    const ip = parseIp(address);
    return ip !== undefined && wanted.cidrs.some((cidr) => cidrContains(cidr, ip));
  });
}
