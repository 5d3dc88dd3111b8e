// Stands in for the internet: every name resolves to this process, which is an image registry and echoes its client's address.
//
//   small-internet.ts ADDRESS OCI-LAYOUT [TLS-CERTIFICATE TLS-KEY]      with a certificate it serves only HTTPS
//
// With ADDRESS:PORT it is only a registry, on that address and port. With $LOGIN as USER:PASSWORD, it requires that login.
import { createSocket } from 'node:dgram';
import { readFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { join } from 'node:path';

const [target = '', layout = '', cert, key = ''] = process.argv.slice(2);
const [address = '', port] = target.split(':');
const TYPE_A = 1;

interface Descriptor {
  readonly mediaType: string;
  readonly digest: string;
}

const names = createSocket('udp4');
names.on('message', (query, from) => {
  const end = query.indexOf(0, 12) + 5;
  const isA = query.readUInt16BE(end - 4) === TYPE_A;
  const header = Buffer.from([...query.subarray(0, 2), 0x81, 0x80, 0, 1, 0, isA ? 1 : 0, 0, 0, 0, 0]);
  const answer = Buffer.from([0xc0, 12, 0, TYPE_A, 0, 1, 0, 0, 0, 60, 0, 4, ...address.split('.').map(Number)]);
  names.send(Buffer.concat([header, query.subarray(12, end), ...(isA ? [answer] : [])]), from.port, from.address);
});
if (port === undefined) names.bind(53, address);

const index = JSON.parse(readFileSync(join(layout, 'index.json'), 'utf8')) as { readonly manifests: Descriptor[] };
const serve: RequestListener = (request, response) => {
  const login = process.env['LOGIN'];
  if (login !== undefined && request.headers.authorization !== `Basic ${btoa(login)}`) {
    response.writeHead(401, { 'www-authenticate': 'Basic realm="registry"' }).end();
    return;
  }
  const [path = ''] = (request.url ?? '').split('?');
  const [manifest] = index.manifests;
  const [, kind, reference = ''] = /^\/v2\/.+\/(manifests|blobs)\/(.+)$/u.exec(path) ?? [];
  if (kind === undefined || manifest === undefined) {
    response.end(path.startsWith('/v2') ? '{}' : `${request.socket.remoteAddress}\n`);
    return;
  }
  const digest = reference.startsWith('sha256:') ? reference : manifest.digest;
  const data = readFileSync(join(layout, 'blobs', digest.replace(':', '/')));
  const type = kind === 'manifests' ? manifest.mediaType : 'application/octet-stream';
  response.writeHead(200, { 'content-type': type, 'content-length': data.length, 'docker-content-digest': digest });
  response.end(request.method === 'HEAD' ? undefined : data);
};
const web =
  cert === undefined
    ? createServer(serve)
    : createTlsServer({ cert: readFileSync(cert), key: readFileSync(key) }, serve);
const defaultPort = cert === undefined ? 80 : 443;
web.listen(port === undefined ? { port: defaultPort, host: '0.0.0.0' } : { port: Number(port), host: address }, () =>
  process.stdout.write('ready\n'),
);
