import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import { findCondition, formatTime, type Deployment, type ReplicaSet, type Stored } from '@naru/api';
import { planDeployment, type DeploymentPlan } from '../src/deployment/plan.ts';
import { equalIgnoreHash, templateHash } from '../src/deployment/plan/revision.ts';
import { isScalingEvent, planScaling } from '../src/deployment/plan/scaling.ts';

type Spec = NonNullable<Deployment['spec']>;

const START_MS = Date.UTC(2026, 0, 1);

function template(image: string): Spec['template'] {
  return { metadata: { labels: { app: 'web' } }, spec: { containers: [{ name: 'c', image }] } };
}

function deployment(spec: Partial<Spec> = {}): Stored<Deployment> {
  return {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name: 'web', namespace: 'default', uid: 'd', generation: 1 },
    spec: {
      replicas: 3,
      selector: { matchLabels: { app: 'web' } },
      strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: '25%', maxUnavailable: '25%' } },
      progressDeadlineSeconds: 600,
      revisionHistoryLimit: 10,
      template: template('v1'),
      ...spec,
    },
  };
}

/** A cluster of one Deployment: applies plans, and plays the ReplicaSet controller and the kubelets. */
class World {
  deployment: Stored<Deployment>;
  replicaSets: Stored<ReplicaSet>[] = [];
  nowMs = START_MS;
  readonly events: string[] = [];
  readonly withRunningPods = new Set<string>();
  #uid = 0;

  constructor(spec: Partial<Spec> = {}) {
    this.deployment = deployment(spec);
  }

  change(spec: Partial<Spec>): void {
    const { metadata, spec: present } = this.deployment;
    this.deployment = {
      ...this.deployment,
      metadata: { ...metadata, generation: (metadata.generation ?? 0) + 1 },
      spec: { ...(present as Spec), ...spec },
    };
  }

  annotate(annotations: Record<string, string>): void {
    this.deployment = { ...this.deployment, metadata: { ...this.deployment.metadata, annotations } };
  }

  sync(): DeploymentPlan {
    const { nowMs, withRunningPods } = this;
    const now = formatTime(nowMs);
    const plan = planDeployment({
      deployment: this.deployment,
      replicaSets: this.replicaSets,
      withRunningPods,
      nowMs,
      now,
    });
    if (plan.create !== undefined) {
      const metadata = { ...plan.create.metadata, uid: `rs${this.#uid++}`, creationTimestamp: now };
      this.replicaSets.push({ ...plan.create, metadata });
    }
    for (const updated of plan.update)
      this.replicaSets = this.replicaSets.map((each) =>
        each.metadata.uid === updated.metadata.uid
          ? { ...updated, metadata: { ...updated.metadata, uid: each.metadata.uid } }
          : each,
      );
    this.replicaSets = this.replicaSets.filter(
      (each) => !plan.remove.some(({ metadata }) => metadata.uid === each.metadata.uid),
    );
    this.events.push(...plan.events.map(({ message }) => message));
    const { metadata } = this.deployment;
    if (plan.revision !== undefined) {
      const annotations = { ...metadata.annotations, 'deployment.kubernetes.io/revision': plan.revision };
      this.deployment = { ...this.deployment, metadata: { ...metadata, annotations } };
    }
    if (plan.status !== undefined) this.deployment = { ...this.deployment, status: plan.status };
    if (plan.rollback !== undefined) {
      this.deployment = plan.rollback.deployment;
      this.events.push(plan.rollback.event.message);
    }
    this.nowMs += 1000;
    return plan;
  }

  /** Creates and deletes pods as asked; of each ReplicaSet at most `ready` pods are available afterwards. */
  run(ready: (replicaSet: Stored<ReplicaSet>) => number = () => Infinity): void {
    this.replicaSets = this.replicaSets.map((each) => {
      const replicas = each.spec?.replicas ?? 0;
      const availableReplicas = Math.min(replicas, ready(each));
      const status = { replicas, readyReplicas: availableReplicas, availableReplicas, observedGeneration: 1 };
      return { ...each, status };
    });
  }

