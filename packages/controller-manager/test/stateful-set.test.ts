import t from '@naru/testkit/tap';
import {
  controllerRevisions,
  daemonSets,
  events,
  formatTime,
  nodes,
  persistentVolumeClaims,
  pods,
  statefulSets,
  type ControllerRevision,
  type Named,
  type PersistentVolumeClaim,
  type Pod,
  type Resource,
  type StatefulSet,
  type Stored,
} from '@naru/api';
import { settle } from '@naru/testkit';
import { claimsFor, planClaimOwners } from '../src/statefulset/plan/claims.ts';
import { identityLabels } from '../src/statefulset/plan/identity.ts';
import { CREATIONS_MAX, planActions, type ObservedStatefulSet } from '../src/statefulset/plan.ts';
import { DaemonSetController } from '../src/daemonset/daemon-set-controller.ts';
import { StatefulSetController } from '../src/statefulset/stateful-set-controller.ts';
import { podOf } from '../src/statefulset/plan/pod.ts';
import { planStatus } from '../src/statefulset/plan/status.ts';
import { pod } from './pods.ts';
import { Running } from './running.ts';

const NOW_MS = Date.UTC(2026, 0, 1, 12);
const HASH = 'controller-revision-hash';

await t.test('the StatefulSet plan', async (t) => {
  const revision = (name: string, image: string): Named<ControllerRevision> => ({
    apiVersion: 'apps/v1',
    kind: 'ControllerRevision',
    metadata: { name },
    revision: 1,
    data: { spec: { template: { $patch: 'replace', spec: { containers: [{ name: 'c', image }] } } } },
  });
  const statefulSet = (
    spec: Partial<NonNullable<StatefulSet['spec']>> = {},
    status?: StatefulSet['status'],
  ): Stored<StatefulSet> => ({
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name: 'db', namespace: 'default', uid: 's', generation: 1 },
    spec: { replicas: 3, serviceName: 'db', selector: { matchLabels: { app: 'db' } }, template: {}, ...spec },
    ...(status === undefined ? {} : { status }),
  });
  const member = (ordinal: number, hash = 'r1', facts: Parameters<typeof pod>[1] = {}): Stored<Pod> =>
    pod(`db-${ordinal}`, { labels: { ...identityLabels(`db-${ordinal}`, ordinal), [HASH]: hash }, ...facts });
  const observe = (set: Stored<StatefulSet>, pods: readonly Stored<Pod>[], update = 'r1'): ObservedStatefulSet => ({
    statefulSet: set,
    pods,
    claimOf: () => undefined,
    currentRevision: revision('r1', 'v1'),
    updateRevision: revision(update, 'v2'),
    nowMs: NOW_MS,
  });
  const actions = (...args: Parameters<typeof observe>): string[] =>
    planActions(observe(...args))
      .flat()
      .map(({ type, pod }) => `${type} ${pod.metadata.name}`);

  await t.test('creates pods in order, each when the previous one is ready', (t) => {
    t.same(actions(statefulSet(), []), ['create db-0']);
    t.same(actions(statefulSet(), [member(0, 'r1', { ready: false })]), []);
    t.same(actions(statefulSet(), [member(0)]), ['create db-1']);
    t.same(actions(statefulSet({ podManagementPolicy: 'Parallel' }), [member(1)]), ['create db-0', 'create db-2']);
    t.same(actions(statefulSet({ ordinals: { start: 5 } }), []), ['create db-5']);
    t.end();
  });

  await t.test('plans a bounded number of pods, however many replicas it has', (t) => {
    const huge = statefulSet({ podManagementPolicy: 'Parallel', replicas: 2 ** 31 - 1 });
    const planned = actions(huge, [member(0)]);
    t.same([planned.length, planned[0]], [CREATIONS_MAX, 'create db-1']);
    t.end();
  });

  await t.test('gives each pod its name, hostname and claims', (t) => {
    const volumeClaimTemplates = [{ metadata: { name: 'data' }, spec: { accessModes: ['ReadWriteOnce'] } }];
    const set = statefulSet({ volumeClaimTemplates });
    t.match(claimsFor(set, pod('db-0')), [
      { metadata: { name: 'data-db-0', namespace: 'default', labels: { app: 'db' } } },
    ]);
    t.match(planActions(observe(set, [])).flat(), [
      {
        pod: {
          metadata: {
            name: 'db-0',
            generateName: 'db-',
            labels: { 'statefulset.kubernetes.io/pod-name': 'db-0', 'apps.kubernetes.io/pod-index': '0', [HASH]: 'r1' },
          },
          spec: {
            hostname: 'db-0',
            subdomain: 'db',
            volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data-db-0' } }],
          },
        },
      },
    ]);
    t.end();
  });

  await t.test('takes the subdomain only from serviceName', (t) => {
    const set = { ...statefulSet(), spec: { selector: {}, template: {} } };
    const data = { spec: { template: { spec: { containers: [], subdomain: 'other' } } } };
    t.same(podOf(set, 0, { ...revision('r1', 'v1'), data }).spec, { containers: [], hostname: 'db-0' });
    t.end();
  });

  await t.test('scales down from the highest ordinal, one pod at a time', (t) => {
    t.same(actions(statefulSet({ replicas: 1 }), [member(0), member(1), member(2)]), ['delete db-2']);
    t.same(actions(statefulSet({ replicas: 1 }), [member(0), member(1), member(2, 'r1', { deleting: true })]), []);
    t.same(actions(statefulSet({ replicas: 1, podManagementPolicy: 'Parallel' }), [member(0), member(1), member(2)]), [
      'delete db-2',
      'delete db-1',
    ]);
    t.end();
  });

  await t.test('stops scaling down while more than one condemned pod is unhealthy', (t) => {
    const broken = { ready: false };
    const none = statefulSet({ replicas: 0 });
    t.same(actions(none, [member(0), member(1), member(2, 'r1', broken)]), ['delete db-2']);
    t.same(actions(none, [member(0), member(1, 'r1', broken), member(2)]), ['delete db-2']);
    t.same(actions(none, [member(0), member(1, 'r1', broken), member(2, 'r1', broken)]), []);
    t.same(actions(none, [member(0, 'r1', broken)]), ['delete db-0']);
    const parallel = statefulSet({ replicas: 0, podManagementPolicy: 'Parallel' });
    t.same(actions(parallel, [member(0, 'r1', broken), member(1, 'r1', broken)]), ['delete db-1', 'delete db-0']);
    t.end();
  });

  await t.test('scales down a pod that is within minReadySeconds, unless a lower one is too', (t) => {
    const conditions = [{ type: 'Ready', status: 'True', lastTransitionTime: formatTime(NOW_MS) }];
    const fresh = (ordinal: number): Stored<Pod> => ({ ...member(ordinal), status: { phase: 'Running', conditions } });
    const none = statefulSet({ replicas: 0, minReadySeconds: 30 });
    t.same(actions(none, [member(0), fresh(1)]), ['delete db-1']);
    t.same(actions(none, [fresh(0), member(1, 'r1', { ready: false })]), []);
    t.end();
  });

  await t.test('does not scale down a pod whose name ends in a number beyond int32', (t) => {
    t.same(actions(statefulSet({ replicas: 0 }), [member(20260101120000)]), []);
    t.end();
  });

  await t.test('restores the identity of a pod that lacks its name label and does not block', (t) => {
    const without = (label: string, ready: boolean): Stored<Pod>[] => {
      const { [label]: _, ...labels } = member(0).metadata.labels ?? {};
      return [pod('db-0', { labels, ready })];
    };
    const set = statefulSet({ replicas: 1 });
    t.same(actions(set, without('statefulset.kubernetes.io/pod-name', true)), ['update db-0']);
    t.same(actions(set, without('statefulset.kubernetes.io/pod-name', false)), []);
    t.same(actions(set, without('apps.kubernetes.io/pod-index', true)), []);
    t.end();
  });

  await t.test('updates from the highest ordinal down to the partition', (t) => {
    const all = [member(0), member(1), member(2)];
    const rolling = (partition: number): Partial<NonNullable<StatefulSet['spec']>> => ({
      updateStrategy: { type: 'RollingUpdate', rollingUpdate: { partition } },
    });
    t.same(actions(statefulSet(rolling(0)), all, 'r2'), ['delete db-2']);
    t.same(actions(statefulSet(rolling(0)), [member(0), member(1)], 'r2'), ['create db-2']);
    t.same(actions(statefulSet(rolling(0)), [member(0), member(1), member(2, 'r2', { ready: false })], 'r2'), []);
    t.same(actions(statefulSet(rolling(0)), [member(0), member(1), member(2, 'r2')], 'r2'), ['delete db-1']);
    t.same(actions(statefulSet(rolling(2)), [member(0), member(1), member(2, 'r2')], 'r2'), []);
    t.same(actions(statefulSet({ updateStrategy: { type: 'OnDelete' } }), all, 'r2'), []);
    const [below] = planActions(observe(statefulSet(rolling(2)), [member(1), member(2, 'r2')], 'r2')).flat();
    t.equal(
      below?.pod.spec?.containers[0]?.image,
      'v1',
      'a pod below the partition is created from the current revision',
    );
    t.end();
  });

  await t.test('counts the partition from the first ordinal', (t) => {
    const spec = {
      replicas: 2,
      ordinals: { start: 1 },
      updateStrategy: { type: 'RollingUpdate', rollingUpdate: { partition: 1 } },
    };
    t.same(
      actions(statefulSet(spec), [member(1), member(2, 'r2')], 'r2'),
      [],
      'the pod below the partition is not updated',
    );
    t.same(actions(statefulSet(spec), [member(1), member(2)], 'r2'), ['delete db-2']);
    t.end();
  });

  await t.test('replaces up to maxUnavailable pods at a time', (t) => {
    const rolling = (maxUnavailable: number | string): Partial<NonNullable<StatefulSet['spec']>> => ({
      replicas: 4,
      podManagementPolicy: 'Parallel',
      updateStrategy: { type: 'RollingUpdate', rollingUpdate: { maxUnavailable } },
    });
    const all = [member(0), member(1), member(2), member(3)];
    t.same(actions(statefulSet(rolling(2)), all, 'r2'), ['delete db-3', 'delete db-2']);
    t.same(actions(statefulSet(rolling('10%')), all, 'r2'), ['delete db-3'], 'a percentage allows at least one pod');
    const broken = [member(0, 'r2', { ready: false }), member(1), member(2), member(3)];
    t.same(actions(statefulSet(rolling(1)), broken, 'r2'), [], 'an unavailable pod counts toward maxUnavailable');
    t.end();
  });

  await t.test('with Parallel, replaces unavailable outdated pods first, whatever their ordinals', (t) => {
    const parallel = (rollingUpdate: { maxUnavailable?: number; partition?: number }): Stored<StatefulSet> =>
      statefulSet({ podManagementPolicy: 'Parallel', updateStrategy: { type: 'RollingUpdate', rollingUpdate } });
    const broken = (ordinal: number): Stored<Pod> => member(ordinal, 'r1', { ready: false });
    t.same(actions(parallel({}), [broken(0), member(1), member(2)], 'r2'), ['delete db-0']);
    t.same(actions(parallel({}), [broken(0), broken(1), member(2)], 'r2'), ['delete db-1', 'delete db-0']);
    t.same(actions(parallel({ maxUnavailable: 2 }), [broken(0), member(1), member(2)], 'r2'), [
      'delete db-0',
      'delete db-2',
    ]);
    t.same(actions(parallel({ partition: 1 }), [broken(0), member(1), member(2)], 'r2'), []);
    t.same(actions(statefulSet(), [broken(0), member(1), member(2)], 'r2'), [], 'OrderedReady waits for the pod');
    t.end();
  });

  await t.test('without rollingUpdate, only OrderedReady recreates a pod from the current revision', (t) => {
    const revisions = ['OrderedReady', 'Parallel'].map((podManagementPolicy) => {
      const spec = { podManagementPolicy, updateStrategy: { type: 'RollingUpdate' } };
      const set = statefulSet(spec, { replicas: 2, currentReplicas: 2 });
      return planActions(observe(set, [member(1), member(2)], 'r2')).flat()[0]?.pod.metadata.labels?.[HASH];
    });
    t.same(revisions, ['r1', 'r2']);
    t.end();
  });

  await t.test('reports the current revision, and the completion of an update', (t) => {
    const half = planStatus(observe(statefulSet(), [member(0), member(1), member(2, 'r2')], 'r2'));
    t.match(half, {
      replicas: 3,
      readyReplicas: 3,
      currentReplicas: 2,
      updatedReplicas: 1,
      currentRevision: 'r1',
      updateRevision: 'r2',
    });
    const ended = [member(0, 'r1', { phase: 'Failed' }), member(1, 'r2', { phase: 'Succeeded', deleting: true })];
    t.same(
      planStatus(observe(statefulSet(), ended, 'r2')),
      {
        replicas: 2,
        currentReplicas: 1,
        availableReplicas: 0,
        observedGeneration: 1,
        currentRevision: 'r1',
        updateRevision: 'r2',
        collisionCount: 0,
      },
      'a terminal pod counts as a replica, but not as ready',
    );
    const done = planStatus(observe(statefulSet(), [member(0, 'r2'), member(1, 'r2'), member(2, 'r2')], 'r2'));
    t.match(done, { currentReplicas: 3, updatedReplicas: 3, currentRevision: 'r2', updateRevision: 'r2' });
    t.end();
  });
});

