import assert from 'node:assert';
import packet from 'dns-packet';
import fc from 'fast-check';
import { Registry } from 'prom-client';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import { silentLogger, systemClock } from '@naru/component';
import { AnswerCache } from '../src/answer-cache.ts';
import { DnsMetrics } from '../src/metrics.ts';
import type { ClusterView } from '../src/plan/cluster-names.ts';
import { Resolver } from '../src/resolver.ts';
import { newQuery } from './exchange.ts';
import { newService, newSlice, newView } from './fixtures.ts';

/** The Service `db` is headless, with this many endpoints. `web` is absent without an address. */
function clusterOf({ endpoints, address }: { readonly endpoints: number; readonly address: string | undefined }) {
  const ports = [{ name: 'http', port: 80 }];
  const all = [
    newService('db', { clusterIP: 'None', ports }),
    newService('alias', { type: 'ExternalName', externalName: 'db.default.svc.cluster.local' }),
    ...(address === undefined ? [] : [newService('web', { clusterIP: address, ports })]),
  ];
  const addresses = Array.from({ length: endpoints }, (_, i) => ({ addresses: [`10.244.0.${i + 1}`] }));
  return newView(all, [newSlice('db', addresses)]);
}

function newServer(cluster: ClusterView) {
  const view = { ...cluster, hasSynced: true, changes: 0 };
  const registry = new Registry();
  const resolver = new Resolver({
    view,
    zone: { domain: ['cluster', 'local'], ttl: 5 },
    forwarder: undefined,
    metrics: new DnsMetrics(registry),
    clock: systemClock,
    logger: silentLogger(),
  });
  return {
    ask(query: Buffer): Buffer | undefined {
      let answer: Buffer | undefined;
      resolver.resolve(query, 'udp', (each) => (answer = each));
      return answer;
    },
    change: (to: ClusterView): void => void Object.assign(view, to, { changes: view.changes + 1 }),
    counts: async (): Promise<string[]> =>
      (await registry.metrics()).split('\n').filter((line) => /^coredns_dns_\w+_(?:total|count)/u.test(line)),
  };
}

const clusters = fc
  .record({
    endpoints: fc.constantFrom(0, 1, 2, 3, 31),
    address: fc.constantFrom(undefined, '10.96.0.7', '10.96.0.8'),
  })
  .map(clusterOf);
const queries = fc
  .record({
    name: fc.constantFrom('web', 'WeB', 'db', 'alias', '_http._tcp.db'),
    type: fc.constantFrom('A', 'A', 'AAAA', 'SRV'),
    flags: fc.constantFrom(0, packet.RECURSION_DESIRED, packet.CHECKING_DISABLED),
    udpPayloadSize: fc.constantFrom(0, 512, 1232),
  })
  .map(({ name, type, flags, udpPayloadSize }) => {
    const additionals = udpPayloadSize === 0 ? [] : [{ type: 'OPT', name: '.', udpPayloadSize } as packet.OptAnswer];
    return newQuery(`${name}.default.svc.cluster.local`, type, { flags, additionals });
  });

await t.test('cached and uncached responses and their metrics agree across changes', async (t) => {
  const picks = fc.array(fc.nat(), { minLength: 20, maxLength: 40 });
  const phases = fc.array(fc.tuple(clusters, picks), { minLength: 2, maxLength: 4 });
  const property = fc.asyncProperty(fc.array(queries, { minLength: 1, maxLength: 5 }), phases, async (pool, steps) => {
    const [cached, uncached] = [newServer(newView([])), newServer(newView([]))];
    for (const [cluster, chosen] of steps) {
      cached.change(cluster);
      for (const pick of chosen) {
        const query = Buffer.from(pool[pick % pool.length] ?? []);
        query.writeUInt16BE(pick % 65_536);
        uncached.change(cluster);
        assert.deepEqual(cached.ask(query), uncached.ask(query));
      }
      assert.deepEqual(await cached.counts(), await uncached.counts());
    }
  });
  await t.resolves(fc.assert(property, propertyRuns(30)));
});

await t.test('each order of the addresses is computed once, and every query is counted', async (t) => {
  const cluster = clusterOf({ endpoints: 3, address: undefined });
  let lookups = 0;
  const server = newServer({
    ...cluster,
    service(namespace, name) {
      lookups++;
      return cluster.service(namespace, name);
    },
  });
  const round = () => [1, 2, 3].map(() => server.ask(newQuery('db.default.svc.cluster.local'))?.toString('hex'));
  const first = round();
  t.equal(new Set(first).size, 3);
  await server.counts();
  lookups = 0;
  t.same(round(), first);
  t.equal(lookups, 0);
  server.ask(newQuery('web.default.svc.cluster.local', 'NAPTR'));
  t.same(await server.counts(), [
    'coredns_dns_requests_total{zone=".",proto="udp",type="A"} 6',
    'coredns_dns_requests_total{zone=".",proto="udp",type="other"} 1',
    'coredns_dns_do_requests_total{zone="."} 0',
    'coredns_dns_responses_total{zone=".",rcode="NOERROR"} 6',
    'coredns_dns_responses_total{zone=".",rcode="NXDOMAIN"} 1',
    'coredns_dns_request_duration_seconds_count{zone="."} 7',
    'coredns_dns_request_size_bytes_count{zone=".",proto="udp"} 7',
    'coredns_dns_response_size_bytes_count{zone=".",proto="udp"} 7',
  ]);
});

await t.test('the cache is cleared at 10,000 responses, and skips large ones', (t) => {
  const cache = new AnswerCache({ changes: 0 });
  const labels = { zone: '.', type: 1, dnssecOk: false };
  const put = (query: string, bytes = 12): void =>
    cache.set(Buffer.from(`id${query}`), 0, { labels, orders: 1, answer: Buffer.alloc(bytes) });
  const has = (query: string): boolean => cache.get(Buffer.from(`id${query}`), 0) !== undefined;
  put('large', 1024);
  for (let i = 0; i < 10_000; i++) put(`${i}`);
  t.same([has('large'), has('0')], [false, true]);
  put('next');
  t.same([has('0'), has('next')], [false, true]);
  t.end();
});
