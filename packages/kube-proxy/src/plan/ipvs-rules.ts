/**
 * The iptables rules of the ipvs mode, which masquerade, reject and drop traffic. The rules are static and match against ipsets.
 * Set names follow upstream where it has an equivalent.
 */
import type { IpFamilyName } from '@naru/api';
import type { PortRules } from './iptables-rules.ts';
import type { RuleOptions } from './nftables-rules.ts';

/** The type of each ipset. `CLUSTER-IP` and the two `EXTERNAL-IP` sets hold all served addresses; NodePorts count as external. */
export const ipsets = {
  'CLUSTER-IP': 'hash:ip,port',
  'EXTERNAL-IP': 'hash:ip,port',
  /** External addresses of Services with externalTrafficPolicy `Local`. */
  'EXTERNAL-IP-LOCAL': 'hash:ip,port',
  /** Service addresses whose `Local` traffic policy finds no endpoint on this node. */
  'NO-LOCAL-ENDPOINT': 'hash:ip,port',
  /** Endpoints that may reach themselves through their Service (hairpin traffic). */
  'LOOP-BACK': 'hash:ip,port,ip',
  /** The Service IPs that are assigned to the dummy interface. */
  'IPVS-IPS': 'hash:ip',
} as const;

export type IpsetName = keyof typeof ipsets;

export const ipsetOf = (family: IpFamilyName, name: IpsetName): string =>
  `KUBE-${family === 'IPv4' ? '' : '6-'}${name}`;

export function ipvsRules(
  family: IpFamilyName,
  { clusterCIDR, masqueradeAll }: Pick<RuleOptions, 'clusterCIDR' | 'masqueradeAll'>,
): PortRules {
  const podCIDR = clusterCIDR[family];
  const match = (name: IpsetName, sides: string): string => `-m set --match-set ${ipsetOf(family, name)} ${sides}`;
  const to = (name: IpsetName): string => match(name, 'dst,dst');
  const isElse = (name: IpsetName): string => `-m set ! --match-set ${ipsetOf(family, name)} dst,dst`;
  const masquerade = '-j KUBE-MARK-MASQ';
  /** Matches traffic from the node, which needs masquerading because it would use the Service IP as its source address. */
  const ofNode = '-m addrtype --src-type LOCAL';
  const fromPods = podCIDR === undefined ? '' : `! -s ${podCIDR} `;
  const unserved = `${match('IPVS-IPS', 'dst')} ${isElse('CLUSTER-IP')} ${isElse('EXTERNAL-IP')} ${isElse('EXTERNAL-IP-LOCAL')}`;
  return {
    chains: new Map(),
    shared: new Map([
      [
        'nat KUBE-SERVICES',
        [
          ...(masqueradeAll
            ? [`${to('CLUSTER-IP')} ${masquerade}`]
            : [
                `${ofNode} ${to('CLUSTER-IP')} ${masquerade}`,
                ...(podCIDR === undefined ? [] : [`${fromPods}${to('CLUSTER-IP')} ${masquerade}`]),
              ]),
          `${to('EXTERNAL-IP')} ${masquerade}`,
          `${ofNode} ${to('EXTERNAL-IP-LOCAL')} ${masquerade}`,
        ],
      ],
      // Masquerade hairpin traffic: a pod that reaches itself would otherwise not accept the reply.
      ['nat KUBE-POSTROUTING', [`${match('LOOP-BACK', 'dst,dst,src')} -j MASQUERADE --random-fully`]],
      [
        'filter KUBE-SERVICES',
        [
          `${to('NO-LOCAL-ENDPOINT')} ${to('CLUSTER-IP')} -j DROP`,
          `${fromPods}-m addrtype ! --src-type LOCAL ${to('NO-LOCAL-ENDPOINT')} -j DROP`,
          // Reject unserved ports of a Service IP, which would otherwise reach the node's own listeners.
          `-p tcp ${unserved} -j REJECT --reject-with tcp-reset`,
          `-p udp ${unserved} -j REJECT`,
          `-p sctp ${unserved} -j REJECT`,
        ],
      ],
    ]),
  };
}
