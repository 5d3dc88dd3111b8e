/** The certificates and URLs with which a webhook can be called. */
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { createServer } from 'node:https';
import { createServer as createTcpServer, type AddressInfo } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { text } from 'node:stream/consumers';
import { alternativeNames, CertificateSigner, selfSign, type KeyPairPem } from '@naru/component';
import t from '@naru/testkit/tap';
import { WebhookClient } from '../src/webhook/webhook-client.ts';
import { MemoryObjects } from './object-fixture.ts';

type Template = Parameters<typeof selfSign>[0];

const HOUR_MS = 3_600_000;
const current = { notBeforeMs: Date.now() - HOUR_MS, notAfterMs: Date.now() + HOUR_MS };
const past = { notBeforeMs: Date.now() - 2 * HOUR_MS, notAfterMs: Date.now() - HOUR_MS };
const named = (name: string): Partial<Template> => ({ subject: [{ CN: [name] }] });

/** By default, certificates have an empty subject and no key identifiers. */
const authority = async (changes: Partial<Template> = {}): Promise<KeyPairPem> =>
  await selfSign({ subject: [], isCa: true, ...current, ...changes });

async function issue(issuer: KeyPairPem, changes: Partial<Template> = {}): Promise<KeyPairPem> {
  const signer = await CertificateSigner.load(issuer);
  return await signer.issue({ subject: [], names: alternativeNames(['localhost']), ...current, ...changes });
}

/** Calls a webhook twice, so that a resumed TLS session would show. Returns the paths that it received, and the errors. */
async function call(serving: KeyPairPem, trusted: KeyPairPem, url = 'https://localhost:PORT/'): Promise<string[]> {
  const outcomes: string[] = [];
  const server = createServer(serving, (request, response) => {
    outcomes.push(`received ${request.url}`);
    response.writeHead(200, { connection: 'close' }).end('{}');
  });
  await using _server = server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  await using client = new WebhookClient({ endpointRouting: false, random: () => 0, uuid: () => '', now: Date.now });
  const config = {
    url: url.replace('PORT', String((server.address() as AddressInfo).port)),
    caBundle: Buffer.from(trusted.cert).toString('base64'),
  };
  for (let i = 0; i < 2; i++)
    await client
      .post(config, {}, { store: new MemoryObjects(), timeoutMs: 30_000 })
      .catch((error: Error) => outcomes.push(error.message.replace(/^.*x509: /u, '')));
  return [...new Set(outcomes)];
}

const received = ['received /?timeout=30s'];
const unknownAuthority = ['certificate signed by unknown authority'];
const expired = ['certificate has expired or is not yet valid'];
const otherHost = { names: alternativeNames(['other.example.com']) };
const wrongHost = ['certificate is valid for DNS:other.example.com, not localhost'];