  /** Syncs until nothing more is to be written; returns the number of syncs. */
  settle(ready?: (replicaSet: Stored<ReplicaSet>) => number): number {
    for (let i = 1; i < 100; i++) {
      this.run(ready);
      const plan = this.sync();
      if (
        plan.create === undefined &&
        plan.update.length === 0 &&
        plan.remove.length === 0 &&
        plan.rollback === undefined &&
        plan.revision === undefined &&
        plan.status === undefined
      )
        return i;
    }
    throw new Error('the deployment never settles');
  }

  get sizes(): Record<string, number> {
    return Object.fromEntries(
      this.replicaSets.map(({ spec }) => [spec?.template?.spec?.containers[0]?.image ?? '', spec?.replicas ?? 0]),
    );
  }

  revisionOf(image: string): string | undefined {
    return this.replicaSets.find(({ spec }) => spec?.template?.spec?.containers[0]?.image === image)?.metadata
      .annotations?.['deployment.kubernetes.io/revision'];
  }

  progressing(): { status?: string; reason?: string; message?: string } | undefined {
    return findCondition(this.deployment.status?.conditions, 'Progressing');
  }
}

await t.test('a new Deployment gets one ReplicaSet of its full size, and is complete when its pods are', (t) => {
  const world = new World();
  const plan = world.sync();
  t.match(plan.create, {
    metadata: {
      name: /^web-[bcdfghjklmnpqrstvwxz2456789]+$/u,
      namespace: 'default',
      annotations: {
        'deployment.kubernetes.io/revision': '1',
        'deployment.kubernetes.io/desired-replicas': '3',
        'deployment.kubernetes.io/max-replicas': '4',
      },
      ownerReferences: [{ kind: 'Deployment', name: 'web', uid: 'd', controller: true, blockOwnerDeletion: true }],
    },
    spec: { replicas: 3 },
  });
  const hash = plan.create?.metadata.labels?.['pod-template-hash'];
  t.equal(plan.create?.metadata.name, `web-${hash}`);
  t.match(plan.create?.spec?.selector?.matchLabels, { app: 'web', 'pod-template-hash': hash });
  t.match(plan.create?.spec?.template?.metadata?.labels, { app: 'web', 'pod-template-hash': hash });
  t.equal(world.deployment.status?.terminatingReplicas, 0, 'a ReplicaSet without a status has no terminating pods');
  t.same(world.events, [`Scaled up replica set web-${hash} from 0 to 3`]);
  t.match(world.progressing(), { status: 'True', reason: 'NewReplicaSetCreated' });
  t.match(findCondition(world.deployment.status?.conditions, 'Available'), {
    status: 'False',
    reason: 'MinimumReplicasUnavailable',
  });
  world.run();
  world.settle();
  t.match(world.progressing(), {
    status: 'True',
    reason: 'NewReplicaSetAvailable',
    message: `ReplicaSet "web-${hash}" has successfully progressed.`,
  });
  t.match(world.deployment.status, { replicas: 3, updatedReplicas: 3, readyReplicas: 3, availableReplicas: 3 });
  t.notOk('unavailableReplicas' in (world.deployment.status ?? {}), 'counts that are zero are left out');
  t.equal(world.deployment.metadata.annotations?.['deployment.kubernetes.io/revision'], '1');
  t.end();
});

await t.test('a change of the template is rolled out step by step, and back under a new revision', (t) => {
  const world = new World({
    replicas: 4,
    strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: 1, maxUnavailable: 1 } },
  });
  world.settle();
  world.change({ template: template('v2') });
  world.sync();
  t.same(world.sizes, { v1: 3, v2: 1 }, 'one new pod is added and one old pod removed');
  world.sync();
  t.same(world.sizes, { v1: 3, v2: 2 });
  world.sync();
  t.same(world.sizes, { v1: 3, v2: 2 }, 'no old pod is removed until the new pods are available');
  world.settle();
  t.same(world.sizes, { v1: 0, v2: 4 });
  t.equal(world.revisionOf('v2'), '2');
  world.change({ template: template('v1') });
  world.settle();
  t.same(world.sizes, { v1: 4, v2: 0 });
  t.equal(world.revisionOf('v1'), '3');
  t.equal(
    world.replicaSets[0]?.metadata.annotations?.['deployment.kubernetes.io/revision-history'],
    '1',
    'the earlier revision is recorded in revision-history',
  );
  t.equal(world.deployment.metadata.annotations?.['deployment.kubernetes.io/revision'], '3');
  t.end();
});