await t.test('PVC owner references follow the retention policy', (t) => {
  const set = (whenDeleted: string, whenScaled: string): Stored<StatefulSet> => ({
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name: 'db', namespace: 'default', uid: 's' },
    spec: {
      replicas: 1,
      selector: {},
      template: {},
      volumeClaimTemplates: [{ metadata: { name: 'data' } }],
      persistentVolumeClaimRetentionPolicy: { whenDeleted, whenScaled },
    },
  });
  const claim = (ownerReferences: object[] = []): PersistentVolumeClaim =>
    ({ apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { ownerReferences } }) as PersistentVolumeClaim;
  const owners = (...policy: Parameters<typeof set>): unknown[] =>
    ['db-0', 'db-1'].map((name) => planClaimOwners(set(...policy), pod(name), claim())?.map(({ kind }) => kind));
  t.same(owners('Retain', 'Retain'), [undefined, undefined]);
  t.same(owners('Delete', 'Retain'), [['StatefulSet'], ['StatefulSet']]);
  t.same(owners('Retain', 'Delete'), [undefined, ['Pod']]);
  t.same(owners('Delete', 'Delete'), [['StatefulSet'], ['Pod']]);
  const theirs = { apiVersion: 'v1', kind: 'Backup', name: 'b', uid: 'b', controller: true };
  t.equal(
    planClaimOwners(set('Delete', 'Delete'), pod('db-0'), claim([theirs])),
    undefined,
    'a claim with another controller is left alone',
  );
  const [made] = claimsFor(set('Delete', 'Retain'), pod('db-0'));
  t.match(made?.metadata.ownerReferences, [{ kind: 'StatefulSet', uid: 's' }]);
  const ours = { apiVersion: 'apps/v1', kind: 'StatefulSet', name: 'db', uid: 's', controller: true };
  const planned = (...references: object[]): unknown =>
    planClaimOwners(set('Delete', 'Delete'), pod('db-0'), claim(references));
  t.equal(planned({ ...ours, uid: 'predecessor' }), undefined, "a predecessor's claim is not taken over");
  t.equal(planned(ours, { ...theirs, controller: false }), undefined, 'the order of the owners does not matter');
  t.match(planned({ ...ours, controller: false }), [ours]);
  t.same(planned({ ...ours, controller: false }, theirs), [theirs]);
  t.equal(planned({ ...ours, apiVersion: 'example.com/v1', uid: 'x' }), undefined, 'another group is another owner');
  t.end();
});

