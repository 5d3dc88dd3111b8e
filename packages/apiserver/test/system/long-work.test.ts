// Long work beside other requests. The tests make its steps look slow, and count them. They replace the process's time and singletons.
import { EventEmitter, once } from 'node:events';
import t, { type Test } from '@naru/testkit/tap';
import { settle } from '@naru/testkit';
import { protobufCodec } from '../../src/protobuf/protobuf-codec.ts';
import { customResourceDefinitionStrategy } from '../../src/registry/strategies/apiextensions/custom-resource-definition.ts';
import type { Strategy } from '../../src/registry/strategy.ts';
import { ApiFixture, startVirtualStore } from '../api-fixture.ts';

const OBJECTS = 600;
const MAPS = '/api/v1/namespaces/default/configmaps';
const greedy = { token: 'joe', headers: { accept: 'application/vnd.kubernetes.protobuf' } };

await using store = await startVirtualStore();
await using api = await ApiFixture.start(store, { authorizationModes: ['AlwaysAllow'] });
for (let i = 0; i < OBJECTS; i += 50)
  await Promise.all(
    Array.from(
      { length: 50 },
      async (_, j) => await api.request('POST', MAPS, { body: { metadata: { name: `m${i + j}` } } }),
    ),
  );

/** The time that the server's slices are measured in. Only the slow steps advance it. */
let nowMs = performance.now();
performance.now = () => nowMs;

function countEncodings(test: Test, eachMs: number): EventEmitter & { count: number } {
  const counter = Object.assign(new EventEmitter(), { count: 0 });
  const encode = protobufCodec.transcodeMessage.bind(protobufCodec);
  protobufCodec.transcodeMessage = (json, typeMeta) => {
    if (typeMeta.kind === 'ConfigMap') counter.emit('count', ++counter.count);
    nowMs += eachMs;
    return encode(json, typeMeta);
  };
  test.teardown(() => void (protobufCodec.transcodeMessage = encode));
  return counter;
}

for (const [what, path] of [
  ['lists', MAPS],
  ['the initial events of watches', `${MAPS}?watch=1`],
] as const)
  await t.test(`${what} leave the thread to a Lease write, and stop when their client leaves`, async (t) => {
    const encoded = countEncodings(t, 2);
    const requests = Array.from({ length: 10 }, () =>
      api
        .open('GET', path, greedy)
        .on('error', () => undefined)
        .end(),
    );
    await once(encoded, 'count');
    const lease = await api.request('POST', '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases', {
      body: { metadata: { generateName: 'leader-' } },
    });
    t.equal(lease.status, 201);
    t.ok(encoded.count < OBJECTS / 2, `the write did not wait for even one list: ${encoded.count} objects`);
    for (const request of requests) request.destroy();
    await settle();
    t.ok(encoded.count < OBJECTS, `no list went on to its end: ${encoded.count} objects`);
  });

await t.test('concurrent protobuf lists encode each object once, and a changed object again', async (t) => {
  await store.clock.advance(15_000);
  const encoded = countEncodings(t, 0);
  const lists = await Promise.all(Array.from({ length: 10 }, async () => await api.request('GET', MAPS, greedy)));
  t.equal(encoded.count, OBJECTS);
  t.equal(new Set(lists.map(({ text }) => text)).size, 1);
  await api.request('PUT', `${MAPS}/m7`, { body: { metadata: { name: 'm7' }, data: { a: 'changed' } } });
  t.match((await api.request('GET', MAPS, greedy)).text, /changed/u);
  t.equal(encoded.count, OBJECTS + 1);
});

await t.test(
  'the passes over a CRD take separate turns of the event loop, however many CRDs are written',
  async (t) => {
    const original: Strategy = { ...customResourceDefinitionStrategy };
    t.teardown(() => void Object.assign(customResourceDefinitionStrategy, original));
    const passes = { inThisTurn: 0, most: 0, all: 0 };
    const onTurn = (): void => {
      passes.inThisTurn = 0;
      ticker = setImmediate(onTurn);
    };
    let ticker = setImmediate(onTurn);
    t.teardown(() => clearImmediate(ticker));
    const pass = (): void => {
      passes.most = Math.max(passes.most, ++passes.inThisTurn);
      passes.all++;
      nowMs += 25;
    };
    const slowed: Strategy = {
      applyDefaults(object) {
        pass();
        original.applyDefaults?.(object);
      },
      validate(object, context) {
        pass();
        return original.validate?.(object, context) ?? [];
      },
    };
    Object.assign(customResourceDefinitionStrategy, slowed);
    const create = async (group: string): Promise<number> => {
      const versions = [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } }];
      const spec = { group, scope: 'Cluster', names: { plural: 'things', kind: 'Thing' }, versions };
      const body = { metadata: { name: `things.${group}` }, spec };
      return (await api.request('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', { body })).status;
    };
    t.strictSame(await Promise.all(['a.test', 'b.test', 'c.test'].map(create)), [201, 201, 201]);
    await api.server.caughtUp();
    t.ok(passes.all >= 6);
    t.equal(passes.most, 1);
  },
);
