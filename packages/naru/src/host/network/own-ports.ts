/** Admits traffic to the cluster's own ports on this host, behind a firewall that drops incoming connections, such as ufw. */
import { cidrSize, familyOf, formatCidr, parsePoolRange, type Cidr, type IpFamilyName, type IpRange } from '@naru/api';
import { readOrEmpty } from '@naru/node';
import { portOffsets } from '../../spec/ports.ts';
import { rulesIn, type Rule } from './firewall.ts';

/** The ports of a control plane that pods use. The host's other ports stay subject to its firewall. */
export function controlPlanePorts(portBase: number): readonly string[] {
  const { apiserver, clusterDns, ingressHttp, ingressHttps, monitoring } = portOffsets;
  const tcp = [apiserver, clusterDns, ingressHttp, ingressHttps, monitoring].map((each) => `${portBase + each}/tcp`);
  return [...tcp, `${portBase + clusterDns}/udp`];
}

/** @param ports as `6443/tcp` */
export function inputRules(family: IpFamilyName, device: string, ports: readonly string[]): readonly Rule[] {
  const texts = ports
    .map((each) => each.split('/'))
    .map(([port, protocol]) => `INPUT -i ${device} -p ${protocol} --dport ${port} -j ACCEPT`);
  return rulesIn(family, texts);
}

/** The fewest CIDRs that make up an IPv4 range. */
function cidrsOf({ first, last }: IpRange): readonly Cidr[] {
  for (let prefixLength = 0; prefixLength <= 32; prefixLength++) {
    const cidr = { family: 4, number: first, prefixLength } as const;
    const next = first + cidrSize(cidr);
    if (first % cidrSize(cidr) === 0n && next <= last + 1n) return [cidr, ...cidrsOf({ family: 4, first: next, last })];
  }
  return [];
}

/**
 * Admits what kube-proxy forwards from an address of the pool to the host itself, as to a Gateway's socket, whose port is random.
 * Other NAT rules of the host stay subject to its firewall.
 */
export function poolRules(pool = ''): readonly Rule[] {
  const cidrs = pool
    .split(',')
    .flatMap((each) => parsePoolRange(each) ?? [])
    .flatMap(cidrsOf);
  return rulesIn(
    'IPv4',
    cidrs.map((each) => `INPUT -m conntrack --ctstate DNAT --ctorigdst ${formatCidr(each)} -j ACCEPT`),
  );
}

/**
 * Admits what kube-proxy forwards from the node's own addresses to a Gateway's socket, which has an ephemeral port. The host's own
 * redirects to other ports stay subject to its firewall.
 */
export function gatewayRules(nodeIps: readonly string[]): readonly Rule[] {
  const ports = readOrEmpty('/proc/sys/net/ipv4/ip_local_port_range').trim().replace(/\s+/u, ':');
  return nodeIps.flatMap((each) =>
    rulesIn(familyOf(each), [
      `INPUT -p tcp --dport ${ports} -m conntrack --ctstate DNAT --ctorigdst ${each} -j ACCEPT`,
    ]),
  );
}
