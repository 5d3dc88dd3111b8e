/** Finds how this host and the other machines reach each other. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { nextHop } from '@naru/node';
import { addressOf } from '../../host/host-addresses.ts';
import { primaryOf } from '../../spec/container-network.ts';
import type { JoinOptions } from '../../spec/join-options.ts';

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

/** A warning if a router separates this host from a cluster whose pods need direct routes. */
export async function describeRouter({ network, server }: JoinOptions): Promise<string | undefined> {
  if (network.cni === 'none' && network.nodeCidr === undefined) return undefined;
  const address = primaryOf(network.nodeGateway ?? '') || (await addressOf(server));
  const hop = await nextHop(address);
  if (hop === address) return undefined;
  return `warning: ${address} is behind the router ${hop}, so pods here will not reach those there. A cluster that spans networks needs --host-node, --cni none and a network plugin such as flannel`;
}