await t.test('the StatefulSet controller', async (t) => {
  await using running = await Running.start((context) => [new StatefulSetController(context)]);
  const { client } = running;
  const namespace = 'default';
  await client.create(statefulSets, {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name: 'db', namespace },
    spec: {
      replicas: 1,
      selector: { matchLabels: { app: 'db' } },
      template: { metadata: { labels: { app: 'db' } }, spec: { containers: [{ name: 'c', image: 'i' }] } },
      volumeClaimTemplates: [{ metadata: { name: 'data' } }],
      persistentVolumeClaimRetentionPolicy: { whenDeleted: 'Retain', whenScaled: 'Delete' },
    },
  });
  const member = async (name: string): Promise<Stored<Pod>> => {
    await settle();
    return await client.get(pods, name, { namespace });
  };
  const ready: Pod['status'] = {
    phase: 'Running',
    conditions: [{ type: 'Ready', status: 'True', lastTransitionTime: '2026-01-01T00:00:00Z' }],
  };
  const owned = ({ metadata }: Stored<Pod>): boolean => (metadata.ownerReferences ?? []).length > 0;

  await t.test('releases a relabeled pod, and recreates it after its deletion', async (t) => {
    const first = await member('db-0');
    await client.patch(pods, 'db-0', 'merge', { metadata: { labels: { app: 'debug' } } }, { namespace });
    t.notOk(owned(await member('db-0')));
    await client.delete(pods, 'db-0', { namespace });
    const second = await member('db-0');
    t.ok(owned(second));
    t.not(second.metadata.uid, first.metadata.uid);
    await running.report(second, ready);
  });

  await t.test('restores the pod-name label', async (t) => {
    const label = 'statefulset.kubernetes.io/pod-name';
    await client.patch(pods, 'db-0', 'merge', { metadata: { labels: { [label]: null } } }, { namespace });
    t.equal((await member('db-0')).metadata.labels?.[label], 'db-0');
  });

  await t.test('makes a scaled-down pod the owner of its claims', async (t) => {
    await client.patch(statefulSets, 'db', 'merge', { spec: { replicas: 2 } }, { namespace });
    const last = await member('db-1');
    await running.report(last, ready);
    await settle();
    await client.patch(statefulSets, 'db', 'merge', { spec: { replicas: 1 } }, { namespace });
    await settle();
    const claim = await client.get(persistentVolumeClaims, 'data-db-1', { namespace });
    t.match(claim.metadata.ownerReferences, [{ kind: 'Pod', uid: last.metadata.uid }]);
    t.equal((await running.pods()).length, 1);
    // The claim is still there: a new pod would get the old one's, and lose it.
    await client.patch(statefulSets, 'db', 'merge', { spec: { replicas: 2 } }, { namespace });
    await running.clock.advance(5000);
    t.equal((await running.pods()).length, 1);
    await client.delete(persistentVolumeClaims, 'data-db-1', { namespace });
    t.ok(await member('db-1'));
  });
});

