import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { silentLogger, type Connect } from '@naru/component';
import type { EtcdClientOptions } from '@naru/etcd-client';
import { InProcessNetwork } from '@naru/testkit';
import { Server, type ServerOptions } from '../../src/store-server.ts';
import type { CommandResult, KvStateMachine } from '../../src/state-machine/state-machine.ts';
import { FaultyConsensus } from './faulty-consensus.ts';

/** A server in this process, over a cluster of one. */
export interface TestServer extends AsyncDisposable {
  readonly url: string;
  readonly consensus: FaultyConsensus<CommandResult>;
  readonly machine: KvStateMachine;
  /** Sends a GET, or a POST if there is a body. */
  readonly fetch: (path: string, body?: string) => Promise<Response>;
}

export interface InProcessServer extends TestServer {
  readonly connect: Connect;
  readonly access: EtcdClientOptions;
}

/** Starts a server on a loopback port. */
export async function startTestServer(
  options: Partial<ServerOptions> = {},
): Promise<TestServer & Pick<Server, 'accept'>> {
  let consensus: FaultyConsensus<CommandResult> | undefined;
  let machine: KvStateMachine | undefined;
  const server = await Server.start({
    listenClient: [{ host: '127.0.0.1', port: 0, tls: false }],
    listenMetrics: [],
    electionTimeoutMs: 1000,
    quotaBackendBytes: 2 ** 31,
    requestBytesMax: 1.5 * 1024 * 1024,
    txnOpsMax: 128,
    logger: silentLogger(),
    startConsensus: async (stateMachine) => {
      machine = stateMachine;
      consensus = new FaultyConsensus(stateMachine);
      return consensus;
    },
    ...options,
  });
  if (consensus === undefined || machine === undefined) throw new Error('not started');
  const url = `http://127.0.0.1:${server.clientAddresses[0]?.port ?? 0}`;
  return {
    url,
    consensus,
    machine,
    fetch: async (path, body) => await fetch(url + path, body === undefined ? {} : { method: 'POST', body }),
    accept: (stream) => server.accept(stream),
    [Symbol.asyncDispose]: async () => await server[Symbol.asyncDispose](),
  };
}

/** Starts a server without a port. `settle()` and a VirtualClock wait for its connections. */
export async function startInProcessServer(options: Partial<ServerOptions>): Promise<InProcessServer> {
  const server = await startTestServer({ ...options, listenClient: [], acceptsStreams: true });
  const network = new InProcessNetwork();
  const connect = network.connectTo(server);
  return {
    ...server,
    connect,
    access: { endpoints: [server.url], connect },
    fetch: async (path, body) => {
      const sent = request({ path, method: body === undefined ? 'GET' : 'POST', createConnection: connect }).end(body);
      const [response] = (await once(sent, 'response')) as [IncomingMessage];
      return new Response(Readable.toWeb(response) as ReadableStream, { status: response.statusCode ?? 0 });
    },
    [Symbol.asyncDispose]: async () => {
      network[Symbol.dispose]();
      await server[Symbol.asyncDispose]();
    },
  };
}
