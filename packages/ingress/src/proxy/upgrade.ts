/** Tunnels HTTP/1.1 Upgrade requests, such as WebSockets, to a backend. */
import type { IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import type { BackendProtocol } from '../plan/endpoints.ts';
import type { RouteFilters } from '../plan/filters.ts';
import { forwardedHeaders, forwardedUrl } from './headers.ts';

const CONNECT_TIMEOUT_MS = 5000;

interface UpgradeRequest {
  readonly request: IncomingMessage;
  readonly filters: RouteFilters | undefined;
}

/** The request line and headers to send to the backend, including the Upgrade headers. */
function requestHead({ request, filters }: UpgradeRequest): string {
  const headers = forwardedHeaders(request, filters);
  const lines = [`${request.method ?? 'GET'} ${forwardedUrl(request, filters)} HTTP/1.1`];
  for (let i = 0; i < headers.length; i += 2) lines.push(`${headers[i]}: ${headers[i + 1]}`);
  lines.push('connection: upgrade', `upgrade: ${request.headers.upgrade ?? ''}`);
  return `${lines.join('\r\n')}\r\n\r\n`;
}

function open(protocol: BackendProtocol, address: string): Socket {
  const { hostname, port } = new URL(`http://${address}`);
  const target = { host: hostname.replace(/^\[|\]$/gu, ''), port: Number(port === '' ? 80 : port) };
  return protocol === 'https' ? connectTls({ ...target, rejectUnauthorized: false }) : connect(target);
}

/** Pipes the client's connection to an endpoint. Resolves once connected. @throws Error if the endpoint is unreachable. */
export async function tunnel(
  request: UpgradeRequest,
  client: { readonly socket: Duplex; readonly head: Buffer },
  endpoint: { readonly protocol: BackendProtocol; readonly address: string },
): Promise<void> {
  const pod = open(endpoint.protocol, endpoint.address);
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  pod.once(endpoint.protocol === 'https' ? 'secureConnect' : 'connect', resolve);
  pod.once('error', reject);
  pod.setTimeout(CONNECT_TIMEOUT_MS, () => pod.destroy(new Error('connect timeout')));
  await promise;
  pod.setTimeout(0);
  pod.setNoDelay(true);
  pod.write(requestHead(request));
  if (client.head.length > 0) pod.write(client.head);
  const { socket } = client;
  // When either socket closes or fails, destroy the other.
  pod.on('error', () => socket.destroy());
  socket.on('error', () => pod.destroy());
  pod.on('close', () => socket.destroy());
  socket.on('close', () => pod.destroy());
  pod.pipe(socket);
  socket.pipe(pod);
}
