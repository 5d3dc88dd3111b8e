// A process in a network namespace that runs a test's commands: it serves, sends requests, and on a node runs a kube-proxy.
import { createSocket } from 'node:dgram';
import { connect, createServer, type Socket } from 'node:net';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { NodeRequest } from './proxied-node.ts';

export type Request =
  | { readonly do: 'serve'; readonly name: string; readonly port: number }
  | {
      readonly do: 'ask';
      readonly protocol: 'tcp' | 'udp';
      readonly address: string;
      readonly port: number;
      /** A fixed UDP source port, to continue a flow. Default: a free port. */
      readonly from?: number;
    }
  /** Opens a persistent TCP connection, which later requests use. */
  | { readonly do: 'connect'; readonly address: string; readonly port: number }
  | { readonly do: 'go on' }
  | NodeRequest
  | { readonly do: 'run'; readonly program: string; readonly args: readonly string[] };

const TIMEOUT_MS = 700 * Number(process.env['SLOWNESS'] ?? 1);
/** For the persistent connection, on which no test expects silence. */
const EXPECTED_ANSWER_TIMEOUT_MS = 60_000;
let connection: Socket | undefined;

async function serve(name: string, port: number): Promise<string> {
  for (const host of ['0.0.0.0', '::']) {
    const tcp = createServer((socket) => {
      socket.on('error', () => undefined);
      socket.on('data', () => socket.write(name));
      socket.write(`${name} ${socket.remoteAddress}`);
    });
    await new Promise<void>((resolve) => tcp.listen({ port, host, ipv6Only: true }, resolve));
  }
  const udp = createSocket('udp4', (_message, from) => udp.send(`${name} ${from.address}`, from.port, from.address));
  await new Promise<void>((resolve) => udp.bind(port, resolve));
  return 'serving';
}

/** The next data or error on a connection, or `silence`. */
async function nextOf(socket: Socket, timeoutMs: number): Promise<string> {
  return await new Promise((resolve) => {
    socket.setTimeout(timeoutMs, () => resolve('silence'));
    socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    socket.once('data', (data) => resolve(data.toString()));
    socket.once('end', () => resolve('end'));
  });
}

async function askByTcp(address: string, port: number): Promise<string> {
  const socket = connect({ host: address, port });
  const answer = await nextOf(socket, TIMEOUT_MS);
  socket.destroy();
  return answer;
}

async function askByUdp(address: string, port: number, from: number | undefined): Promise<string> {
  const socket = createSocket('udp4');
  const answer = await new Promise<string>((resolve) => {
    setTimeout(() => resolve('silence'), TIMEOUT_MS).unref();
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    socket.on('message', (message) => resolve(message.toString()));
    socket.bind(from ?? 0, () => socket.connect(port, address, () => socket.send('?')));
  });
  socket.close();
  return answer;
}

async function answer(request: Request): Promise<string> {
  switch (request.do) {
    case 'serve':
      return await serve(request.name, request.port);
    case 'ask':
      return request.protocol === 'tcp'
        ? await askByTcp(request.address, request.port)
        : await askByUdp(request.address, request.port, request.from);
    case 'connect':
      connection?.destroy();
      connection = connect({ host: request.address, port: request.port });
      return await nextOf(connection, EXPECTED_ANSWER_TIMEOUT_MS);
    case 'go on':
      connection?.write('?');
      return connection === undefined ? 'no connection' : await nextOf(connection, EXPECTED_ANSWER_TIMEOUT_MS);
    case 'proxy':
    case 'launch':
    case 'cleanup':
    case 'clear':
    case 'events':
    case 'apply':
    case 'put': {
      // Imported lazily, because it loads slowly and only the node's agent needs it.
      const { answerAsNode } = await import('./proxied-node.ts');
      return await answerAsNode(request);
    }
    case 'run':
      return (await promisify(execFile)(request.program, request.args, { maxBuffer: 64 << 20 })).stdout;
    default:
      return request satisfies never;
  }
}

process.on('message', ({ id, request }: { readonly id: number; readonly request: Request }) => {
  answer(request).then(
    (text) => process.send?.({ id, text }),
    (error: unknown) => process.send?.({ id, error: String(error) }),
  );
});
process.on('disconnect', () => process.exit(0));
process.send?.({ id: 0, text: 'ready' });
