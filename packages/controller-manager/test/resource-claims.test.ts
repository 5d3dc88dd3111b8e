import t from '@naru/testkit/tap';
import {
  pods,
  resourceClaims,
  resourceClaimTemplates,
  resourceSlices,
  formatTime,
  type Pod,
  type ResourceClaim,
  type Stored,
} from '@naru/api';
import { settle } from '@naru/testkit';
import { CLAIM_FINALIZER, claimFromTemplate, planClaim } from '../src/resourceclaim/plan.ts';
import { DeviceTaintEvictionController } from '../src/resourceclaim/device-taint-eviction-controller.ts';
import { ResourceClaimController } from '../src/resourceclaim/resource-claim-controller.ts';
import { Running } from './running.ts';

const namespace = 'default';
const apiVersion = 'resource.k8s.io/v1';
const spec = { devices: { requests: [{ name: 'r', exactly: { deviceClassName: 'gpu' } }] } };
const template = {
  apiVersion,
  kind: 'ResourceClaimTemplate',
  metadata: { name: 'gpu', namespace },
  spec: { metadata: { labels: { a: 'b' }, annotations: { c: 'd' } }, spec },
};
const allocation = { devices: { results: [{ request: 'r', driver: 'a.test', pool: 'p', device: 'd' }] } };
const fromTemplate = { resourceClaims: [{ name: 'e', resourceClaimTemplateName: 'gpu' }] };
const sharing = { resourceClaims: [{ name: 'e', resourceClaimName: 'shared' }] };
const onNode = { nodeName: 'n1' };

const pod = (name: string, rest: object, metadata: object = {}): Stored<Pod> =>
  ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace, uid: name, ...metadata },
    spec: { containers: [], ...rest },
  }) as Pod as Stored<Pod>;
const consumer = ({ metadata: { name, uid } }: Stored<Pod>): object => ({ resource: 'pods', name, uid });
const claim = (status: object, metadata: object = {}): ResourceClaim => ({
  apiVersion,
  kind: 'ResourceClaim',
  metadata: { name: 'shared', namespace, finalizers: [CLAIM_FINALIZER], ...metadata },
  spec,
  status,
});

const start = async (): Promise<Running> => await Running.start((context) => [new ResourceClaimController(context)]);

async function claimsOf({ client }: Running): Promise<readonly Stored<ResourceClaim>[]> {
  await settle();
  return (await client.list(resourceClaims)).items;
}

async function recorded({ client }: Running, name: string): Promise<unknown> {
  const { status } = await client.get(pods, name, { namespace });
  return status?.resourceClaimStatuses?.map((each) => `${each.name} ${each.resourceClaimName}`).toSorted();
}

await t.test('a generated name is valid, and shows both the pod and the entry', (t) => {
  const nameOf = (podName: string, entry: string): string =>
    claimFromTemplate(pod(podName, {}), entry, template, 0).metadata.name;
  t.match(nameOf('web', 'gpu'), /^web-gpu-[a-z\d]{5}$/u);
  t.match(nameOf('p'.repeat(60), 'e'.repeat(60)), /^p{28}-e{28}[a-z\d]{5}$/u);
  t.match(nameOf('p'.repeat(253), 'e'), /^p{56}-e[a-z\d]{5}$/u);
  t.match(nameOf(`${'p'.repeat(27)}.${'p'.repeat(32)}`, 'e'.repeat(60)), /^p{27}-e/u, 'no hyphen follows a dot');
  t.end();
});

