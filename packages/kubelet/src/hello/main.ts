// The program of the naru.dev/hello image: responds with its pod name, node name and version, and drains on SIGTERM.
import { appendFileSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';

const host = process.env['POD_IP'] ?? '127.0.0.1';
const port = Number(process.env['PORT'] ?? 8080);
const pod = process.env['POD_NAME'] ?? process.env['HOSTNAME'] ?? 'unknown';
const node = process.env['NODE_NAME'] ?? 'unknown';
const version = process.env['VERSION'] ?? 'unknown';

const logbook = process.env['LOGBOOK'];
if (logbook) {
  // As in a container, `..` stops at the root.
  const file = join(process.env['NARU_ROOT'] ?? '/', join('/', logbook));
  appendFileSync(file, `${pod} was here\n`);
  process.stdout.write(readFileSync(file));
}

let stopping = false;
const server = createServer((request, response) => {
  // Disable keep-alive while draining.
  if (stopping) response.setHeader('connection', 'close');
  response.setHeader('content-type', 'text/plain; charset=utf-8');
  if (request.url === '/healthz') {
    response.end('ok\n');
    return;
  }
  const line = `${request.method} ${request.url} HTTP/${request.httpVersion}`;
  process.stdout.write(`${line}\n`);
  response.end(`hello from ${pod}\nnode: ${node}\nversion: ${version}\nrequest: ${line}\n`);
});

server.on('error', (error) => {
  process.stderr.write(`${error.message}\n`);
  process.exit(1);
});
server.listen({ host, port }, () => process.stdout.write(`listening on http://${host}:${port}\n`));

// Proxies learn of a pod's termination with a delay, so the server accepts new connections for this long after SIGTERM.
const drainMs = Number(process.env['DRAIN_MS'] ?? 1000);

process.on('SIGTERM', () => {
  stopping = true;
  setTimeout(() => {
    server.close(() => process.exit(0));
    server.closeIdleConnections();
  }, drainMs);
});
