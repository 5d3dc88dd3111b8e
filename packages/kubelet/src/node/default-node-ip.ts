import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';
import { familyOf, findOfFamily, type IpFamilyName } from '@naru/api';
import { readOrEmpty } from '@naru/node';

export interface HostNetwork {
  /** The addresses that the node's name resolves to. */
  readonly resolved: readonly string[];
  /** The addresses of each interface. */
  readonly interfaces: Readonly<Record<string, readonly string[]>>;
  /** The contents of /proc/net/route and /proc/net/ipv6_route. */
  readonly routes: Readonly<Record<IpFamilyName, string>>;
}

const LOOPBACK_OR_LINK_LOCAL = /^(?:127\.|169\.254\.|::1$|fe[89ab][\da-f]:)/u;

/** The default routes, the lowest metric first. */
function defaultRoutes(routes: HostNetwork['routes']): readonly { family: IpFamilyName; name: string }[] {
  const rows = (family: IpFamilyName): string[][] => routes[family].split('\n').map((line) => line.split(/\s+/u));
  return [
    ...rows('IPv4')
      .filter((row) => row[1] === '00000000' && row[7] === '00000000')
      .map((row) => ({ family: 'IPv4' as const, name: row[0] ?? '', metric: Number(row[6]) })),
    ...rows('IPv6')
      .filter((row) => row[1] === '00')
      .map((row) => ({ family: 'IPv6' as const, name: row[9] ?? '', metric: Number(`0x${row[5]}`) })),
  ].toSorted((a, b) => a.metric - b.metric);
}

/**
 * Chooses the node's IP as upstream does if `--node-ip` is unspecified: an address of the host that the node's name resolves to, or
 * else the first address of the default route's interface. Loopback and link-local addresses do not count.
 */
export function chooseNodeIP(
  { resolved, interfaces, routes }: HostNetwork,
  preferred: IpFamilyName,
): string | undefined {
  const choose = (addresses: readonly string[]): string | undefined => {
    const usable = addresses.filter((each) => !LOOPBACK_OR_LINK_LOCAL.test(each));
    return findOfFamily(usable, preferred) ?? usable[0];
  };
  const own = Object.values(interfaces).flat();
  const routed = defaultRoutes(routes).flatMap(({ family, name }) =>
    (interfaces[name] ?? []).filter((each) => familyOf(each) === family),
  );
  return choose(resolved.filter((each) => own.includes(each))) ?? choose(routed);
}

export async function defaultNodeIP(nodeName: string, preferred: IpFamilyName): Promise<string | undefined> {
  const resolved = await lookup(nodeName, { all: true }).catch(() => []);
  const interfaces = Object.entries(networkInterfaces()).map(
    ([name, all = []]) => [name, all.map(({ address }) => address)] as const,
  );
  const host = {
    resolved: resolved.map(({ address }) => address),
    interfaces: Object.fromEntries(interfaces),
    routes: { IPv4: readOrEmpty('/proc/net/route'), IPv6: readOrEmpty('/proc/net/ipv6_route') },
  };
  return chooseNodeIP(host, preferred);
}
