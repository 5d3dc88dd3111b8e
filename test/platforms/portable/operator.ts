// An operator that reports how it was started, in the ConfigMap `started`, and listens on a port for as long as it runs.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { createServer, type AddressInfo } from 'node:net';

/** A failed check leaves no process for longer than this. */
const LIFETIME_MS = 600_000;

const { KUBECONFIG = '', GREETING_FILE, 'log.level': level } = process.env;
const kubeconfig = readFileSync(KUBECONFIG, 'utf8');
const field = (name: string): string => new RegExp(`\\b${name}"?: ?"?([^\\s"]+)`, 'u').exec(kubeconfig)?.[1] ?? '';
const pem = (name: string): string => atob(field(`${name}-data`));

const server = createServer((socket) => socket.on('error', () => undefined)).listen(0, '127.0.0.1');
await once(server, 'listening');
const data = {
  port: String((server.address() as AddressInfo).port),
  args: JSON.stringify(process.argv.slice(2)),
  greeting: GREETING_FILE && readFileSync(GREETING_FILE, 'utf8'),
  level,
};
request(`${field('server')}/api/v1/namespaces/default/configmaps`, {
  method: 'POST',
  ca: pem('certificate-authority'),
  cert: pem('client-certificate'),
  key: pem('client-key'),
  headers: { 'content-type': 'application/json', authorization: `Bearer ${field('token')}` },
})
  .on('error', () => undefined)
  .end(JSON.stringify({ metadata: { name: 'started' }, data }));
setTimeout(() => process.exit(1), LIFETIME_MS);
