import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { DynamicTls } from '@naru/component';
import t from '@naru/testkit/tap';
import { HttpDiscovery } from '../../src/peer/http-discovery.ts';

const discovery = new HttpDiscovery({ listenUrls: [], tls: new DynamicTls({}), clientCertAuth: false });
const options = { signal: new AbortController().signal };

/** Response bodies by path; other paths get 404. */
let bodies: Readonly<Record<string, string>> = {};
const peer = createServer((request, response) => {
  const body = bodies[request.url ?? ''];
  response.writeHead(body === undefined ? 404 : 200, { 'x-etcd-cluster-id': 'ff' }).end(body);
});
await once(peer.listen(0, '127.0.0.1'), 'listening');
t.teardown(() => void peer.close());
const url = `http://127.0.0.1:${(peer.address() as AddressInfo).port}`;

const membersWith = (name: string): string =>
  JSON.stringify([
    { id: 'a', name, peerURLs: ['http://other:2380'], clientURLs: [], isLearner: false },
    { id: 'b', name: '', peerURLs: [url], clientURLs: [], isLearner: false },
  ]);

await t.test('a member list is no substitute for a report', async (t) => {
  bodies = { '/members': membersWith('other') };
  t.equal(await discovery.fetchReport([url], options), undefined);
});

await t.test('a malformed report counts as no answer', async (t) => {
  for (const body of ['', 'null', '{"phase":"new"}', '{"phase":"new","lastEntry":{}}']) {
    bodies = { '/members/report': body, '/members': membersWith('') };
    t.equal(await discovery.fetchReport([url], options), undefined, body);
  }
});