await t.test('the StatefulSet controller after a disruption', async (t) => {
  const namespace = 'default';
  const template = (image: string) => ({
    metadata: { labels: { app: 'db' } },
    spec: { containers: [{ name: 'c', image }] },
  });

  /** Runs a StatefulSet whose pods are all ready. */
  async function start(spec: Partial<NonNullable<StatefulSet['spec']>>) {
    const running = await Running.start((context) => [new StatefulSetController(context)]);
    const { client } = running;
    await client.create(statefulSets, {
      apiVersion: 'apps/v1',
      kind: 'StatefulSet',
      metadata: { name: 'db', namespace },
      spec: {
        replicas: 2,
        selector: { matchLabels: { app: 'db' } },
        template: template('v1'),
        volumeClaimTemplates: [{ metadata: { name: 'data' } }],
        ...spec,
      },
    });
    const report = async (name: string, facts: Parameters<typeof pod>[1] = {}): Promise<void> => {
      await settle();
      await running.report(pod(name), pod(name, facts).status ?? {});
      await settle();
    };
    for (let ordinal = 0; ordinal < (spec.replicas ?? 2); ordinal++) await report(`db-${ordinal}`);
    await settle();
    return {
      running,
      client,
      report,
      async patch(resource: Resource, name: string, patch: object): Promise<void> {
        await client.patch(resource, name, 'merge', patch, { namespace });
        await settle();
      },
      async remove(resource: Resource, name: string): Promise<void> {
        await client.delete(resource, name, { namespace });
        await settle();
      },
      /** Refuses the requests of a method whose path matches. */
      forbid(verb: string, pattern: RegExp): void {
        running.server.reactor = ({ method, path }, response) =>
          method === verb &&
          pattern.test(path) &&
          response.writeHead(403).end('{"kind":"Status","code":403,"reason":"Forbidden","message":"denied"}')
            .writableEnded;
      },
      revisions: async () => (await client.list(controllerRevisions)).items,
      images: async () =>
        (await running.pods()).map(({ metadata, spec }) => `${metadata.name} ${spec?.containers[0]?.image}`),
      claims: async () =>
        (await client.list(persistentVolumeClaims)).items
          .map(({ metadata }) => [metadata.name, ...(metadata.ownerReferences ?? []).map(({ kind }) => kind)].join(' '))
          .sort(),
      messages: async (reason: string) =>
        (await client.list(events)).items.filter((event) => event.reason === reason).map(({ message }) => message),
      [Symbol.asyncDispose]: async () => await running[Symbol.asyncDispose](),
    };
  }

  await t.test('recreates the missing claim of a Pending pod, but not of a running one', async (t) => {
    await using db = await start({});
    await db.remove(persistentVolumeClaims, 'data-db-1');
    t.same(await db.claims(), ['data-db-0']);
    await db.report('db-1', { phase: 'Pending', ready: false });
    t.same(await db.claims(), ['data-db-0', 'data-db-1']);
  });

  await t.test('reports a claim that is being deleted, and creates no later batch of pods meanwhile', async (t) => {
    await using db = await start({ podManagementPolicy: 'Parallel' });
    await db.patch(persistentVolumeClaims, 'data-db-1', { metadata: { finalizers: ['example.com/a'] } });
    await db.remove(persistentVolumeClaims, 'data-db-1');
    await db.remove(pods, 'db-1');
    await db.patch(statefulSets, 'db', { spec: { replicas: 4 } });
    t.same(await db.images(), ['db-0 v1', 'db-2 v1']);
    t.same(await db.messages('FailedCreate'), [
      'Create Pod db-1 in StatefulSet db failed error: pvc data-db-1 is being deleted',
    ]);
    await db.patch(persistentVolumeClaims, 'data-db-1', { metadata: { finalizers: null } });
    t.same(await db.images(), ['db-0 v1', 'db-1 v1', 'db-2 v1', 'db-3 v1']);
  });

  await t.test(
    'with Parallel, scales down but does not update while a pod of another owner has the name',
    async (t) => {
      await using db = await start({ podManagementPolicy: 'Parallel', replicas: 3 });
      await db.patch(pods, 'db-0', { metadata: { labels: { app: 'debug' } } });
      await db.report('db-1', { ready: false });
      await db.patch(statefulSets, 'db', { spec: { replicas: 2, template: template('v2') } });
      t.same(await db.images(), ['db-0 v1', 'db-1 v1']);
      await db.remove(pods, 'db-0');
      t.same(await db.images(), ['db-0 v2', 'db-1 v2']);
    },
  );

  await t.test('gives a claim to its condemned pod only once the remaining pods are available', async (t) => {
    await using db = await start({ persistentVolumeClaimRetentionPolicy: { whenScaled: 'Delete' } });
    await db.report('db-0', { ready: false });
    await db.patch(statefulSets, 'db', { spec: { replicas: 1 } });
    t.same(await db.claims(), ['data-db-0', 'data-db-1']);
    await db.report('db-0');
    t.same(await db.claims(), ['data-db-0', 'data-db-1 Pod']);
    t.same(await db.messages('SuccessfulDelete'), ['Delete Pod db-1 in StatefulSet db successful']);
  });

  await t.test('applies a changed retention policy, except to a claim with another controller', async (t) => {
    await using db = await start({});
    const ownerReferences = [{ apiVersion: 'v1', kind: 'Pod', name: 'backup', uid: 'b', controller: true }];
    await db.patch(persistentVolumeClaims, 'data-db-1', { metadata: { ownerReferences } });
    await db.patch(statefulSets, 'db', { spec: { persistentVolumeClaimRetentionPolicy: { whenDeleted: 'Delete' } } });
    t.same(await db.messages('SuccessfulUpdate'), ['Update Pod db-0 in StatefulSet db successful']);
    await db.remove(pods, 'db-1');
    t.same(await db.images(), ['db-0 v1', 'db-1 v1'], 'the claim of another pod is not stale');
    t.same(await db.claims(), ['data-db-0 StatefulSet', 'data-db-1 Pod']);
    t.equal((await db.messages('ConflictingController')).length, 1);
  });

  await t.test('reports a pod that lacks the volume of a claim template, and creates the claim', async (t) => {
    await using db = await start({ replicas: 1 });
    db.running.server.reactor = ({ method, path }, response) =>
      method === 'PATCH' &&
      path.endsWith('/pods/db-0') &&
      response.writeHead(422).end('{"kind":"Status","code":422,"reason":"Invalid","message":"immutable"}')
        .writableEnded;
    await db.patch(statefulSets, 'db', { spec: { volumeClaimTemplates: [{ metadata: { name: 'log' } }] } });
    t.same(await db.claims(), ['data-db-0', 'log-db-0']);
    t.same(await db.messages('FailedUpdate'), ['Update Pod db-0 in StatefulSet db failed error: immutable']);
  });

  await t.test('without rollingUpdate, updates pods that disappear as soon as they are deleted', async (t) => {
    await using db = await start({ updateStrategy: { type: 'RollingUpdate' } });
    await db.patch(statefulSets, 'db', { spec: { template: template('v2') } });
    t.same(await db.images(), ['db-0 v1', 'db-1 v2']);
    await db.report('db-1');
    t.same(await db.images(), ['db-0 v2', 'db-1 v2']);
  });

  await t.test('creates no pod from a cached status that its last sync has replaced', async (t) => {
    await using db = await start({ updateStrategy: { type: 'RollingUpdate' } });
    const { server, clock } = db.running;
    await db.report('db-0', { ready: false });
    await db.patch(statefulSets, 'db', { spec: { template: template('v2') } });
    await db.report('db-1', { ready: false });
    await db.report('db-0');
    server.reactor = ({ method, path }, response) =>
      method === 'GET' && path.endsWith('/statefulsets') && response.writeHead(500).end().writableEnded;
    server.endWatches();
    await clock.advance(5000);
    await db.report('db-1');
    server.reactor = undefined;
    await clock.advance(60_000);
    t.same(await db.images(), ['db-0 v1', 'db-1 v2']);
  });

  await t.test('keeps all revisions if revisionHistoryLimit is negative', async (t) => {
    await using db = await start({ replicas: 0, revisionHistoryLimit: -1 });
    for (const image of ['v2', 'v3']) await db.patch(statefulSets, 'db', { spec: { template: template(image) } });
    t.equal((await db.revisions()).length, 3);
  });

  await t.test('truncates the history while status updates fail', async (t) => {
    await using db = await start({ replicas: 0, revisionHistoryLimit: 0 });
    db.forbid('PUT', /\/status$/u);
    for (const image of ['v2', 'v3', 'v4']) await db.patch(statefulSets, 'db', { spec: { template: template(image) } });
    t.same(
      (await db.revisions()).map(({ revision }) => revision).sort((a, b) => a - b),
      [1, 4],
    );
  });

  await t.test('keeps a revision whose labels were removed, and its pods', async (t) => {
    await using db = await start({});
    const before = await db.running.pods();
    const [revision] = await db.revisions();
    await db.patch(controllerRevisions, revision?.metadata.name ?? '', { metadata: { labels: null } });
    t.match(await db.revisions(), [{ metadata: { ownerReferences: [{ kind: 'StatefulSet' }] } }]);
    t.same(await db.running.pods(), before);
  });

  for (const { title, finalizer, isOrphaned = false, count } of [
    { title: 'records a new template while a finalizer delays its deletion', finalizer: 'example.com/a', count: 2 },
    { title: 'creates no revision during a foreground deletion', finalizer: 'foregroundDeletion', count: 1 },
    { title: 'creates no revision once it has orphaned one', finalizer: 'example.com/a', isOrphaned: true, count: 1 },
  ])
    await t.test(title, async (t) => {
      await using db = await start({ replicas: 1 });
      await db.patch(statefulSets, 'db', { metadata: { finalizers: [finalizer] } });
      await db.remove(statefulSets, 'db');
      for (const { metadata } of isOrphaned ? await db.revisions() : [])
        await db.patch(controllerRevisions, metadata.name, { metadata: { ownerReferences: null } });
      await db.patch(statefulSets, 'db', { spec: { template: template('v2') } });
      t.same([(await db.revisions()).length, await db.images()], [count, ['db-0 v1']]);
    });

  await t.test('releases a pod that lacks the name of a member', async (t) => {
    await using db = await start({ replicas: 1 });
    const [member] = await db.running.pods();
    const { labels = {}, ownerReferences = [] } = member?.metadata ?? {};
    await db.client.create(pods, { ...pod('copy'), metadata: { name: 'copy', namespace, labels, ownerReferences } });
    await settle();
    t.same((await db.client.get(pods, 'copy', { namespace })).metadata.ownerReferences ?? [], []);
  });

  await t.test('reports a refused deletion, and retries it', async (t) => {
    await using db = await start({});
    db.forbid('DELETE', /\/pods\//u);
    await db.patch(statefulSets, 'db', { spec: { template: template('v2') } });
    t.same(await db.messages('FailedDelete'), ['Delete Pod db-1 in StatefulSet db failed error: denied']);
    t.equal((await db.client.get(statefulSets, 'db', { namespace })).status?.currentReplicas, 2);
    db.running.server.reactor = undefined;
    await db.running.clock.advance(1000);
    t.same(await db.images(), ['db-0 v1', 'db-1 v2']);
  });

  const deletesClaims = { spec: { persistentVolumeClaimRetentionPolicy: { whenDeleted: 'Delete' } } };

  await t.test('does not take over the claim of a released pod', async (t) => {
    await using db = await start({ replicas: 1 });
    await db.patch(pods, 'db-0', { metadata: { labels: { app: 'debug' } } });
    await db.patch(statefulSets, 'db', deletesClaims);
    t.same(await db.claims(), ['data-db-0']);
  });

  await t.test('applies the retention policy to the claim of a refused pod', async (t) => {
    await using db = await start({ replicas: 1, ...deletesClaims.spec });
    db.forbid('POST', /\/pods$/u);
    await db.remove(pods, 'db-0');
    await db.patch(statefulSets, 'db', { spec: { persistentVolumeClaimRetentionPolicy: { whenDeleted: 'Retain' } } });
    t.same(await db.claims(), ['data-db-0']);
  });

  await t.test('recreates a pod although the owners of its claim cannot be set', async (t) => {
    await using db = await start({ replicas: 1 });
    await db.report('db-0', { ready: false });
    db.forbid('PATCH', /\/persistentvolumeclaims\//u);
    await db.patch(statefulSets, 'db', deletesClaims);
    await db.remove(pods, 'db-0');
    t.same(await db.images(), ['db-0 v1']);
    t.same(await db.messages('FailedUpdate'), ['Update Pod db-0 in StatefulSet db failed error: denied']);
  });

  await t.test('starts no pod on a condemned claim whose new owner is not yet cached', async (t) => {
    await using db = await start({ persistentVolumeClaimRetentionPolicy: { whenScaled: 'Delete' } });
    const { server, clock } = db.running;
    db.forbid('GET', /\/persistentvolumeclaims$/u);
    server.endWatches();
    await clock.advance(5000);
    for (const replicas of [1, 2]) await db.patch(statefulSets, 'db', { spec: { replicas } });
    t.same(await db.images(), ['db-0 v1']);
    server.reactor = undefined;
    await db.remove(persistentVolumeClaims, 'data-db-1');
    await clock.advance(60_000);
    t.same(await db.images(), ['db-0 v1', 'db-1 v1']);
  });
});

await t.test('StatefulSets and DaemonSets report status while pod creation is forbidden', async (t) => {
  await using running = await Running.start((context) => [
    new StatefulSetController(context),
    new DaemonSetController(context),
  ]);
  const { client, server } = running;
  server.reactor = ({ method, path }, response) => {
    if (method !== 'POST' || !path.endsWith('/pods')) return false;
    response.writeHead(403).end('{"kind":"Status","code":403,"reason":"Forbidden","message":"exceeded quota"}');
    return true;
  };
  const metadata = { name: 'db', namespace: 'default' };
  const template = { metadata: { labels: { app: 'db' } }, spec: { containers: [{ name: 'c', image: 'i' }] } };
  const spec = { selector: { matchLabels: { app: 'db' } }, template };
  await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n' } });
  await client.create(statefulSets, { apiVersion: 'apps/v1', kind: 'StatefulSet', metadata, spec });
  await client.create(daemonSets, { apiVersion: 'apps/v1', kind: 'DaemonSet', metadata, spec });
  await settle();
  t.equal((await client.get(statefulSets, 'db', metadata)).status?.replicas, 0);
  t.equal((await client.get(daemonSets, 'db', metadata)).status?.desiredNumberScheduled, 1);
  t.ok((await running.reasons('db')).includes('FailedCreate'));
});
