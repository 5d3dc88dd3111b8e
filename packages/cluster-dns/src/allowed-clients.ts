import { cidrContains, formatIp, nodes, parseIp, type Cidr, type Node } from '@naru/api';
import type { InformerFactory } from '@naru/client';

/** Bounds the cache of allowed addresses. */
const KNOWN_MAX = 65_536;

const addressesOf = ({ status }: Node): readonly string[] =>
  (status?.addresses ?? []).flatMap(({ address }) => {
    const ip = parseIp(address);
    return ip === undefined ? [] : [formatIp(ip)];
  });

/**
 * Returns a test for the address of a client: whether it is in one of `cidrs`, or a Node's. A pod's query for a server on another
 * machine is masqueraded, so it comes from the pod's node.
 */
export function allowedClients(cidrs: readonly Cidr[], informers: InformerFactory): (address: string) => boolean {
  const informer = informers.informer(nodes, { indexers: { address: addressesOf } });
  const known = new Set<string>();
  return (client) => {
    // A socket on `::` reports IPv4 clients as mapped addresses.
    const address = client.startsWith('::ffff:') ? client.slice('::ffff:'.length) : client;
    if (known.has(address) || informer.byIndex('address', address).length > 0) return true;
    const ip = parseIp(address);
    if (ip === undefined || !cidrs.some((cidr) => cidrContains(cidr, ip))) return false;
    if (known.size >= KNOWN_MAX) known.clear();
    known.add(address);
    return true;
  };
}