await t.test('revision numbers are 64-bit integers', (t) => {
  const REVISION = 'deployment.kubernetes.io/revision';
  const world = new World();
  const withRevision = (revision: string): void => {
    world.replicaSets = world.replicaSets.map((each) => ({
      ...each,
      metadata: { ...each.metadata, annotations: { ...each.metadata.annotations, [REVISION]: revision } },
    }));
  };
  world.settle();
  withRevision('3546343826724305832');
  world.change({ template: template('v2') });
  world.settle();
  t.equal(world.revisionOf('v2'), '3546343826724305833');
  t.equal(world.deployment.metadata.annotations?.[REVISION], '3546343826724305833');
  for (const nonsense of ['9223372036854775808', '1.5', 'x']) {
    withRevision(nonsense);
    world.change({ template: template(nonsense) });
    world.settle();
    t.equal(world.revisionOf(nonsense), '1', 'an invalid revision counts as none');
  }
  t.end();
});

await t.test('a rollout respects maxSurge and maxUnavailable at every step, and completes', (t) => {
  const limit = fc.oneof(
    fc.integer({ min: 0, max: 4 }),
    fc.integer({ min: 0, max: 100 }).map((n) => `${n}%`),
  );
  fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 12 }),
      limit,
      limit,
      fc.array(fc.array(fc.nat({ max: 12 }), { minLength: 3, maxLength: 3 }), { maxLength: 20 }),
      (replicas, maxSurge, maxUnavailable, chaos) => {
        const resolve = (value: number | string, up: boolean): number => {
          if (typeof value === 'number') return value;
          const scaled = (Number.parseInt(value, 10) * replicas) / 100;
          return up ? Math.ceil(scaled) : Math.floor(scaled);
        };
        const surge = resolve(maxSurge, true);
        const given = resolve(maxUnavailable, false);
        const unavailable = surge === 0 && given === 0 ? 1 : given;
        const world = new World({
          replicas,
          strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge, maxUnavailable } },
        });
        world.settle();
        const total = (): number => Object.values(world.sizes).reduce((a, b) => a + b, 0);
        const available = (): number =>
          world.replicaSets.reduce(
            (sum, { status, spec }) => sum + Math.min(status?.availableReplicas ?? 0, spec?.replicas ?? 0),
            0,
          );
        world.change({ template: template('v2') });
        for (const [i, ready] of chaos.entries()) {
          if (i === 10) world.change({ template: template('v3') });
          const before = available();
          world.sync();
          if (total() > replicas + surge) return false;
          // Pods may become unavailable by themselves; the rollout itself must not go below the limit.
          if (available() < Math.min(before, replicas - unavailable)) return false;
          world.run((each) => ready[world.replicaSets.indexOf(each) % 3] ?? 0);
        }
        world.settle();
        const last = world.deployment.spec?.template?.spec?.containers[0]?.image ?? '';
        return (
          world.sizes[last] === replicas &&
          total() === replicas &&
          world.progressing()?.reason === 'NewReplicaSetAvailable'
        );
      },
    ),
    propertyRuns(200),
  );
  t.pass();
  t.end();
});

await t.test('unhealthy old pods are removed first, so a broken rollout can be replaced', (t) => {
  const world = new World({
    replicas: 10,
    strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: 3, maxUnavailable: 2 } },
  });
  world.settle();
  world.change({ template: template('broken') });
  const broken = (each: Stored<ReplicaSet>): number =>
    each.spec?.template?.spec?.containers[0]?.image === 'broken' ? 0 : 10;
  world.settle(broken);
  t.same(world.sizes, { v1: 8, broken: 5 });
  world.change({ template: template('v3') });
  world.settle(broken);
  t.same(world.sizes, { v1: 0, broken: 0, v3: 10 });
  t.end();
});

