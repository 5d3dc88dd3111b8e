/**
 * Relays DNS queries to this host's resolvers, which may have loopback addresses that nodes and pods cannot reach. It is needed only
 * without cluster-dns, which otherwise does that.
 */
import { createSocket, type Socket } from 'node:dgram';
import { lookup, Resolver } from 'node:dns';
import { once } from 'node:events';
import { isIPv6 } from 'node:net';
import { timeoutSignal, type HostPort } from '@naru/component';
import { TcpBalancer } from '../../base/tcp-balancer.ts';
import { DNS_PORT } from '../../spec/ports.ts';

const TIMEOUT_MS = 2000;
const REREAD_MS = 5000;

interface Upstream {
  readonly hosts?: () => readonly string[];
  readonly port?: number;
  /** Each pending query has a socket. Further ones are dropped, and their clients retry. */
  readonly pendingMax?: number;
}

const socketFor = (host: string): Socket => createSocket(isIPv6(host) ? 'udp6' : 'udp4').on('error', () => undefined);

/** Undefined if the resolver does not answer. */
async function exchange(query: Buffer, { host, port }: HostPort): Promise<Buffer | undefined> {
  await using socket = socketFor(host).unref();
  using signal = timeoutSignal(TIMEOUT_MS);
  socket.once('connect', () => socket.send(query)).connect(port, host);
  const [answer] = (await once(socket, 'message', { signal }).catch(() => [])) as [Buffer?];
  return answer;
}

/** The servers in resolv.conf, which changes with the host's network. Each new Resolver reads it. */
function hostResolvers(): () => readonly string[] {
  let known = { servers: [] as readonly string[], until: -Infinity };
  return () => {
    if (performance.now() > known.until)
      known = { servers: new Resolver().getServers(), until: performance.now() + REREAD_MS };
    return known.servers;
  };
}

export async function relayDns(
  listen: HostPort,
  { hosts = hostResolvers(), port = DNS_PORT, pendingMax = 256 }: Upstream = {},
): Promise<AsyncDisposable> {
  await using cleanup = new AsyncDisposableStack();
  await cleanup
    .use(
      new TcpBalancer({
        listen,
        get hosts() {
          return hosts();
        },
        port,
        lookup,
      }),
    )
    .start();
  const server = cleanup.use(socketFor(listen.host));
  await once(server.bind(listen.port, listen.host), 'listening');
  const running = cleanup.move();
  /** The resolver that answered last comes first. */
  let last: string | undefined;
  const resolve = async (query: Buffer): Promise<Buffer | undefined> => {
    for (const host of hosts().toSorted((a, b) => Number(b === last) - Number(a === last))) {
      const answer = await exchange(query, { host, port });
      if (answer === undefined) continue;
      last = host;
      return answer;
    }
    return undefined;
  };
  let pending = 0;
  server.on('message', (query, client) => {
    if (pending === pendingMax) return;
    pending++;
    resolve(query)
      .then((answer) => answer && server.send(answer, client.port, client.address))
      .finally(() => pending--)
      // The relay has stopped, or the client's port is invalid.
      .catch(() => undefined);
  });
  return running;
}
