/**
 * An operator for the tests of stand-ins. It uses only what a pod has, holds a Lease, and serves a readiness probe, an admission
 * webhook, a conversion webhook and an extension API, whose only object describes the process.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import { hostname } from 'node:os';
import { json } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { configMaps, leases, secrets, validatingWebhookConfigurations } from '@naru/api';
import { loadKubeconfig, RestClient, unlessGone } from '@naru/client';
import { alternativeNames, newCertificate } from '@naru/component';

const ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount';
const { env, argv } = process;
const read = (path: string): string | undefined => (existsSync(path) ? readFileSync(path, 'utf8') : undefined);
const flag = (name: string): string => argv.find((each) => each.startsWith(`--${name}=`))?.split('=')[1] ?? '';
const base64 = (text: string): string => Buffer.from(text).toString('base64');

const namespace = env['POD_NAMESPACE'] ?? '';
const client = new RestClient(
  env['KUBERNETES_SERVICE_HOST'] === undefined
    ? await loadKubeconfig(env['KUBECONFIG'] ?? '')
    : {
        server: `https://${env['KUBERNETES_SERVICE_HOST']}:${env['KUBERNETES_SERVICE_PORT']}`,
        tls: { ca: read(`${ACCOUNT}/ca.crt`) ?? '' },
        bearerToken: read(`${ACCOUNT}/token`) ?? '',
      },
);
const options = { namespace, fieldManager: 'operator', force: true };

if ((await unlessGone(client.get(leases, 'leader', { namespace })))?.spec?.holderIdentity)
  throw new Error('the Lease is held');
const lease = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', spec: { holderIdentity: `${process.pid}` } };
await client.patch(leases, 'leader', 'apply', { ...lease, metadata: { name: 'leader' } }, options);

// As in many operators, the probe passes before the webhooks are served.
createServer((_, response) => response.end()).listen(Number(flag('probe-port')));

await client.patch(
  configMaps,
  'started',
  'apply',
  { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'started' } },
  options,
);

const certs = flag('certs');
if (!existsSync(`${certs}/tls.crt`)) {
  const names = alternativeNames([`operator.${namespace}.svc`]);
  const { cert, key } = newCertificate({ subject: [{ CN: ['own'] }], names, notBeforeMs: 0, notAfterMs: 4e12 });
  const webhooks = [{ name: 'check.example.com', clientConfig: { caBundle: base64(cert) } }];
  await client.patch(validatingWebhookConfigurations, 'operator', 'strategic', { webhooks });
  await client.patch(
    secrets,
    'serving',
    'merge',
    { data: { 'tls.crt': base64(cert), 'tls.key': base64(key) } },
    { namespace },
  );
  while (!existsSync(`${certs}/tls.key`)) await delay(10);
}

function canWrite(path: string): boolean {
  try {
    writeFileSync(path, `${read(path) ?? ''}x`);
    return true;
  } catch {
    return false;
  }
}

interface Review {
  readonly request: { uid: string; desiredAPIVersion: string; objects: object[]; object: { data?: { deny?: string } } };
}

function answer(url: URL, { request, ...review }: Review): object {
  const { uid, desiredAPIVersion: apiVersion, objects, object } = request;
  if (url.pathname === '/validate') return { ...review, response: { uid, allowed: object.data?.deny === undefined } };
  const convertedObjects = objects.map((each) => ({ ...each, apiVersion, converted: true }));
  return { ...review, response: { uid, result: { status: 'Success' }, convertedObjects } };
}

createSecureServer({ cert: read(`${certs}/tls.crt`), key: read(`${certs}/tls.key`) }, (request, response) => {
  const url = new URL(request.url ?? '', 'https://operator');
  const send = (body: object): unknown =>
    response.setHeader('content-type', 'application/json').end(JSON.stringify(body));
  if (request.method === 'POST') return void json(request).then((review) => send(answer(url, review as Review)));
  if (url.pathname === '/apis') return void response.writeHead(404).end();
  const resources = [
    { name: 'processes', singularName: 'process', kind: 'Process', namespaced: false, verbs: ['get'] },
  ];
  if (!url.pathname.endsWith('/self'))
    return void send({ kind: 'APIResourceList', groupVersion: 'ext.example.com/v1', resources });
  const files = Object.fromEntries(url.searchParams.getAll('read').map((path) => [path, read(path)]));
  const written = url.searchParams.getAll('write').filter(canWrite);
  const user = request.headers['x-remote-user'];
  return void send({
    pid: process.pid,
    args: argv.slice(2),
    env,
    cwd: process.cwd(),
    hostname: hostname(),
    files,
    written,
    user,
  });
}).listen(Number(flag('port')));