await t.test('a rollout without progress exceeds its deadline', (t) => {
  const world = new World({ progressDeadlineSeconds: 60 });
  world.sync();
  world.run(() => 0);
  world.settle(() => 0);
  const { requeueAfterMs = 0 } = world.sync();
  t.ok(requeueAfterMs > 50_000 && requeueAfterMs <= 61_000, `requeued after ${requeueAfterMs} ms`);
  world.nowMs += requeueAfterMs;
  t.equal(world.sync().requeueAfterMs, undefined);
  t.match(world.progressing(), {
    status: 'False',
    reason: 'ProgressDeadlineExceeded',
    message: /ReplicaSet "web-\w+" has timed out progressing\./u,
  });
  world.settle();
  t.match(world.progressing(), { status: 'True', reason: 'NewReplicaSetAvailable' });
  t.end();
});

await t.test('Recreate waits until the last old pod has ended', (t) => {
  const world = new World({ strategy: { type: 'Recreate' } });
  world.settle();
  world.change({ template: template('v2') });
  world.withRunningPods.add(world.replicaSets[0]?.metadata.uid ?? '');
  world.settle();
  t.same(world.sizes, { v1: 0 });
  world.withRunningPods.clear();
  world.settle();
  t.same(world.sizes, { v1: 0, v2: 3 });
  t.end();
});

await t.test('a paused Deployment is scaled but not rolled out', (t) => {
  const world = new World();
  world.settle();
  world.change({ paused: true, template: template('v2'), replicas: 5 });
  world.settle();
  t.same(world.sizes, { v1: 5 });
  t.match(world.progressing(), { status: 'Unknown', reason: 'DeploymentPaused' });
  world.change({ paused: false });
  const { requeueAfterMs } = world.sync();
  t.not(requeueAfterMs, undefined, 'the progress deadline applies again after resuming');
  world.settle();
  t.same(world.sizes, { v1: 0, v2: 5 });
  t.end();
});

await t.test('scaling during a rollout is proportional', (t) => {
  const sized = (image: string, replicas: number): Stored<ReplicaSet> => ({
    apiVersion: 'apps/v1',
    kind: 'ReplicaSet',
    metadata: {
      name: image,
      uid: image,
      creationTimestamp: image === 'v1' ? '2026-01-01T00:00:00Z' : '2026-01-01T00:00:01Z',
      annotations: { 'deployment.kubernetes.io/desired-replicas': '10', 'deployment.kubernetes.io/max-replicas': '13' },
    },
    spec: { replicas, selector: {}, template: template(image) },
  });
  const plan = (replicas: number, v2: number, v1: number): Record<string, number> =>
    Object.fromEntries(
      planScaling(
        deployment({
          replicas,
          strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: 3, maxUnavailable: 2 } },
        }),
        sized('v2', v2),
        [sized('v1', v1)],
      ).map(({ replicaSet, size }) => [replicaSet.metadata.name ?? '', size]),
    );
  // The example of the Deployment documentation: 10 to 15 with 8 old and 5 new pods.
  t.same(plan(15, 5, 8), { v1: 11, v2: 7 });
  t.same(plan(5, 5, 8), { v1: 5, v2: 3 });
  t.same(plan(0, 5, 8), { v1: 0, v2: 0 });
  t.same(plan(15, 0, 8), { v1: 15 }, 'the only active ReplicaSet gets all replicas');
  t.end();
});

await t.test('old revisions beyond the limit are removed once they are empty', (t) => {
  const world = new World({ revisionHistoryLimit: 1 });
  world.settle();
  for (const image of ['v2', 'v3', 'v4']) {
    world.change({ template: template(image) });
    world.settle();
  }
  t.same(world.sizes, { v3: 0, v4: 3 });
  t.end();
});

await t.test('a complete Deployment stays complete while a pod restarts, and writes only counts', (t) => {
  const world = new World();
  world.settle();
  const before = world.progressing();
  world.run(() => 1);
  world.sync();
  t.match(world.deployment.status, { availableReplicas: 1, unavailableReplicas: 2 });
  t.match(findCondition(world.deployment.status?.conditions, 'Available'), { status: 'False' });
  t.same(world.progressing(), before);
  t.equal(world.sync().status, undefined, 'nothing is written twice');
  t.end();
});

