/**
 * The firewall rules of announced addresses. Such an address is local, so without them it would expose every listener and
 * NodePort of the host. They run before DNAT, and let ICMP and trailing fragments pass.
 */
import type { Protocol } from './checked-values.ts';

export interface AnnouncedPort {
  readonly protocol: Protocol;
  readonly port: number;
  /** False if kube-proxy has no socket for it. A listener of the host on all addresses would then get the connections. */
  readonly isServed: boolean;
}

/** The Service ports of each announced address. */
export type AnnouncedPorts = ReadonlyMap<string, readonly AnnouncedPort[]>;

/** nft commands that replace the table `name`. */
export function nftablesFilter(name: string, announced: AnnouncedPorts): readonly string[] {
  const table = `ip ${name}`;
  const ports = (test: (port: AnnouncedPort) => boolean): readonly string[] =>
    [...announced].flatMap(([address, all]) =>
      all.filter(test).map(({ protocol, port }) => `${address} . ${protocol.toLowerCase()} . ${port}`),
    );
  const set = (setName: string, type: string, elements: readonly string[]): readonly string[] => [
    `add set ${table} ${setName} { type ${type}; }`,
    ...(elements.length === 0 ? [] : [`add element ${table} ${setName} { ${elements.join(', ')} }`]),
  ];
  const portType = 'ipv4_addr . inet_proto . inet_service';
  const destination = 'ip daddr . meta l4proto . th dport';
  return [
    `add table ${table}`,
    `delete table ${table}`,
    `add table ${table}`,
    ...set('addresses', 'ipv4_addr', [...announced.keys()]),
    ...set(
      'ports',
      portType,
      ports(() => true),
    ),
    ...set(
      'unserved',
      portType,
      ports(({ isServed }) => !isServed),
    ),
    `add chain ${table} prerouting { type filter hook prerouting priority -150; }`,
    `add rule ${table} prerouting ip daddr != @addresses accept`,
    `add rule ${table} prerouting ${destination} @ports accept`,
    `add rule ${table} prerouting ip protocol != icmp ip frag-off & 0x1fff == 0 drop`,
    `add chain ${table} input { type filter hook input priority -10; }`,
    `add rule ${table} input ct state new ${destination} @unserved reject`,
  ];
}

/** The iptables tables that have a chain of the filter, each with the built-in chain that jumps to it. */
export const filterHooks = { mangle: 'PREROUTING', filter: 'INPUT' } as const;

/** Input for `iptables-restore --noflush` that replaces the chains `name`. */
export function iptablesFilter(name: string, announced: AnnouncedPorts): string {
  const rules = { mangle: ['-p icmp -j RETURN', '-f -j RETURN'], filter: [] as string[] };
  for (const [address, ports] of announced) {
    for (const { protocol, port, isServed } of ports) {
      const match = `-d ${address}/32 -p ${protocol.toLowerCase()} --dport ${port}`;
      rules.mangle.push(`${match} -j RETURN`);
      if (!isServed) rules.filter.push(`${match} -m conntrack --ctstate NEW -j REJECT`);
    }
    rules.mangle.push(`-d ${address}/32 -j DROP`);
  }
  const lines = Object.entries(rules).flatMap(([table, all]) => [
    `*${table}`,
    `:${name} - [0:0]`,
    ...all.map((rule) => `-A ${name} ${rule}`),
    'COMMIT',
  ]);
  return `${lines.join('\n')}\n`;
}
