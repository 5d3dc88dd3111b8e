import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { systemClock, type Clock, type Connect } from '@naru/component';
import { InProcessNetwork } from '@naru/embedded/in-process-network';
import { StoreCluster } from './store-cluster.ts';
import { testEnvironment } from './test-environment.ts';

export type StoreKind = 'in-memory' | 'kv-raft' | 'etcd';

/** A single-member store that starts empty. Disposal stops it and deletes its data. */
export interface Store extends AsyncDisposable {
  readonly clientUrl: string;
  /** Opens an in-process connection. Only the in-memory store has it. */
  readonly connect?: Connect;
}

interface NamedStore extends Store {
  /** The member's name. */
  readonly name: string;
}

/** Starts the in-memory store in this process. `clock` drives its leases. */
export async function startInMemoryStore(clock: Clock = systemClock): Promise<NamedStore> {
  const { startInMemory } = await import('@naru/kv-raft');
  const server = await startInMemory(testEnvironment({ clock }));
  const network = new InProcessNetwork();
  const sockets = new Set<Socket>();
  const listener = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    sockets.add(socket.once('close', () => sockets.delete(socket)));
    server.accept(socket);
  });
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  return {
    name: 'default',
    clientUrl: `http://127.0.0.1:${(listener.address() as AddressInfo).port}`,
    connect: network.connectTo(server),
    [Symbol.asyncDispose]: async () => {
      network[Symbol.dispose]();
      listener.close();
      for (const socket of sockets) socket.destroy();
      await server[Symbol.asyncDispose]();
    },
  };
}

async function startProcess(kind: 'kv-raft' | 'etcd'): Promise<NamedStore> {
  const cluster = await StoreCluster.start({ kind, size: 1 });
  const { name, clientUrl } = cluster.member('a');
  return { name, clientUrl, [Symbol.asyncDispose]: async () => await cluster[Symbol.asyncDispose]() };
}

/**
 * Starts a store and waits until it serves reads. The default is `in-memory`, or `etcd` with NARU_TEST_STORE=etcd.
 * - `in-memory` runs in this process. It serves only the JSON gateway, so a gRPC client needs another kind.
 * - `kv-raft` and `etcd` (from the PATH) are processes with a data directory.
 */
export async function startStore(
  kind: StoreKind = process.env['NARU_TEST_STORE'] === 'etcd' ? 'etcd' : 'in-memory',
): Promise<NamedStore> {
  return kind === 'in-memory' ? await startInMemoryStore() : await startProcess(kind);
}
