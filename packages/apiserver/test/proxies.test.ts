/** The server's proxies: forwarded headers, bodies and links, and the allowed targets. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { nodes, pods, type Pod } from '@naru/api';
import { DynamicTls } from '@naru/component';
import { TestAuthority } from '@naru/testkit';
import { fastify } from 'fastify';
import t from '@naru/testkit/tap';
import { WebSocket } from 'ws';
import { identityHeaders } from '../src/authentication/request-header-authenticator.ts';
import { userHeaders } from '../src/aggregation/remote-client.ts';
import {
  forwardedResponseHeaders,
  forwardedBody,
  forwardedHeaders,
  proxiedUrl,
} from '../src/server/proxy/forwarded-headers.ts';
import { HtmlLinks, MARKUP_CHARS_MAX } from '../src/server/proxy/html-links.ts';
import { KubeletProxy } from '../src/server/proxy/kubelet-proxy.ts';
import { ProxyTargets } from '../src/server/proxy/proxy-target.ts';
import { acceptUpgrades } from '../src/server/proxy/upgrade-tunnels.ts';
import { asStored, MemoryObjects, refusalOf } from './object-fixture.ts';

const isIdentityHeader = identityHeaders({
  usernameHeaders: ['X-Remote-User', 'Remote-Name'],
  uidHeaders: [],
  groupHeaders: ['Remote-Groups'],
  extraHeadersPrefix: ['Remote-Extra-'],
});

function requestWith(headers: Readonly<Record<string, string>>): IncomingMessage {
  const headersDistinct = Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, [value]]));
  return { headers, headersDistinct, socket: { remoteAddress: '10.0.0.9' } } as unknown as IncomingMessage;
}

await t.test('hop-by-hop and identity headers are not forwarded', (t) => {
  const raw = requestWith({
    host: 'api:6443',
    connection: 'keep-alive, X-Hop',
    'x-hop': '1',
    te: 'trailers',
    'proxy-authorization': 'x',
    'proxy-to': 'kept',
    authorization: 'Bearer x',
    'impersonate-user': 'root',
    'x-remote-user': 'root',
    'x-remote-extra-a': 'b',
    'remote-name': 'root',
    'remote-groups': 'system:masters',
    'remote-extra-a': 'b',
    'x-forwarded-for': '1.2.3.4',
    accept: 'text/html',
  });
  t.same(forwardedHeaders(raw, { uri: '/here', isIdentityHeader }), {
    'proxy-to': ['kept'],
    accept: ['text/html'],
    'x-forwarded-uri': ['/here'],
    'x-forwarded-host': ['api:6443'],
    'x-forwarded-proto': ['http'],
    'x-forwarded-for': ['1.2.3.4, 10.0.0.9'],
  });
  const answer = {
    connection: 'X-Internal, close',
    'x-internal': 'secret',
    'keep-alive': 'timeout=5',
    'transfer-encoding': 'chunked',
    trailer: 'x',
    'access-control-allow-origin': '*',
    'set-cookie': ['a', 'b'],
    location: '/next',
  };
  t.same(forwardedResponseHeaders(answer), { 'set-cookie': ['a', 'b'], location: '/next' });
  t.end();
});

await t.test('links and redirects to the backend are rewritten to the proxy path', (t) => {
  const place = { prefix: '/api/v1/nodes/n/proxy', origin: 'http://10.0.0.1:80', host: 'api:6443' };
  for (const [url, expected] of [
    ['/x?y#z', '/api/v1/nodes/n/proxy/x?y#z'],
    ['/', '/api/v1/nodes/n/proxy/'],
    ['http://10.0.0.1/x', '/api/v1/nodes/n/proxy/x'],
    ['http://10.0.0.1:80', '/api/v1/nodes/n/proxy/'],
    ['//10.0.0.1/x', '/api/v1/nodes/n/proxy/x'],
    ['https://api:6443/x', 'https://api:6443/api/v1/nodes/n/proxy/x'],
    ['/api/v1/nodes/n/proxy/x', '/api/v1/nodes/n/proxy/x'],
    ['http://10.0.0.1:8080/x', 'http://10.0.0.1:8080/x'],
    ['https://example.com/', 'https://example.com/'],
    ['x/y', 'x/y'],
    ['#z', '#z'],
    ['', ''],
    ['mailto:a@b', 'mailto:a@b'],
    ['javascript:f("/x")', 'javascript:f("/x")'],
  ] as const)
    t.equal(proxiedUrl(url, place), expected, url);
  t.end();
});

await t.test('HTML links are rewritten at any chunk size', (t) => {
  const page = `<!DOCTYPE html><!-- <a href="/no"> --><HTML><head><title><a href="/no"></title>
    <script src=/1 async>if (a<b) '<a href="/no">'</script  ><link rel="x"href='/2'></head>
    <body a="<a href='/no'>" data-href="/no" background = "/3"><p href="/no">1 < 2 <3 </><br/>
    <img alt=it's src="/4"/><A class HREF=/5>ž</a><a href></a><textarea><a href="/no"></textarea><a href="/6`;
  const expected = page.replaceAll(/\/(\d)(?=[ '">])/gu, '/p/$1');
  const through = (size: number): string => {
    const links = new HtmlLinks((url) => (url.startsWith('/') ? `/p${url}` : url));
    let text = '';
    for (let at = 0; at < page.length; at += size) text += links.push(page.slice(at, at + size));
    return text + links.end();
  };
  for (const size of [1, 2, 3, 7, 50, page.length]) t.equal(through(size), expected, `chunks of ${size}`);
  const endless = new HtmlLinks(() => 'x');
  const text = `<a href="${'/'.repeat(MARKUP_CHARS_MAX)}`;
  t.ok(endless.push(text).length > 0, 'an unterminated tag is not buffered without limit');
  t.end();
});

await t.test('a request body is forwarded only if there is one', (t) => {
  for (const [headers, has] of [
    [{}, false],
    [{ 'content-length': '0' }, false],
    [{ 'content-length': '5' }, true],
    [{ 'transfer-encoding': 'chunked' }, true],
  ] as const)
    t.equal(forwardedBody(requestWith(headers)) !== null, has, JSON.stringify(headers));
  t.end();
});

await t.test('user and group names reach extension API servers as UTF-8', (t) => {
  const { 'X-Remote-User': [user = ''] = [], 'X-Remote-Group': [group = ''] = [] } = userHeaders({
    name: 'José',
    groups: ['개발'],
  });
  t.equal(Buffer.from(user, 'latin1').toString(), 'José');
  t.equal(Buffer.from(group, 'latin1').toString(), '개발');
  t.end();
});

await t.test("the proxy reaches no address of the API server's host except its kubelet", async (t) => {
  const node = (name: string, type: string, address: string) => ({
    metadata: { name },
    status: { addresses: [{ type, address }], daemonEndpoints: { kubeletEndpoint: { Port: 10_250 } } },
  });
  const store = new MemoryObjects()
    .set(nodes, node('here', 'InternalIP', '127.0.0.1'))
    .set(nodes, node('named', 'Hostname', 'localhost'))
    .set(nodes, node('linked', 'InternalIP', 'fe80::1'))
    .set(nodes, node('linked-4', 'InternalIP', '169.254.7.7'))
    .set(nodes, node('mapped', 'InternalIP', '::ffff:169.254.7.7'))
    .set(nodes, node('there', 'InternalIP', '192.0.2.7'))
    .set(pods, { metadata: { name: 'p', namespace: 'ns' }, status: { podIP: '127.0.0.1' } });
  const targets = new ProxyTargets({ store, addressTypes: ['InternalIP', 'Hostname'], random: () => 0 });
  for (const name of ['here:2379', 'http:here:8080', 'named:2379', 'linked:80', 'linked-4:80', 'mapped:80'])
    t.match(await refusalOf(targets.find('nodes', '', name)), { code: 400, message: 'address not allowed' }, name);
  t.match(await refusalOf(targets.find('pods', 'ns', 'p:80')), { message: 'address not allowed' });
  t.match(await targets.find('nodes', '', 'there:9100'), { host: '192.0.2.7', port: 9100, isKubelet: false });
  for (const name of ['here', 'here:10250', 'https:here:10250'])
    t.match(await targets.find('nodes', '', name), { host: '127.0.0.1', port: 10_250, isKubelet: true }, name);
});

await t.test('logs can be read through a WebSocket, in bytes and in base64', async (t) => {
  const authority = await TestAuthority.create('ca');
  const identity = await authority.issue({ subject: [{ CN: ['kubelet'] }], hosts: ['127.0.0.1'] });
  const kubelet = createServer(identity, (_raw, response) => {
    response.write('žlutý\n');
    response.end('kůň\n');
  }).listen(0, '127.0.0.1');
  await once(kubelet, 'listening');
  const { port: Port } = kubelet.address() as AddressInfo;
  const addresses = [{ type: 'InternalIP', address: '127.0.0.1' }];
  const store = new MemoryObjects().set(nodes, {
    metadata: { name: 'n1' },
    status: { addresses, daemonEndpoints: { kubeletEndpoint: { Port } } },
  });
  await using kubelets = new KubeletProxy({
    store,
    tls: new DynamicTls({ ca: authority.cert }),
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
  const api = fastify();
  acceptUpgrades(api);
  api.get('/log', async (_request, reply) => {
    try {
      await kubelets.proxyLogs(pod, new URLSearchParams(), reply.hijack().raw);
    } catch (error) {
      reply.raw.writeHead((error as { code: number }).code).end();
    }
  });
  await api.listen({ host: '127.0.0.1', port: 0 });
  t.teardown(async () => {
    kubelet.close();
    await api.close();
  });
  const url = `ws://127.0.0.1:${(api.addresses()[0] as { port: number }).port}/log`;
  const read = async (protocols: string[]): Promise<readonly string[]> => {
    const socket = new WebSocket(url, protocols);
    const said: string[] = [];
    socket.on('message', (data: Buffer, isBinary) =>
      said.push(isBinary ? data.toString() : `text ${Buffer.from(data.toString(), 'base64').toString()}`),
    );
    const [code] = (await once(socket, 'close')) as [number];
    t.equal(code, 1000);
    const [first, ...rest] = said;
    return [socket.protocol, first ?? 'nothing', rest.join('').replaceAll('text ', '')];
  };
  const text = 'žlutý\nkůň\n';
  t.same(await read(['binary.k8s.io']), ['binary.k8s.io', '', text]);
  t.same(await read([]), ['', '', text]);
  t.same(await read(['other', 'base64.binary.k8s.io']), ['base64.binary.k8s.io', 'text ', text]);
  const refused = new WebSocket(url, ['channel.k8s.io']);
  const [error] = (await once(refused, 'error')) as [Error];
  t.match(error.message, /403/u);
});
