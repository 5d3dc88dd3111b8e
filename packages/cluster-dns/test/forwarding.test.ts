import assert from 'node:assert';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import packet from 'dns-packet';
import { Registry } from 'prom-client';
import { slow } from '@naru/testkit/scale';
import t, { containing } from '@naru/testkit/tap';
import { parseFlags, silentLogger, systemClock, type Clock, type HostPort } from '@naru/component';
import { testEnvironment, VirtualClock } from '@naru/testkit';
import { flags, toOptions } from '../src/flags.ts';
import { Forwarder, type Protocol } from '../src/forwarder.ts';
import { readQuery, type Query } from '../src/message/query.ts';
import { rcodes } from '../src/message/resource-record.ts';
import { readResponse } from '../src/message/upstream-response.ts';
import { DnsMetrics } from '../src/metrics.ts';
import { Resolver } from '../src/resolver.ts';
import { RESPONSE_BYTES_MAX, RESPONSES_MAX, UpstreamCache } from '../src/upstream-cache.ts';
import { dataOf, newQuery, rcodeOf, responseTo, startUpstream, type Upstream } from './exchange.ts';
import { newService, newView } from './fixtures.ts';

const name = 'a.example.test';
const a = (data: string, ttl = 300): packet.Answer => ({ type: 'A', name, ttl, data });
const many = (length: number): packet.Answer[] => Array.from({ length }, (_, i) => a(`192.0.2.${i}`));
const soa = (ttl: number, minimum: number): packet.Answer => ({
  type: 'SOA',
  name: 'example.test',
  ttl,
  data: { mname: 'ns.example.test', rname: 'root.example.test', minimum },
});
const opt = (fields: object = {}): packet.Packet => ({
  additionals: [{ type: 'OPT', name: '.', udpPayloadSize: 1232, ...fields } as packet.Answer],
});
const responding = (fields: packet.Packet) => (query: Buffer) => [responseTo(query, fields)];
const healthy = responding({ answers: [a('192.0.2.1')] });

/** An upstream resolver without sockets, for tests of the cache. It counts its queries. */
function scripted(respond: Upstream['respond']) {
  const upstream = {
    queries: 0,
    async forward(query: Query, protocol: Protocol) {
      upstream.queries++;
      const [response] = respond(query.message, protocol).map((each) => readResponse(each, query));
      assert(response !== undefined);
      return await Promise.resolve(response);
    },
  };
  return upstream;
}

function newResolver(
  forwarder: Pick<Forwarder, 'forward'>,
  {
    hasSynced = true,
    cacheTtl = 30,
    clock = new VirtualClock(),
  }: { hasSynced?: boolean; cacheTtl?: number; clock?: Clock } = {},
) {
  const registry = new Registry();
  const resolver = new Resolver({
    view: { ...newView([newService('far', { type: 'ExternalName', externalName: name })]), hasSynced, changes: 0 },
    zone: { domain: ['cluster', 'local'], ttl: 5 },
    stubDomains: new Map([['corp.test', forwarder]]),
    forwarder,
    cacheTtl,
    metrics: new DnsMetrics(registry),
    clock,
    logger: silentLogger(),
  });
  const ask = async (message = newQuery(name), protocol: Protocol = 'udp'): Promise<Buffer> =>
    await new Promise((resolve) => resolver.resolve(message, protocol, resolve));
  return { registry, ask };
}

const overSockets = (servers: readonly HostPort[]) => newResolver(new Forwarder(servers), { clock: systemClock });

await t.test('a response is cached for its shortest TTL, at most --cache-ttl, and its TTLs count down', async (t) => {
  const cases: [string, packet.Packet, number][] = [
    ['a long TTL', { answers: [a('192.0.2.1')] }, 30],
    ['different TTLs', { answers: [a('192.0.2.1', 20), a('192.0.2.2', 10)] }, 10],
    ["NXDOMAIN with the SOA's minimum", { flags: rcodes.nxDomain, authorities: [soa(20, 7)] }, 7],
    ["no data with the SOA's TTL", { authorities: [soa(8, 20)] }, 8],
  ];
  for (const [title, fields, seconds] of cases) {
    const upstream = scripted(responding(fields));
    const clock = new VirtualClock();
    const { ask } = newResolver(upstream, { clock });
    const observe = async (): Promise<unknown[]> => {
      const response = await ask();
      const { answers = [], authorities = [] } = packet.decode(response);
      return [upstream.queries, rcodeOf(response), ([...answers, ...authorities][0] as { ttl: number }).ttl];
    };
    const rcode = fields.flags ?? 0;
    t.same(await observe(), [1, rcode, seconds], title);
    await clock.advance(seconds * 1000 - 2000);
    t.same(await observe(), [1, rcode, 2]);
    await clock.advance(2000);
    t.same(await observe(), [2, rcode, seconds]);
  }
});

