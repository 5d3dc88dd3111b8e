// No stored object, query or upstream response may end the server, produce a malformed answer or affect another name.
import assert from 'node:assert';
import packet from 'dns-packet';
import fc from 'fast-check';
import { pino } from 'pino';
import { Registry } from 'prom-client';
import t from '@naru/testkit/tap';
import { propertyRuns, scaled } from '@naru/testkit/scale';
import { endpointSlices, services, type EndpointSlice, type Service, type Stored } from '@naru/api';
import { RestClient } from '@naru/client';
import { systemClock } from '@naru/component';
import { FakeApiServer, oddObjects, settle, testEnvironment } from '@naru/testkit';
import { Forwarder, type Protocol } from '../src/forwarder.ts';
import { readQuery } from '../src/message/query.ts';
import { rcodes } from '../src/message/resource-record.ts';
import { DnsMetrics } from '../src/metrics.ts';
import type { ClusterView } from '../src/plan/cluster-names.ts';
import { Resolver } from '../src/resolver.ts';
import { start } from '../src/server.ts';
import { ask, dataOf, newQuery, rcodeOf, responseTo, startUpstream } from './exchange.ts';
import { newService, newSlice, newView } from './fixtures.ts';

const zone = { domain: ['cluster', 'local'], ttl: 5 };
const neighbour = newService('web', { clusterIP: '10.96.0.7', ports: [{ port: 80 }] });
const neighbourQuery = newQuery('web.default.svc.cluster.local');
const protocols = fc.constantFrom<Protocol>('udp', 'tcp');

function newResolver(view: ClusterView, forwarder?: Forwarder) {
  const errors: string[] = [];
  const resolver = new Resolver({
    view: { ...view, hasSynced: true, changes: 0 },
    zone,
    forwarder,
    metrics: new DnsMetrics(new Registry()),
    clock: systemClock,
    logger: pino({ level: 'error' }, { write: (line) => errors.push(line) }),
  });
  const resolve = async (message: Buffer, protocol: Protocol = 'udp'): Promise<Buffer> => {
    const answer = await new Promise<Buffer>((reply) => resolver.resolve(message, protocol, reply));
    assert.equal(packet.decode(answer).id, message.readUInt16BE(0));
    assert.ok(protocol === 'tcp' || answer.length <= 1232);
    return answer;
  };
  return { resolve, errors };
}

await t.test('objects that DNS cannot express get well-formed answers without their records', async (t) => {
  await using api = new FakeApiServer();
  await using client = new RestClient(api.access);
  const options = { namespace: 'default' };
  const long = newService('long', { type: 'ExternalName', externalName: `${'a'.repeat(70)}.example.test` });
  const headless = ['db', 'old'].map((name) => newService(name, { clusterIP: 'None' }));
  for (const each of [neighbour, long, ...headless]) await client.create(services, each, options);
  const ports = [
    { name: 'bad', port: 80_800 },
    { name: 'good', port: 80 },
  ];
  for (const each of [
    newSlice('db', [{ addresses: ['db.example.test'] }], { addressType: 'FQDN' }),
    { ...newSlice('', [{ addresses: ['10.9.9.9'] }]), metadata: { name: 'of-no-service' } },
    newSlice('old', [{ addresses: ['not an address'] }, { addresses: ['10.9.9.1'], hostname: 'a..b' }], { ports }),
  ])
    await client.create(endpointSlices, each, options);
  const warnings = new Map<string, string[]>();
  const write = (line: string): void => {
    const { key, skipped } = JSON.parse(line) as { key: string; skipped: string[] };
    warnings.set(key, skipped);
  };
  await using running = await start(
    {
      api: api.access,
      zone,
      addresses: [{ host: '127.0.0.1', port: 0 }],
      forward: [],
      service: undefined,
      healthz: undefined,
    },
    testEnvironment({ logger: pino({ level: 'warn' }, { write }) }),
  );
  const resolve = async (name: string, type?: string): Promise<[number, unknown[]]> => {
    const answer = await ask(running.ports[0] ?? 0, newQuery(name, type));
    return [rcodeOf(answer), dataOf(answer)];
  };
  await settle();
  t.same(await resolve('db.default.svc.cluster.local'), [rcodes.nxDomain, []]);
  t.same(await resolve('long.default.svc.cluster.local'), [rcodes.nxDomain, []]);
  t.same(await resolve('9.9.9.10.in-addr.arpa', 'PTR'), [rcodes.refused, []]);
  t.same(await resolve('old.default.svc.cluster.local', 'SRV'), [
    rcodes.noError,
    [{ priority: 0, weight: 100, port: 80, target: '10-9-9-1.old.default.svc.cluster.local' }],
  ]);
  t.same(await resolve('web.default.svc.cluster.local'), [rcodes.noError, ['10.96.0.7']]);
  t.same(warnings.get('default/old-1'), ['address "not an address"', 'hostname "a..b"', 'port 80800']);
  t.match(warnings.get('default/long'), [/^externalName/u]);
});

await t.test('a query that fails gets SERVFAIL, and the next one is answered', async (t) => {
  const view = newView([neighbour]);
  const unchecked = newService('bad', { type: 'ExternalName', externalName: 'a'.repeat(70) });
  const { resolve, errors } = newResolver({
    ...view,
    service: (namespace, name) => (name === 'bad' ? unchecked : view.service(namespace, name)),
  });
  t.equal(rcodeOf(await resolve(newQuery('bad.default.svc.cluster.local'))), rcodes.servFail);
  t.match(errors, [/invalid name/u]);
  t.same(dataOf(await resolve(neighbourQuery)), ['10.96.0.7']);
});