await t.test("a ReplicaSet's ReplicaFailure condition is copied to its Deployment", (t) => {
  const world = new World();
  world.sync();
  const lastTransitionTime = formatTime(START_MS);
  const failing = {
    type: 'ReplicaFailure',
    status: 'True',
    reason: 'FailedCreate',
    message: 'quota',
    lastTransitionTime,
  };
  world.replicaSets = world.replicaSets.map((each) => ({ ...each, status: { replicas: 0, conditions: [failing] } }));
  world.sync();
  t.match(findCondition(world.deployment.status?.conditions, 'ReplicaFailure'), {
    status: 'True',
    reason: 'FailedCreate',
    message: 'quota',
    lastUpdateTime: lastTransitionTime,
  });
  world.run();
  world.sync();
  t.equal(findCondition(world.deployment.status?.conditions, 'ReplicaFailure'), undefined);
  t.end();
});

await t.test('pod templates are compared semantically', (t) => {
  const one = template('v1');
  const other = { spec: { containers: [{ image: 'v1', name: 'c', env: [] }] }, metadata: { labels: { app: 'web' } } };
  t.ok(equalIgnoreHash(one, other), 'order and empty lists do not matter');
  t.ok(equalIgnoreHash(one, { ...one, metadata: { labels: { app: 'web', 'pod-template-hash': 'x' } } }));
  t.notOk(equalIgnoreHash(one, template('v2')));
  t.equal(templateHash(one, undefined), templateHash(other, undefined));
  t.not(templateHash(one, undefined), templateHash(one, 1), 'a collision changes the hash');
  t.not(templateHash(one, undefined), templateHash(template('v2'), undefined));
  t.end();
});

await t.test('a rollout exceeds its deadline although the status write after its start was lost', (t) => {
  const world = new World({ replicas: 1 });
  const reason = (): string | undefined => findCondition(world.deployment.status?.conditions, 'Progressing')?.reason;
  world.sync();
  const status = { replicas: 1, readyReplicas: 1, availableReplicas: 1 };
  world.replicaSets = world.replicaSets.map((each) => ({ ...each, status }));
  world.sync();
  t.equal(reason(), 'NewReplicaSetAvailable');
  world.change({ template: template('v2') });
  const before = world.deployment;
  world.sync();
  world.deployment = before;
  world.sync();
  world.nowMs += 602_000;
  world.sync();
  t.equal(reason(), 'ProgressDeadlineExceeded');
  t.end();
});

await t.test('a rollback goes from the reason NewReplicaSetAvailable to ReplicaSetUpdated', (t) => {
  const world = new World();
  const reason = (): string | undefined => findCondition(world.deployment.status?.conditions, 'Progressing')?.reason;
  world.settle();
  world.change({ template: template('v2') });
  world.settle();
  world.change({ template: template('v1') });
  world.sync();
  t.equal(reason(), 'NewReplicaSetAvailable');
  world.run();
  world.sync();
  t.equal(reason(), 'ReplicaSetUpdated');
  t.end();
});

const stuck = (each: Stored<ReplicaSet>): number => (each.metadata.uid === 'rs0' ? Infinity : 0);

await t.test('pods that an old ReplicaSet is about to delete do not count as available', (t) => {
  const world = new World({
    replicas: 4,
    strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: 2, maxUnavailable: 0 } },
  });
  for (const image of ['v1', 'v2', 'v3']) {
    world.change({ template: template(image) });
    world.settle();
  }
  // The size and the available pods of v1, v2 and v3.
  const cases: readonly (readonly [why: string, before: readonly (readonly [number, number])[], v2: number])[] = [
    [
      'scaled to zero',
      [
        [0, 2],
        [3, 3],
        [3, 2],
      ],
      2,
    ],
    [
      'scaled down in part',
      [
        [0, 0],
        [3, 4],
        [3, 2],
      ],
      3,
    ],
  ];
  for (const [why, before, v2] of cases) {
    world.replicaSets = world.replicaSets.map((each, i) => {
      const [replicas = 0, availableReplicas = 0] = before[i] ?? [];
      return { ...each, spec: { selector: {}, ...each.spec, replicas }, status: { replicas, availableReplicas } };
    });
    world.sync();
    t.same(world.sizes, { v1: 0, v2, v3: 3 }, why);
  }
  t.end();
});

