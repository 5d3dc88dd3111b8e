/**
 * NodePorts are bound with SO_REUSEPORT, so that a new kube-proxy can take them over without a gap. That would also let two clusters
 * share a port unnoticed, so a port is checked before it is bound.
 */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { listeningSockets, socketInodesOf } from '@naru/node';
import type { ListenerPlan } from '../plan/listener-plan.ts';

type Port = Pick<ListenerPlan, 'protocol'> & { readonly address: string; readonly port: number };

/** While other sockets open and close, up to one read of the kernel's table in a hundred skips an entry. */
const TABLE_READS = 3;

/** Rejects with the error of an exclusive bind, such as EADDRINUSE. */
export async function requireFree({ protocol, address, port }: Port): Promise<void> {
  const socket =
    protocol === 'TCP'
      ? createServer((client) => client.resetAndDestroy()).listen({ host: address, port, exclusive: true })
      : createSocket(address.includes(':') ? 'udp6' : 'udp4').bind({ address, port, exclusive: true });
  await once(socket, 'listening').finally(() => socket.close());
}

/** The ports on which a process listens now. */
export async function portsOf(pid: number): Promise<(port: Port) => boolean> {
  const own = await socketInodesOf(pid);
  const keys = new Set<string>();
  for (const protocol of ['tcp', 'udp'] as const)
    for (let i = 0; i < TABLE_READS; i++)
      for (const { address, port, inode } of await listeningSockets(pid, protocol))
        if (own.has(inode)) keys.add(`${protocol}/${address}/${port}`);
  return ({ protocol, address, port }) => keys.has(`${protocol.toLowerCase()}/${address}/${port}`);
}