/** The names under which the objects could have records. */
function namesOf(all: readonly Stored<Service>[], slices: readonly EndpointSlice[]): string[] {
  const bases = all.map(({ metadata }) => `${metadata.name}.${metadata.namespace}.svc.cluster.local`);
  const addresses = [
    ...all.flatMap(({ spec }) => spec?.clusterIPs ?? []),
    ...slices.flatMap(({ endpoints }) => (endpoints ?? []).flatMap((each) => each.addresses)),
  ].filter((each) => /^\d+(?:\.\d+){3}$/u.test(each));
  return [
    ...bases.flatMap((base) => ['', 'h.', '_http._tcp.', '_tcp.'].map((prefix) => prefix + base)),
    ...addresses.map((each) => `${each.split('.').toReversed().join('.')}.in-addr.arpa`),
  ];
}

await t.test('whatever objects are stored, every name gets a well-formed answer', async (t) => {
  const { service, endpointSlice } = oddObjects();
  let records = 0;
  const property = fc.asyncProperty(
    fc.array(service),
    fc.array(endpointSlice, { minLength: 5 }),
    protocols,
    async (all, slices, protocol) => {
      const { resolve, errors } = newResolver(newView([...all, neighbour], slices));
      for (const name of new Set(namesOf(all, slices)))
        for (const type of ['ANY', 'SRV', 'CNAME'])
          records += dataOf(await resolve(newQuery(name, type), protocol)).length;
      assert.deepEqual(errors, []);
      assert.deepEqual(dataOf(await resolve(neighbourQuery)), ['10.96.0.7']);
    },
  );
  await fc.assert(property, propertyRuns(50));
  t.ok(records > scaled(170), `${records} records were served`);
});

/** Changes to a few bytes, some of them to the values that start a compression pointer or end a name, and a cut. */
const damage = fc.record({
  changes: fc.array(fc.tuple(fc.nat(2000), fc.oneof(fc.nat(255), fc.constantFrom(0, 1, 12, 0xc0))), { maxLength: 3 }),
  cut: fc.oneof(fc.constant(0), fc.constant(0), fc.nat(30)),
});

function damaged(message: Buffer, { changes, cut }: { changes: [number, number][]; cut: number }): Buffer {
  const copy = Buffer.from(message);
  for (const [at, value] of changes) copy[at % copy.length] = value;
  return copy.subarray(0, Math.max(0, copy.length - cut));
}

await t.test('whatever bytes a client sends, the answer is well-formed', async (t) => {
  const { resolve, errors } = newResolver(newView([neighbour]));
  const withEdns = newQuery('web.default.svc.cluster.local', 'SRV', {
    additionals: [{ type: 'OPT', name: '.' } as packet.Answer],
  });
  // The question is a pointer to the message ID, which differs in the response.
  const intoHeader = Buffer.from('000001000001000000000000c00200010001', 'hex');
  const messages = fc.oneof(
    fc
      .tuple(fc.constantFrom(neighbourQuery, withEdns, intoHeader), damage)
      .map(([message, how]) => damaged(message, how)),
    fc.uint8Array({ maxLength: 64, size: 'max' }).map((bytes) => Buffer.from(bytes)),
  );
  let answered = 0;
  const property = fc.asyncProperty(messages, protocols, async (message, protocol) => {
    if (readQuery(message) === undefined) return;
    await resolve(message, protocol);
    answered++;
  });
  await fc.assert(property, propertyRuns(1000));
  t.ok(answered > scaled(350));
  t.same(errors, []);
  t.same(dataOf(await resolve(neighbourQuery)), ['10.96.0.7']);
});

await t.test('whatever an upstream resolver sends, the answer is well-formed, fresh or cached', async (t) => {
  const name = 'a.example.test';
  const record = fc.constantFrom<packet.Answer>(
    { type: 'A', name, ttl: 60, data: '192.0.2.1' },
    { type: 'AAAA', name, ttl: 60, data: '2001:db8::1' },
    { type: 'CNAME', name, ttl: 60, data: 'b.example.test' },
    { type: 'MX', name, ttl: 60, data: { exchange: name } },
    { type: 'TXT', name, ttl: 60, data: ['x'.repeat(250), 'y'] },
    { type: 'SRV', name, ttl: 60, data: { port: 1, target: name } },
    { type: 'SOA', name, ttl: 60, data: { mname: name, rname: name, minimum: 9 } },
    { type: 'OPT', name: '.' } as packet.Answer,
  );
  const records = fc.array(record, { maxLength: 3 });
  const flags = fc.constantFrom(0, 0, 0, rcodes.nxDomain, rcodes.servFail, packet.TRUNCATED_RESPONSE);
  const response = fc.record({ flags, answers: records, authorities: records, additionals: records });
  const upstream = await startUpstream(t, () => []);
  const view = newView([neighbour, newService('far', { type: 'ExternalName', externalName: name })]);
  const seen = new Set<number>();
  const property = fc.asyncProperty(response, damage, protocols, async (fields, how, protocol) => {
    // The second message saves waiting for the timeout when the first is ignored.
    upstream.respond = (query) => [
      damaged(responseTo(query, fields), how),
      responseTo(query, { flags: rcodes.refused }),
    ];
    const { resolve, errors } = newResolver(view, new Forwarder([upstream]));
    for (const asked of [name, name, 'far.default.svc.cluster.local'])
      seen.add(rcodeOf(await resolve(newQuery(asked), protocol)));
    assert.deepEqual(errors, []);
    assert.deepEqual(dataOf(await resolve(neighbourQuery)), ['10.96.0.7']);
  });
  await fc.assert(property, propertyRuns(100));
  t.ok([rcodes.noError, rcodes.nxDomain, rcodes.servFail, rcodes.refused].every((rcode) => seen.has(rcode)));
});
