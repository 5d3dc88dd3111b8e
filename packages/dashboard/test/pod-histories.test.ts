import t from '@naru/testkit/tap';
import { applyMergePatch, type CoreEvent, type JsonObject, type Pod, type PodStatus, type Stored } from '@naru/api';
import { describeDifference, differences } from '../src/model/object-diff.ts';
import { PodHistories, STEPS_MAX, STEPS_PER_OBJECT_MAX } from '../src/model/pod-histories.ts';
import { failureOf } from '../src/model/pod-progress.ts';
import type { PodLife } from '../src/protocol.ts';

/** A store that gives each write the next revision, and shows it to the histories 10 ms after the last one. */
function observedStore() {
  const histories = new PodHistories();
  const objects = new Map<string, Stored>();
  let revision = 0;
  const write = (kind: string, name: string, patch: JsonObject, { isObserved = true } = {}): Stored => {
    const before = objects.get(name);
    const generation = (before?.metadata.generation ?? 0) + ('spec' in patch ? 1 : 0);
    const metadata = { name, namespace: 'default', uid: name, generation, resourceVersion: String(++revision) };
    const after = applyMergePatch(applyMergePatch({ ...before }, patch), { kind, metadata }) as JsonObject & Stored;
    objects.set(name, after);
    if (isObserved) histories.observe({ before, after, atMs: 10 * revision });
    return after;
  };
  const lifeOf = (name: string, events: readonly Stored[] = []): PodLife | undefined => {
    const pod = objects.get(name);
    const current = pod && { pod, events: events as Stored<CoreEvent>[], isEndpoint: false };
    return histories.lifeOf(name, current);
  };
  return { histories, write, lifeOf };
}

const managed = (manager: string, fieldsV1: object): JsonObject => ({ manager, fieldsV1 });
const ownedBy = (uid: string, ...managedFields: JsonObject[]): JsonObject => ({
  ownerReferences: [{ uid, controller: true }],
  managedFields,
});
const replicas = { 'f:spec': { 'f:replicas': {} } };
const byController = managed('kube-controller-manager', { 'f:spec': { 'f:replicas': {}, 'f:hostname': {} } });
const byKubelet = managed('kubelet', { 'f:status': { 'f:conditions': { 'k:{"type":"Ready"}': { 'f:status': {} } } } });
const eventOn = (uid: string, reason: string, more: JsonObject = {}): JsonObject => ({
  involvedObject: { kind: 'Pod', uid },
  reason,
  ...more,
});
const summary = (life: PodLife | undefined): string[] =>
  life?.steps.map(({ kind, object, author }) => `${kind} ${object.name} ${author?.actor ?? '?'}`) ?? [];

await t.test("a pod's steps run from the request to the endpoints, each with its author", async (t) => {
  const { write, lifeOf } = observedStore();
  write('Deployment', 'web', { metadata: { managedFields: [managed('kubectl', replicas)] }, spec: { replicas: 1 } });
  write('ReplicaSet', 'web-1', { metadata: ownedBy('web', byController), spec: { replicas: 1 } });
  write('Pod', 'a', { metadata: ownedBy('web-1', byController), spec: { hostname: 'a' } });
  write('Deployment', 'web', { spec: { replicas: 2 } });
  write('Pod', 'a', { spec: { nodeName: 'node-1' } });
  t.equal(summary(lifeOf('a')).at(-1), 'bound a ?', "a binding's author is not guessed");
  write('Event', 'e', eventOn('a', 'Scheduled', { reportingComponent: 'default-scheduler' }));
  write('Pod', 'a', {
    metadata: { managedFields: [byController, byKubelet] },
    status: { conditions: [{ type: 'Ready', status: 'True' }] },
  });
  write('EndpointSlice', 'slice', {
    metadata: { managedFields: [managed('endpointslice-controller', { 'f:endpoints': {} })] },
    endpoints: [{ addresses: ['10.0.0.1'], conditions: { ready: true }, targetRef: { uid: 'a' } }],
  });
  const life = lifeOf('a');
  t.strictSame(summary(life), [
    'requested web client',
    'noticed web-1 controller',
    'created a controller',
    'bound a scheduler',
    'scheduled e scheduler',
    'ready a kubelet',
    'addedToEndpoints slice controller',
  ]);
  t.match(life?.steps[3], {
    atMs: 50,
    revision: 5,
    changes: [{ path: 'metadata.generation' }, { path: 'spec.nodeName', after: 'node-1' }],
  });

  write('Pod', 'a', { metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } });
  write('Pod', 'b', { metadata: ownedBy('web-1', byController), spec: { hostname: 'b' } });
  t.strictSame(
    summary(lifeOf('b')),
    ['requested a ?', 'created b controller'],
    'a replacement starts with the deletion',
  );
});