await t.test('errors, truncated responses and responses without a usable TTL are not cached', async (t) => {
  const answers = [a('192.0.2.1')];
  const subnet = newQuery(
    name,
    'A',
    opt({ options: [{ code: 'CLIENT_SUBNET', ip: '192.0.2.0', sourcePrefixLength: 24 }] }),
  );
  const cases: [string, packet.Packet, Buffer?][] = [
    ['TTL 0', { answers: [a('192.0.2.1', 0)] }],
    ['a negative TTL', { answers: [a('192.0.2.1', 2 ** 31)] }],
    ['NXDOMAIN without SOA', { flags: rcodes.nxDomain }],
    ['no data without SOA', {}],
    ['SERVFAIL', { flags: rcodes.servFail, authorities: [soa(9, 9)] }],
    ['an extended error', { answers, ...opt({ extendedRcode: 1 }) }],
    ['truncated', { flags: packet.TRUNCATED_RESPONSE, answers }],
    ['too large', { answers: many(RESPONSE_BYTES_MAX / 16) }],
    ['a client subnet', { answers }, subnet],
  ];
  for (const [title, fields, query] of cases) {
    const upstream = scripted(responding(fields));
    const { ask } = newResolver(upstream);
    await ask(query);
    await ask(query);
    t.equal(upstream.queries, 2, title);
  }
  const upstream = scripted(healthy);
  const { ask } = newResolver(upstream, { cacheTtl: 0 });
  await ask();
  t.match(packet.decode(await ask()).answers, [{ ttl: 300 }], '--cache-ttl=0');
  t.equal(upstream.queries, 2);
});

await t.test('the cache ignores the case of a name, but not the type, EDNS, DO, CD, AD or RD', async (t) => {
  const upstream = scripted(healthy);
  const { ask, registry } = newResolver(upstream);
  const rd = packet.RECURSION_DESIRED;
  const queries = [
    newQuery(name),
    newQuery(name, 'A', opt()),
    newQuery(name, 'A', opt({ flags: packet.DNSSEC_OK })),
    ...[0, rd | packet.CHECKING_DISABLED, rd | packet.AUTHENTIC_DATA].map((each) =>
      newQuery(name, 'A', { flags: each }),
    ),
    // As bytes, these types are the letters A and a.
    newQuery(name, 'UNKNOWN_65'),
    newQuery(name, 'UNKNOWN_97'),
  ];
  for (const query of [...queries, ...queries]) await ask(query);
  const response = await ask(newQuery('A.eXample.TEST', 'A', { id: 99 }), 'tcp');
  t.match(packet.decode(response), {
    id: 99,
    questions: [{ name: 'A.eXample.TEST' }],
    answers: [{ data: '192.0.2.1' }],
  });
  t.equal(upstream.queries, queries.length);
  const metrics = await registry.metrics();
  for (const line of [
    `cache_hits_total{type="success"} ${queries.length + 1}`,
    `cache_misses_total ${queries.length}`,
    `cache_entries{type="success"} ${queries.length}`,
    'cache_entries{type="denial"} 0',
    'dns_do_requests_total{zone="."} 2',
    `dns_request_size_bytes_sum{zone=".",proto="udp"} ${2 * Buffer.concat(queries).length}`,
    `dns_response_size_bytes_sum{zone=".",proto="tcp"} ${response.length}`,
  ])
    t.match(metrics, containing(`coredns_${line}\n`));
  await ask(newQuery('db.Corp.test'));
  t.match(
    await registry.metrics(),
    containing('coredns_dns_requests_total{zone="corp.test.",proto="udp",type="A"} 1\n'),
  );
});

await t.test("a cached response has no other client's cookie, rotates its addresses and fits the client", async (t) => {
  const cookie = opt({ options: [{ code: 10, data: Buffer.alloc(16, 1) }] });
  const upstream = scripted(responding({ answers: many(30), ...cookie }));
  const { ask } = newResolver(upstream);
  const first = dataOf(await ask(newQuery(name, 'A', cookie)));
  const second = await ask(newQuery(name, 'A', opt()));
  t.same(dataOf(second), [...first.slice(1), first[0]]);
  t.same(
    packet.decode(second).additionals?.map((each) => (each as packet.OptAnswer).options),
    [[]],
  );
  const small = packet.decode(await ask(newQuery(name, 'A', opt({ udpPayloadSize: 512 }))));
  t.same([small.flag_tc, small.answers, upstream.queries], [true, [], 1]);
});

await t.test('a full cache evicts the least recently used response', slow, (t) => {
  const cache = new UpstreamCache({ clock: new VirtualClock(), ttlMax: 30 });
  const queryOf = (i: number): Query => readQuery(newQuery(`${i}.test`)) as Query;
  for (let i = 0; i <= RESPONSES_MAX; i++) {
    const query = queryOf(i);
    const response = readResponse(responseTo(query.message, { answers: [a('192.0.2.1')] }), query);
    if (response !== undefined) cache.add(query, response);
    if (i === 5) cache.get(queryOf(0));
  }
  t.same(
    [0, 1, 2, RESPONSES_MAX].map((i) => cache.get(queryOf(i)) !== undefined),
    [true, false, true, true],
  );
  t.end();
});

