// An HTTP/1.1 pod and a gRPC pod in a process of their own. It prints their ports, and ends with its input.
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { createServer as createHttp2Server, type Http2ServerRequest } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

const describe = async (request: IncomingMessage | Http2ServerRequest): Promise<string> =>
  `${request.method} ${request.url} from ${request.socket.remoteAddress}: ${await text(request)}`;

const web = createServer((request, response) => void describe(request).then((each) => response.end(each)));
web.on('upgrade', (_, socket) =>
  socket.end('HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n'),
);
const grpc = createHttp2Server((request, response) => {
  response.addTrailers({ 'grpc-status': '0' });
  void describe(request).then((each) => response.end(each));
});
for (const server of [web, grpc]) await once(server.listen(0, '127.0.0.1'), 'listening');
process.stdout.write([web, grpc].map((each) => (each.address() as AddressInfo).port).join(' '));
process.stdin.resume().on('end', () => process.exit());
