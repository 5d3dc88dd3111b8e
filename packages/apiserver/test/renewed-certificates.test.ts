/** Certificates that are renewed while the API server runs, and requests that it proxies to kubelets. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, request } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo, Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TLSSocket } from 'node:tls';
import { nodes, type Pod } from '@naru/api';
import { CertificateAuthority, DynamicTls } from '@naru/component';
import { TestAuthority, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { readReviewWebhookConfig, ReviewWebhook } from '../src/webhook/review-webhook.ts';
import { KubeletProxy } from '../src/server/proxy/kubelet-proxy.ts';
import { asStored, MemoryObjects } from './object-fixture.ts';

const authority = await TestAuthority.create('ca');
const issue = async (name: string): ReturnType<TestAuthority['issue']> =>
  await authority.issue({ subject: [{ CN: [name] }], hosts: ['127.0.0.1'] });

/** The client certificate's name and the URL of each received request. */
const seen: string[] = [];
const asked = createSecureServer(
  { ...(await issue('server')), ca: authority.cert, requestCert: true, rejectUnauthorized: true },
  (incoming, response) => {
    const { subject } = (incoming.socket as TLSSocket).getPeerCertificate();
    seen.push(`${String(subject.CN)} ${incoming.url}`);
    response.writeHead(incoming.headers.upgrade === undefined ? 200 : 400).end('{}');
  },
);

async function listen(server: Server): Promise<number> {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  return (server.address() as AddressInfo).port;
}

const port = await listen(asked);

await t.test("requests to kubelets use the renewed client certificate, and upstream's paths", async (t) => {
  const store = new MemoryObjects().set(nodes, {
    metadata: { name: 'n1' },
    status: {
      addresses: [{ type: 'InternalIP', address: '127.0.0.1' }],
      daemonEndpoints: { kubeletEndpoint: { Port: port } },
    },
  });
  const tls = new DynamicTls({ ca: authority.cert, ...(await issue('first')) });
  await using kubelets = new KubeletProxy({
    store,
    tls,
    addressTypes: ['InternalIP'],
    connectTimeoutMs: 120_000,
    random: () => 0,
    isIdentityHeader: () => false,
  });
  const pod = asStored<Pod>({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'p', namespace: 'ns' },
    spec: { nodeName: 'n1', containers: [{ name: 'c' }] },
  });
  const api = createServer((raw, response) => {
    const query = new URL(raw.url ?? '', 'http://x').searchParams;
    const answer =
      raw.headers.upgrade === undefined
        ? kubelets.proxyLogs(pod, query, response)
        : kubelets.proxyStream(pod, { subresource: 'exec', query }, raw, response);
    answer.catch(() => response.writeHead(500).end());
  });
  const apiPort = await listen(api);
  const ask = async (path: string, headers = {}): Promise<string | undefined> => {
    const call = request({ port: apiPort, host: '127.0.0.1', path, headers, agent: false }).end();
    const [answer] = (await once(call, 'response')) as [NodeJS.ReadableStream];
    answer.resume();
    await once(answer, 'end');
    return seen.at(-1);
  };
  const upgrade = { connection: 'Upgrade', upgrade: 'websocket' };
  t.equal(await ask('/log?follow=False'), 'first /containerLogs/ns/p/c?follow=False');
  t.equal(await ask('/exec?tty=False&stdin=0&command=id', upgrade), 'first /exec/ns/p/c?output=1&error=1&command=id');
  t.equal(await ask('/exec?stdout=true&command=id', upgrade), 'first /exec/ns/p/c?output=1&command=id');
  tls.use({ ca: authority.cert, ...(await issue('second')) });
  t.equal(await ask('/log'), 'second /containerLogs/ns/p/c?');
  t.match(await ask('/exec?tty=True', upgrade), /^second \/exec\/ns\/p\/c\?.*tty=1/u);

  tls.use({ ca: (await TestAuthority.create('other')).cert, ...(await issue('third')) });
  seen.length = 0;
  const skip = 'insecureSkipTLSVerifyBackend';
  t.equal(await ask(`/log?${skip}=true`), 'third /containerLogs/ns/p/c?', 'a log request can skip verification');
  await ask('/log');
  await ask(`/log?${skip}=false`);
  await ask(`/exec?${skip}=true`, upgrade);
  t.equal(seen.length, 1, 'other requests still refuse an untrusted kubelet');
});

await t.test('a webhook client presents the current certificate of its kubeconfig', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'naru-webhook-'));
  t.teardown(async () => await rm(dir, { recursive: true }));
  const path = join(dir, 'config');
  const write = async (name: string): Promise<void> => {
    const { cert, key } = await issue(name);
    const base64 = (text: string): string => Buffer.from(text).toString('base64');
    const cluster = {
      server: `https://127.0.0.1:${port}/review`,
      'certificate-authority-data': base64(authority.cert),
    };
    const user = { 'client-certificate-data': base64(cert), 'client-key-data': base64(key) };
    const config = {
      clusters: [{ name: 'x', cluster }],
      users: [{ name: 'x', user }],
      contexts: [{ name: 'x', context: { cluster: 'x', user: 'x' } }],
      'current-context': 'x',
    };
    await writeFile(path, JSON.stringify(config));
  };
  await write('old');
  const clock = new VirtualClock();
  await using webhook = new ReviewWebhook(await readReviewWebhookConfig('flag', path), clock);
  await webhook.review({}, 'V1TokenReviewStatus');
  await write('new');
  await webhook.review({}, 'V1TokenReviewStatus');
  await clock.advance(300_000);
  await webhook.review({}, 'V1TokenReviewStatus');
  t.same(
    seen.filter((each) => each.endsWith('/review')),
    ['old /review', 'old /review', 'new /review'],
  );
});

await t.test('client certificates are verified against the reloaded CA bundle', async (t) => {
  const other = await TestAuthority.create('other');
  const [ours, theirs] = await Promise.all(
    [authority, other].map(async (each) => new X509Certificate((await each.issue({ subject: [{ CN: ['x'] }] })).cert)),
  );
  const tls = new DynamicTls({ ca: authority.cert });
  const clients = new CertificateAuthority(tls);
  const signed = (): boolean[] => [ours, theirs].map((each) => each !== undefined && clients.signed(each));
  t.same(signed(), [true, false]);
  tls.use({ ca: `${authority.cert}\n${other.cert}` });
  t.same(signed(), [true, true]);
  tls.use({ ca: other.cert });
  t.same(signed(), [false, true]);
});