await t.test('a pod from before the watch has only its Events, and says where it is stuck', async (t) => {
  const { write, lifeOf } = observedStore();
  const unobserved = { isObserved: false };
  const waiting = { reason: 'ImagePullBackOff', message: 'Back-off pulling image "x"' };
  write('Pod', 'a', { spec: { nodeName: 'n' }, status: { containerStatuses: [{ state: { waiting } }] } }, unobserved);
  const event = write('Event', 'e', eventOn('a', 'Pulling', { lastTimestamp: '1970-01-01T00:00:07Z' }), unobserved);
  t.match(lifeOf('a', [event]), {
    fromStart: false,
    steps: [{ kind: 'pulling', approximate: true, atMs: 7000 }],
    reached: ['created', 'bound'],
    waiting: { stage: 'started', ...waiting },
  });
  write('Pod', 'a', { status: { containerStatuses: [{ state: { running: {} } }] } });
  const probe = write('Event', 'p', eventOn('a', 'Unhealthy', { type: 'Warning', message: 'probe failed' }));
  t.strictSame(lifeOf('a', [event, probe])?.waiting, { stage: 'ready', reason: 'Unhealthy', message: 'probe failed' });
});

await t.test('a failed pod waits for nothing, and has the cause of its failure', async (t) => {
  const { write, lifeOf } = observedStore();
  const containerStatuses = [{ name: 'app', state: { terminated: { reason: 'Error', exitCode: 3 } } }];
  write('Pod', 'a', { spec: { nodeName: 'n' }, status: { phase: 'Failed', containerStatuses } });
  t.equal(lifeOf('a')?.waiting, undefined);
  t.strictSame(lifeOf('a')?.failure, { reason: 'Error', message: 'container app exited with code 3' });
  write('Pod', 'a', { status: { reason: 'Evicted', message: 'low on memory' } });
  t.strictSame(lifeOf('a')?.failure, { reason: 'Evicted', message: 'low on memory' });
});

await t.test('histories are bounded for each pod and in all', async (t) => {
  const { histories, write, lifeOf } = observedStore();
  for (let i = 0; i < 500; i++) write('Pod', 'busy', { status: { message: String(i) } });
  const steps = lifeOf('busy')?.steps ?? [];
  t.strictSame([steps.length, steps[0]?.kind, steps.at(-1)?.revision], [STEPS_PER_OBJECT_MAX, 'created', 500]);
  for (let i = 0; i < STEPS_MAX; i++) write('Pod', `pod-${i}`, {});
  t.equal(histories.lifeOf('busy', undefined), undefined);
  t.equal(histories.lifeOf('pod-0', undefined)?.steps.length, 1);
});

await t.test('a diff matches list items by name, and shortens long values', async (t) => {
  const before = { env: [{ name: 'B', value: '1' }], args: ['x'], constructor: 'kept' };
  const after = {
    env: [
      { name: 'A', value: 'v'.repeat(1000) },
      { name: 'B', value: '2' },
    ],
    constructor: 'kept',
  };
  t.strictSame(differences(before, after).map(describeDifference), [
    { path: 'env[B].value', before: '1', after: '2' },
    { path: 'env[A].value', after: `${'v'.repeat(200)}…` },
    { path: 'args[0]', before: 'x' },
  ]);
});

await t.test('the status write that sets startTime is the step "accepted", and no other write is', async (t) => {
  const histories = new PodHistories();
  const startTime = '2026-01-01T00:00:00Z';
  const statuses: PodStatus[] = [{}, { phase: 'Pending' }, { startTime }, { startTime, podIP: '10.0.0.1' }];
  const writes = statuses.map((status, i): Stored<Pod> => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'p', namespace: 'default', uid: 'p', resourceVersion: String(i + 1) },
    spec: { nodeName: 'n', containers: [] },
    status,
  }));
  for (const [i, after] of writes.entries()) histories.observe({ before: writes[i - 1], after, atMs: i });
  t.same(
    histories.lifeOf('p', undefined)?.steps.map(({ kind }) => kind),
    ['created', 'updated', 'accepted', 'updated'],
  );
});

await t.test('a waiting or terminated container is a failure unless it is starting or has succeeded', async (t) => {
  for (const [state, reason] of [
    [{ waiting: { reason: 'ContainerCreating' } }, undefined],
    [{ waiting: { reason: 'PodInitializing' } }, undefined],
    [{ waiting: { reason: 'ErrImagePull' } }, 'ErrImagePull'],
    [{ terminated: { reason: 'Completed', exitCode: 0 } }, undefined],
    [{ terminated: { reason: 'OOMKilled', exitCode: 137 } }, 'OOMKilled'],
  ] as const) {
    const pod: Pod = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: {},
      spec: { nodeName: 'n', containers: [] },
      status: { containerStatuses: [{ name: 'c', image: 'i', imageID: '', ready: false, restartCount: 0, state }] },
    };
    t.equal(failureOf(pod)?.reason, reason, JSON.stringify(state));
  }
});
