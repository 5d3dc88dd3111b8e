/** Finds how this host and the other machines reach each other. */
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { isIPv4 } from 'node:net';
import { UsageError } from '@naru/component';
import { nextHop } from '@naru/node';
import { primaryOf } from '../../spec/container-network.ts';
import type { JoinOptions } from '../../spec/joined-node.ts';

/** The local source address of the route to `address`. */
export async function sourceAddressFor(address: string): Promise<string> {
  const socket = createSocket('udp4');
  try {
    // Connecting a UDP socket sends no packet; it only makes the kernel select a route.
    socket.connect(9, address);
    await once(socket, 'connect');
    return socket.address().address;
  } finally {
    socket.close();
  }
}

/** Resolves the API server's URL to an IPv4 address. @throws UsageError */
export async function addressOf(server: string): Promise<string> {
  const { hostname: host } = new URL(server);
  if (isIPv4(host)) return host;
  const found = await lookup(host, 4).catch(() => undefined);
  if (found === undefined) throw new UsageError(`${server}: failed to resolve ${host} to an IPv4 address`);
  return found.address;
}

/** A warning if a router separates this host from a cluster whose pods need direct routes. */
export async function describeRouter({ network, server }: JoinOptions): Promise<string | undefined> {
  if (network.cni === 'none' && network.nodeCidr === undefined) return undefined;
  const address = primaryOf(network.nodeGateway ?? '') || (await addressOf(server));
  const hop = await nextHop(address);
  if (hop === address) return undefined;
  return `warning: ${address} is behind the router ${hop}, so pods here will not reach those there. A cluster that spans networks needs --host-node, --cni none and a network plugin such as flannel`;
}
