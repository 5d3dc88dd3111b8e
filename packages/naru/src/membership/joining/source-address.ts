/** Finds the address at which other machines reach this host. */
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { isIPv4 } from 'node:net';
import { UsageError } from '@naru/component';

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