await t.test('the plan reserves, releases and deletes', (t) => {
  const [a, b] = [pod('a', { ...sharing, ...onNode }), pod('b', { ...sharing, ...onNode })];
  const deleted = { deletionTimestamp: '2026-01-01T00:00:00Z' };
  const owned = { ownerReferences: [{ apiVersion: 'v1', kind: 'Pod', name: 'a', uid: 'a', controller: true }] };
  const reserved = (...consumers: object[]): object => ({ allocation, reservedFor: consumers });
  const ofA = reserved(consumer(a));
  const other = { apiGroup: 'a.test', resource: 'pods', name: 'x', uid: 'x' };
  const many = Array.from({ length: 255 }, (_, i) => ({ ...other, uid: `x${i}` }));
  const stranger = {
    ...pod('c', { ...fromTemplate, ...onNode }),
    status: { resourceClaimStatuses: [{ name: 'e', resourceClaimName: 'shared' }] },
  };
  const released = { status: {}, removesFinalizer: true };
  const cases: Record<string, readonly [ResourceClaim, Stored<Pod>[], string[], object]> = {
    'a bound pod is added': [claim(ofA), [a, b], [], { status: reserved(consumer(a), consumer(b)) }],
    'up to the limit': [claim(reserved(...many)), [a, b], [], { status: reserved(...many, consumer(a)) }],
    'not an unbound pod': [claim({ allocation }), [pod('c', sharing)], [], {}],
    'not a terminating pod': [claim({ allocation }), [pod('c', { ...sharing, ...onNode }, deleted)], [], {}],
    'not to the generated claim of another pod': [claim({ allocation }, owned), [stranger], [], {}],
    'not before the allocation': [claim({}), [a], [], {}],
    'not to a terminating claim': [claim(ofA, deleted), [a, b], [], {}],
    'other consumers stay': [claim(reserved(consumer(a), other)), [], ['a'], { status: reserved(other) }],
    'the last consumer deallocates': [claim(ofA), [], ['a'], released],
    'unless another controller allocated': [claim(ofA, { finalizers: [] }), [], ['a'], { status: { allocation } }],
    'an unused claim is deallocated when it is deleted': [claim({ allocation }, deleted), [], [], released],
    'or only loses its finalizer': [claim({}, deleted), [], [], { removesFinalizer: true }],
    'a claim ends with its owner': [claim(ofA, owned), [], ['a'], { ...released, deletes: true }],
    'unless it is in use': [claim(reserved(consumer(b)), owned), [b], ['a'], {}],
  };
  const nothing = { status: undefined, removesFinalizer: false, deletes: false };
  for (const [name, [given, users, done, expected]] of Object.entries(cases))
    t.strictSame(planClaim(given, users, new Set(done)), { ...nothing, ...expected }, name);
  t.end();
});

await t.test('a claim is generated from its template, replaced if it is lost, and deleted with the pod', async (t) => {
  await using running = await start();
  const { client } = running;
  const created = await client.create(pods, pod('web', fromTemplate));
  await settle();
  t.same(await running.reasons('web'), ['FailedResourceClaimCreation']);
  await client.create(resourceClaimTemplates, template);
  const [first] = await claimsOf(running);
  const name = first?.metadata.name ?? '';
  t.match(first, {
    metadata: {
      generateName: 'web-e-',
      labels: { a: 'b' },
      annotations: { c: 'd', 'resource.kubernetes.io/pod-claim-name': 'e' },
      ownerReferences: [{ kind: 'Pod', name: 'web', uid: created.metadata.uid, controller: true }],
    },
    spec,
  });
  t.same(await recorded(running, 'web'), [`e ${name}`]);

  await client.delete(resourceClaims, name, { namespace });
  t.equal((await claimsOf(running)).length, 1, 'a deleted claim is replaced');
  await client.patch(resourceClaims, name, 'merge', { metadata: { ownerReferences: null } }, { namespace });
  const successor = (await claimsOf(running)).find(({ metadata }) => metadata.name !== name);
  t.same(await recorded(running, 'web'), [`e ${successor?.metadata.name}`], 'and so is an orphaned one');

  await running.end(created, 0);
  t.same(
    (await claimsOf(running)).map(({ metadata }) => metadata.name),
    [name],
  );
});

