/** Makes registries on the host's localhost reachable from container nodes, each of which has its own loopback interface. */
import { spawn } from 'node:child_process';
import { lookup } from 'node:dns';
import { once } from 'node:events';
import type { Server } from 'node:net';
import { text } from 'node:stream/consumers';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { TcpBalancer } from '../../base/tcp-balancer.ts';
import { namespaceFile } from '../../spec/container-network.ts';

/** A socket stays in the network namespace in which it was created, so this program can hand it over and exit. */
const LISTEN_AND_SEND = `const server = require('node:net').createServer();
server.listen(Number(process.argv[1]), '${LOOPBACK}', () => process.send('listening', server, () => process.exit()));`;

async function listenIn(namespace: string, port: number): Promise<Server> {
  const args = [`--net=${namespaceFile(namespace)}`, process.execPath, '--eval', LISTEN_AND_SEND, String(port)];
  const child = spawn('nsenter', args, { stdio: ['ignore', 'ignore', 'pipe', 'ipc'] });
  let server: Server | undefined;
  child.once('message', (_message, handle) => (server = handle as Server));
  const [stderr] = await Promise.all([child.stderr === null ? '' : text(child.stderr), once(child, 'close')]);
  if (server === undefined) throw new Error(`failed to listen on port ${port} in ${namespace}: ${stderr.trim()}`);
  return server;
}

/**
 * Forwards these ports of each namespace's 127.0.0.1 to the host's. If the cluster itself runs in a container or in RootlessKit,
 * NARU_HOST_LOOPBACK is the address of the user's host.
 */
export async function relayLoopback(
  namespaces: readonly string[],
  ports: readonly number[],
  env: NodeJS.ProcessEnv,
): Promise<AsyncDisposable> {
  await using relays = new AsyncDisposableStack();
  const hosts = [env['NARU_HOST_LOOPBACK'] ?? LOOPBACK];
  for (const namespace of namespaces)
    for (const port of ports)
      await relays.use(new TcpBalancer({ listen: await listenIn(namespace, port), hosts, port, lookup })).start();
  return relays.move();
}