await t.test(
  'the next resolver is tried after SERVFAIL, REFUSED, a malformed response or a missing route',
  async (t) => {
    const good = await startUpstream(t, healthy);
    const failing = [
      await startUpstream(t, responding({ flags: rcodes.servFail })),
      await startUpstream(t, responding({ flags: rcodes.refused, questions: [] })),
      await startUpstream(t, (query) => healthy(query).map((each) => each.subarray(0, -1))),
      // The kernel refuses to connect to a broadcast address.
      { host: '127.255.255.255', port: good.port },
    ];
    for (const protocol of ['udp', 'tcp'] as const) {
      t.same(dataOf(await overSockets([...failing, good]).ask(newQuery(name), protocol)), ['192.0.2.1'], protocol);
      t.equal(rcodeOf(await overSockets(failing).ask(newQuery(name), protocol)), rcodes.refused, 'the last response');
    }
    const denying = await startUpstream(t, responding({ flags: rcodes.nxDomain }));
    t.equal(rcodeOf(await overSockets([denying, good]).ask()), rcodes.nxDomain, 'NXDOMAIN is final');
  },
);

await t.test('a response to another question is ignored', async (t) => {
  const other = responding({ questions: [{ name: 'b.example.test', type: 'A' }], answers: [a('192.0.2.66')] });
  const upstream = await startUpstream(t, (query) => [...other(query), ...healthy(query)]);
  t.same(dataOf(await overSockets([upstream]).ask()), ['192.0.2.1']);
});

await t.test("an ExternalName's target is fetched over TCP if it is truncated, and cached", async (t) => {
  const upstream = scripted((query, protocol) => [
    responseTo(query, protocol === 'udp' ? { flags: packet.TRUNCATED_RESPONSE } : { answers: many(100) }),
  ]);
  const { ask } = newResolver(upstream);
  for (let i = 0; i < 2; i++) t.equal(dataOf(await ask(newQuery('far.default.svc.cluster.local'), 'tcp')).length, 101);
  t.equal(upstream.queries, 2);
});

await t.test('before the informers have synced, only names that cannot be in the cluster are forwarded', async (t) => {
  const { ask } = newResolver(scripted(healthy), { hasSynced: false });
  t.same(dataOf(await ask()), ['192.0.2.1']);
  t.equal(rcodeOf(await ask(newQuery('7.0.96.10.in-addr.arpa', 'PTR'))), rcodes.servFail);
  t.equal(rcodeOf(await ask(newQuery('web.default.svc.cluster.local'))), rcodes.servFail);
});

await t.test('an IPv6 nameserver may have a zone', async (t) => {
  const file = join(t.testdir(), 'resolv.conf');
  writeFileSync(file, 'nameserver 192.0.2.53\nnameserver fe80::1%eth0 # the router\n');
  const parse = async (forward: string): Promise<unknown> =>
    (await toOptions(parseFlags(flags, ['--master=http://127.0.0.1:1', `--forward=${forward}`]), testEnvironment()))
      .forward;
  t.same(await parse(`${file},[FE80::2%br-0.1]:5353`), [
    { host: '192.0.2.53', port: 53 },
    { host: 'fe80::1%eth0', port: 53 },
    { host: 'fe80::2%br-0.1', port: 5353 },
  ]);
  for (const text of ['192.0.2.53%eth0', '192.0.2.53:53%eth0', 'fe80::1%'])
    await t.rejects(parse(text), /--forward/u, text);
});

await t.test('resolv.conf is read again, and its last servers stay while it is empty or missing', async (t) => {
  const file = join(t.testdir(), 'resolv.conf');
  writeFileSync(file, '');
  const clock = new VirtualClock();
  const values = parseFlags(flags, ['--master=http://127.0.0.1:1', `--forward=${file}`]);
  const { currentForward } = await toOptions(values, { ...testEnvironment(), clock });
  const serversAfter = async (change: () => void): Promise<unknown> => {
    change();
    await clock.advance(5000);
    return currentForward?.().map(({ host }) => host);
  };
  t.same(await serversAfter(() => writeFileSync(file, 'nameserver 192.0.2.1\n')), ['192.0.2.1']);
  t.same(await serversAfter(() => writeFileSync(file, 'nameserver 192.0.2.2\n')), ['192.0.2.2']);
  t.same(await serversAfter(() => writeFileSync(file, '')), ['192.0.2.2']);
  t.same(await serversAfter(() => rmSync(file)), ['192.0.2.2']);
});
