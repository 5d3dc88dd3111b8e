import { networkInterfaces } from 'node:os';
import { cidrContains, parseCidr, parseIp, type Cidr } from '@naru/api';
import { invalidArgument } from '@naru/component';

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

/** The addresses that serve NodePorts: the node IPs for `primary`, otherwise all host addresses within the CIDRs. */
export function selectNodePortAddresses(wanted: NodePortAddresses, nodeIPs: readonly string[]): readonly string[] {
  if (wanted.kind === 'primary') return nodeIPs;
  const local = Object.values(networkInterfaces()).flatMap((each) => (each ?? []).map(({ address }) => address));
  return [...new Set([...nodeIPs, ...local])].filter((address) => {
    const ip = parseIp(address);
    return ip !== undefined && wanted.cidrs.some((cidr) => cidrContains(cidr, ip));
  });
}