await t.test('no claim is duplicated after a failed status write with a stale cache', async (t) => {
  await using running = await start();
  const { client, server, clock } = running;
  await client.create(resourceClaimTemplates, template);
  server.reactor = ({ method, path }, response) => {
    if (method === 'POST' && path.endsWith('/resourceclaims')) server.holdWatches();
    return method === 'PATCH' && response.writeHead(500).end().writableEnded;
  };
  const entries = ['e', 'f'].map((name) => ({ name, resourceClaimTemplateName: 'gpu' }));
  await client.create(pods, pod('web', { resourceClaims: entries }));
  await clock.advance(1000);
  server.reactor = undefined;
  await clock.advance(5000);
  const [e, f, ...more] = (await claimsOf(running)).map(({ metadata }) => metadata.name).toSorted();
  t.same(more, []);
  t.same(await recorded(running, 'web'), [`e ${e}`, `f ${f}`]);
});

await t.test('the search for a free name is bounded', async (t) => {
  await using running = await start();
  const { client } = running;
  const created = await client.create(pods, pod('web', fromTemplate));
  for (let collisions = 0; collisions < 8; collisions++) {
    const { name } = claimFromTemplate(created, 'e', template, collisions).metadata;
    await client.create(resourceClaims, claim({}, { name }));
  }
  await client.create(resourceClaimTemplates, template);
  t.equal((await claimsOf(running)).length, 8);
  t.equal(await recorded(running, 'web'), undefined);
});

await t.test('a shared claim stays allocated until its last pod is finished or deleted', async (t) => {
  await using running = await start();
  const { client } = running;
  const consumers = async (): Promise<unknown> =>
    (await claimsOf(running))[0]?.status?.reservedFor?.map(({ name }) => name);
  const a = await client.create(pods, pod('a', { ...sharing, ...onNode }));
  await client.create(resourceClaims, claim({ allocation }));
  await settle();
  await client.create(pods, pod('b', { ...sharing, ...onNode }));
  t.same(await consumers(), ['a', 'b']);
  await running.end(a, 1);
  t.same(await consumers(), ['b']);
  await client.delete(pods, 'b', { namespace });
  const [released] = await claimsOf(running);
  t.same([released?.status, released?.metadata.finalizers], [{}, []]);
});

await t.test('a reservation is kept for a pod that the cache lacks, until the server lacks it too', async (t) => {
  await using running = await start();
  const { client, server, clock } = running;
  const unseen = pod('unseen', sharing);
  server.reactor = ({ path }, response) =>
    path.endsWith('/pods/unseen') &&
    response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(unseen)).writableEnded;
  await client.create(resourceClaims, claim({ allocation, reservedFor: [consumer(unseen)] }));
  t.match((await claimsOf(running))[0]?.status, { allocation });
  server.reactor = undefined;
  await clock.advance(10_000);
  t.same((await claimsOf(running))[0]?.status, {});
});

for (const [outcome, limits, left] of [
  ['evicts its pods when their shortest toleration expires', [600, 60], 0],
  ['spares its pods if any toleration has no limit', [60, undefined], 1],
] as const)
  await t.test(`a device's NoExecute taint ${outcome}`, async (t) => {
    await using running = await Running.start((context) => [new DeviceTaintEvictionController(context)]);
    const { client, clock } = running;
    const user = await client.create(pods, pod('user', { ...sharing, ...onNode }), { namespace });
    const tolerations = limits.map((seconds) => ({
      key: 'broken',
      operator: 'Exists',
      effect: 'NoExecute',
      ...(seconds === undefined ? {} : { tolerationSeconds: seconds }),
    }));
    const results = allocation.devices.results.map((each) => ({ ...each, tolerations }));
    const status = { allocation: { devices: { results } }, reservedFor: [consumer(user)] };
    await client.create(resourceClaims, claim(status), { namespace });
    const taints = [{ key: 'broken', effect: 'NoExecute', timeAdded: formatTime(clock.now()) }];
    await client.create(resourceSlices, {
      apiVersion,
      kind: 'ResourceSlice',
      metadata: { name: 'slice' },
      spec: {
        driver: 'a.test',
        pool: { name: 'p', generation: 1, resourceSliceCount: 1 },
        devices: [{ name: 'd', taints }],
      },
    });
    const remaining = async () =>
      (await client.list(pods)).items.filter(({ metadata }) => !metadata.deletionTimestamp).length;
    await clock.advance(58_000);
    t.equal(await remaining(), 1);
    await clock.advance(2000);
    t.equal(await remaining(), left);
  });