await t.test('a webhook may answer with 201, bare LF and large headers', async (t) => {
  const serving = await authority({ names: alternativeNames(['localhost']) });
  const response = `HTTP/1.0 201 Created\nSet-Cookie: ${'a'.repeat(20_000)}\n\n{"a":1}`;
  await using server = createTlsServer(serving, (socket) => socket.once('data', () => socket.end(response)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  await using client = new WebhookClient({ endpointRouting: false, random: () => 0, uuid: () => '', now: Date.now });
  const config = { url: `https://localhost:${(server.address() as AddressInfo).port}`, caBundle: btoa(serving.cert) };
  t.strictSame(await client.post(config, {}, { store: new MemoryObjects(), timeoutMs: 30_000 }), { a: 1 });
});

await t.test('any certificate of the chain may be in the bundle', async (t) => {
  const root = await authority(named('root'));
  const intermediate = await issue(root, { ...named('intermediate'), isCa: true });
  const leaf = await issue(intermediate, named('leaf'));
  t.same(await call(leaf, leaf), received);
  t.same(await call(leaf, intermediate), received);
  t.same(await call(leaf, await issue(intermediate, named('leaf'))), unknownAuthority, 'a sibling is not enough');
  t.notMatch(await call(await issue(leaf, named('child')), leaf), received, 'a trusted leaf cannot issue certificates');
  const old = await issue(root, { ...named('leaf'), ...past });
  t.same(await call(old, old), expired);
  t.same(await call(await issue(root, { ...named('leaf'), ...otherHost }), root), wrongHost);
});

await t.test('a certificate with the name of its issuer is verified by its signature', async (t) => {
  const ca = await authority();
  t.same(await call(await issue(ca), ca), received);
  const byAddress = await issue(ca, { names: alternativeNames(['127.0.0.1']) });
  t.same(await call(byAddress, ca, 'https://127.0.0.1:PORT'), received);
  const namesake = await authority(named('hook'));
  t.same(await call(await issue(namesake, named('hook')), namesake), received);

  t.same(await call(await issue(await authority()), ca), unknownAuthority, 'signed with another key');
  t.same(await call(await issue(ca, past), ca), expired);
  t.same(await call(await issue(ca, otherHost), ca), wrongHost);
  const noCa = await authority({ isCa: false });
  t.same(await call(await issue(noCa), noCa), unknownAuthority, 'the issuer is not a CA');
  const oldCa = await authority(past);
  t.same(await call(await issue(oldCa), oldCa), expired, 'the issuer has expired');
  t.notMatch(
    await call(await issue(ca, { usages: ['client auth'] }), ca),
    received,
    'the certificate lacks the server auth usage',
  );
});

await t.test('repeated slashes in the URL are removed', async (t) => {
  const ca = await authority(named('root'));
  const serving = await issue(ca, named('leaf'));
  t.same(await call(serving, ca, 'https://localhost:PORT//a//b'), ['received /a/b?timeout=30s']);
});

await t.test('redirects are followed as by Go, and errors quote no other server', async (t) => {
  const ca = await authority(named('root'));
  await using other = createHttpServer((_request, response) => void response.writeHead(403).end('private')).listen(
    0,
    '127.0.0.1',
  );
  await once(other, 'listening');
  let requests = 0;
  await using hook = createServer(await issue(ca, named('leaf')), (request, response) => {
    requests++;
    const [path = ''] = (request.url ?? '').slice(1).split('?');
    const location =
      { loop: '/loop', away: `http://127.0.0.1:${(other.address() as AddressInfo).port}/` }[path] ?? '/end';
    if (path !== 'end') response.writeHead(Number(path) || 307, { location }).end();
    else void text(request).then((body) => response.end(JSON.stringify([request.method, body])));
  }).listen(0, '127.0.0.1');
  await once(hook, 'listening');
  await using client = new WebhookClient({ endpointRouting: false, random: () => 0, uuid: () => '', now: Date.now });
  const post = async (path: string): Promise<unknown> => {
    const config = {
      url: `https://localhost:${(hook.address() as AddressInfo).port}/${path}`,
      caBundle: btoa(ca.cert),
    };
    return await client.post(config, { a: 1 }, { store: new MemoryObjects(), timeoutMs: 30_000 });
  };
  for (const code of ['307', '308']) t.same(await post(code), ['POST', '{"a":1}']);
  for (const code of ['301', '302', '303']) t.same(await post(code), ['GET', '']);
  await t.rejects(post('away'), { message: /^unexpected status code 403$/u });
  requests = 0;
  await t.rejects(post('loop'), { message: /stopped after 10 redirects$/u });
  t.equal(requests, 10);
});

await t.test('the timeout covers a TLS handshake that never completes', async (t) => {
  const server = createTcpServer((socket) => t.teardown(() => void socket.destroy())).listen(0, '127.0.0.1');
  t.teardown(() => void server.close());
  await once(server, 'listening');
  await using client = new WebhookClient({ endpointRouting: false, random: () => 0, uuid: () => '', now: Date.now });
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  await t.rejects(
    client.post({ url }, {}, { store: new MemoryObjects(), timeoutMs: 50 }),
    /context deadline exceeded/u,
  );
});