await t.test('max-replicas is not updated in a ReplicaSet that keeps its size', (t) => {
  const surging = (maxSurge: number) => ({ type: 'RollingUpdate', rollingUpdate: { maxSurge, maxUnavailable: 0 } });
  const world = new World({ strategy: surging(2) });
  world.settle();
  world.change({ template: template('v2') });
  world.settle(stuck);
  world.change({ strategy: surging(1) });
  t.same(world.sync().update, []);
  t.end();
});

await t.test('a complete rollout stays complete when its revision annotation is removed', (t) => {
  const world = new World();
  world.settle();
  world.annotate({});
  world.settle(() => 1);
  t.equal(world.progressing()?.reason, 'NewReplicaSetAvailable');
  t.end();
});

await t.test('the rollback annotation restores the template and annotations of a revision', (t) => {
  for (const [revision, image, event] of [
    ['0', 'v2', 'Rolled back deployment "web" to revision 2'],
    ['1', 'v1', 'Rolled back deployment "web" to revision 1'],
    ['3', 'v3', 'The rollback revision contains the same template as current deployment "web"'],
    ['9', 'v3', 'Unable to find the revision to rollback to.'],
  ] as const) {
    const world = new World();
    for (const cause of ['v1', 'v2', 'v3']) {
      world.change({ template: template(cause) });
      world.annotate({ cause });
      world.settle();
    }
    world.annotate({ cause: 'v3', 'deprecated.deployment.rollback.to': revision });
    world.settle();
    t.ok(world.events.includes(event), event);
    t.same(world.deployment.spec?.template, template(image));
    t.same(world.deployment.metadata.annotations, {
      cause: image,
      'deployment.kubernetes.io/revision': image === 'v3' ? '3' : '4',
    });
  }
  t.end();
});

await t.test('a terminating Deployment syncs its revision, but scales nothing', (t) => {
  const world = new World();
  for (const image of ['v1', 'v2']) {
    world.change({ template: template(image) });
    world.settle();
  }
  world.change({ template: template('v1') });
  world.deployment.metadata.deletionTimestamp = formatTime(world.nowMs);
  t.equal(world.sync().revision, '3');
  t.equal(world.revisionOf('v1'), '3');
  t.same(world.sizes, { v1: 0, v2: 3 });
  t.end();
});

await t.test('a desired-replicas annotation beyond int32 is ignored', (t) => {
  const world = new World();
  world.settle();
  for (const [desired, isEvent] of [
    [2 ** 31 - 1, true],
    [2 ** 31, false],
  ] as const) {
    const annotations = { 'deployment.kubernetes.io/desired-replicas': String(desired) };
    const all = world.replicaSets.map((each) => ({ ...each, metadata: { ...each.metadata, annotations } }));
    t.equal(isScalingEvent(world.deployment, all), isEvent, String(desired));
  }
  t.end();
});

await t.test('at zero replicas, an empty new ReplicaSet is saturated, and the old ones are scaled down', (t) => {
  const sized = (name: string, replicas: number): Stored<ReplicaSet> => ({
    apiVersion: 'apps/v1',
    kind: 'ReplicaSet',
    metadata: { name, uid: name, annotations: { 'deployment.kubernetes.io/desired-replicas': String(replicas) } },
    spec: { replicas, selector: {} },
    status: { replicas },
  });
  // Recreate has no proportional scaling, which would give the same sizes.
  const stopped = deployment({ replicas: 0, strategy: { type: 'Recreate' } });
  t.match(planScaling(stopped, sized('v3', 0), [sized('v1', 1), sized('v2', 2)]), [{ size: 0 }, { size: 0 }]);
  t.end();
});
