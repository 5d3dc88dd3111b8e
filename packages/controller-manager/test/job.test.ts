import t, { containing } from '@naru/testkit/tap';
import { findCondition, formatTime, hasFinalizer, jobs, pods, type Job, type Pod } from '@naru/api';
import { backoffLeftMs, nextBackoff, noBackoff } from '../src/job/plan/backoff.ts';
import { indexOf, IndexSet, parseIndexes } from '../src/job/plan/indexes.ts';
import { isFinished, TRACKING_FINALIZER, type JobSpec } from '../src/job/plan.ts';
import { JobController } from '../src/job/job-controller.ts';
import { matchPodFailurePolicy } from '../src/job/plan/pod-failure-policy.ts';
import { metSuccessRule } from '../src/job/plan/success-policy.ts';
import { finishedMs } from '../src/pod/plan/pod-state.ts';
import { pod } from './pods.ts';
import { Running } from './running.ts';

const namespace = 'default';
const isActive = ({ status, metadata }: Pod): boolean =>
  status?.phase !== 'Succeeded' && status?.phase !== 'Failed' && metadata.deletionTimestamp === undefined;

function jobOf(spec: Partial<JobSpec>): Job {
  return {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { name: 'j', namespace },
    spec: {
      selector: { matchLabels: { job: 'j' } },
      template: { metadata: { labels: { job: 'j' } }, spec: { containers: [{ name: 'c', image: 'i' }] } },
      ...spec,
    },
  };
}

/** The controller with one Job. */
class JobWorld implements AsyncDisposable {
  readonly running: Running;

  constructor(running: Running) {
    this.running = running;
  }

  static async start(spec: Partial<JobSpec>): Promise<JobWorld> {
    const running = await Running.start((context) => [new JobController(context)]);
    await running.client.create(jobs, jobOf(spec));
    return new JobWorld(running);
  }

  async job(): Promise<Job> {
    return await this.running.client.get(jobs, 'j', { namespace });
  }

  async change(spec: Partial<JobSpec>): Promise<void> {
    await this.running.client.patch(jobs, 'j', 'merge', { spec }, { namespace });
  }

  async active(): Promise<readonly Pod[]> {
    return (await this.running.pods()).filter(isActive);
  }

  /** Advances through batching and backoff until `count` pods are active, and returns them. */
  async untilActive(count: number): Promise<readonly Pod[]> {
    return await this.running.advanceUntil(async () => {
      const active = await this.active();
      return active.length === count && active;
    });
  }

  async untilStatus(matches: (status: NonNullable<Job['status']>) => boolean): Promise<NonNullable<Job['status']>> {
    return await this.running.advanceUntil(async () => {
      const { status = {} } = await this.job();
      return matches(status) && status;
    });
  }

  async untilFinished(): Promise<NonNullable<Job['status']>> {
    return await this.untilStatus((status) => isFinished({ ...jobOf({}), status }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.running[Symbol.asyncDispose]();
  }
}

await t.test('runs `parallelism` pods at a time until `completions` have succeeded', async (t) => {
  await using world = await JobWorld.start({ completions: 3, parallelism: 2, backoffLimit: 6 });
  const { running } = world;
  const [first, second] = await world.untilActive(2);
  t.ok(first !== undefined && hasFinalizer(first, TRACKING_FINALIZER));
  for (const pod of [first, second]) if (pod !== undefined) await running.end(pod, 0);
  const [third] = await world.untilActive(1);
  if (third !== undefined) await running.end(third, 0);
  const status = await world.untilFinished();
  t.match(status, { succeeded: 3, ready: 0, terminating: 0, uncountedTerminatedPods: {} });
  t.equal(status.failed, undefined);
  t.match(findCondition(status.conditions, 'Complete'), { status: 'True', reason: 'CompletionsReached' });
  t.equal(status.completionTime, findCondition(status.conditions, 'Complete')?.lastTransitionTime);
  t.notOk((await running.pods()).some((pod) => hasFinalizer(pod, TRACKING_FINALIZER)));
  t.ok((await running.reasons('j')).includes('Completed'));
  t.match(
    await running.context.registry.metrics(),
    /job_controller_jobs_finished_total\{.*result="succeeded",reason="CompletionsReached"\} 1/u,
  );
  for (const event of ['add', 'delete'])
    t.match(
      await running.context.registry.metrics(),
      containing(`job_controller_terminated_pods_tracking_finalizer_total{event="${event}"} 3`),
    );
});

await t.test('no work is done twice while the watch of Jobs is behind that of pods', async (t) => {
  await using world = await JobWorld.start({ completions: 1, parallelism: 1 });
  const { running } = world;
  await world.untilStatus(({ active }) => active === 1);
  await running.clock.advance(3000);
  running.server.reactor = ({ path, query }) => path.endsWith('/jobs') && query.has('watch');
  running.server.endWatches();
  for (const pod of await world.active()) await running.end(pod, 0);
  await world.untilFinished();
  await running.clock.advance(10_000);
  t.equal((await running.pods()).length, 1);
});

await t.test('no work is done twice when the answer to the creation of a pod is lost', async (t) => {
  await using running = await Running.start((context) => [new JobController(context)]);
  const { server, client } = running;
  server.reactor = ({ method, path, body }, response) => {
    if (method !== 'POST' || !path.endsWith('/pods')) return false;
    // The Job stays as it is known, too.
    server.reactor = (call, answer) => call.path.endsWith('/status') && answer.writeHead(500).end().writableEnded;
    server.holdWatches();
    void client.create(pods, body as Pod).then(() => response.writeHead(500).end());
    return true;
  };
  await client.create(jobs, jobOf({ completions: 1, parallelism: 1 }));
  await running.clock.advance(10_000);
  t.equal((await running.pods()).length, 1);
});

await t.test('a suspended Job counts no pod as failed, and continues when it is resumed', async (t) => {
  await using world = await JobWorld.start({ completions: 7, parallelism: 7, backoffLimit: 6 });
  const { running } = world;
  const before = await world.untilActive(7);
  await world.change({ suspend: true });
  await world.untilActive(0);
  const suspended = await world.untilStatus(({ active = 0 }) => active === 0);
  t.match(findCondition(suspended.conditions, 'Suspended'), { status: 'True', reason: 'JobSuspended' });
  await running.clock.advance(60_000);
  await world.change({ suspend: false });
  const after = await world.untilActive(7);
  t.notOk(after.some(({ metadata }) => before.some((each) => each.metadata.uid === metadata.uid)));
  const resumed = await world.untilStatus(
    ({ active, conditions }) => active === 7 && findCondition(conditions, 'Suspended')?.status === 'False',
  );
  t.equal(resumed.failed, undefined);
  t.equal(suspended.startTime, undefined, 'suspending clears the start time');
  t.type(resumed.startTime, 'string', 'resuming resets the active deadline');
  t.ok((await running.reasons('j')).includes('Resumed'));
  t.ok((await running.reasons('j')).includes('Suspended'));
});

await t.test('a Job that fails while it is suspended has a start time', async (t) => {
  await using world = await JobWorld.start({ backoffLimit: 1, suspend: true });
  await world.untilStatus(({ conditions }) => findCondition(conditions, 'Suspended')?.status === 'True');
  const patch = { status: { failed: 2 } };
  await world.running.client.patch(jobs, 'j', 'merge', patch, { namespace, subresource: 'status' });
  t.type((await world.untilFinished()).startTime, 'string');
});

await t.test('an indexed Job that shrinks keeps its first indexes', async (t) => {
  await using world = await JobWorld.start({ completions: 5, parallelism: 5, completionMode: 'Indexed' });
  await world.untilActive(5);
  await world.change({ completions: 2, parallelism: 2 });
  const left = await world.untilActive(2);
  t.same(new Set(left.map(indexOf)), new Set([0, 1]));
  t.equal((await world.job()).status?.failed, undefined);
});

await t.test('orphaned pods lose the tracking finalizer', async (t) => {
  await using world = await JobWorld.start({ completions: 1, parallelism: 1 });
  const { running } = world;
  const [pod] = await world.untilActive(1);
  // Orphans the pods, as the garbage collector does when a Job is deleted without cascading.
  await running.client.delete(jobs, 'j', { namespace });
  await running.client.patch(
    pods,
    pod?.metadata.name ?? '',
    'merge',
    { metadata: { ownerReferences: null } },
    { namespace },
  );
  await running.clock.advance(1000);
  t.notOk((await running.pods()).some((each) => hasFinalizer(each, TRACKING_FINALIZER)));
  t.equal((await running.pods()).length, 1);
});

await t.test('creates nothing twice while its cache is behind', async (t) => {
  await using world = await JobWorld.start({ completions: 3, parallelism: 1 });
  const { running } = world;
  await world.untilActive(1);
  running.server.holdWatches();
  await world.change({ parallelism: 3 });
  running.server.releaseWatches();
  await world.untilActive(3);
  running.server.holdWatches();
  for (const pod of await world.active()) await running.end(pod, 1);
  await running.clock.advance(60_000);
  t.equal((await running.pods()).length, 3);
  running.server.releaseWatches();
  await world.untilActive(3);
  t.equal((await world.untilStatus(({ failed }) => failed === 3)).failed, 3);
});

await t.test('a finished pod is counted once although a status update fails', async (t) => {
  await using world = await JobWorld.start({ completions: 2, parallelism: 1 });
  const { running } = world;
  const [pod] = await world.untilActive(1);
  let refused = 0;
  running.server.reactor = ({ method, path, body }, response) => {
    const { succeeded } = (body as Job | undefined)?.status ?? {};
    // Its uid is noted and its finalizer is gone: now the number would go up.
    if (method !== 'PUT' || !path.endsWith('/jobs/j/status') || succeeded !== 1 || refused++ > 0) return false;
    response.writeHead(500).end('{}');
    return true;
  };
  if (pod !== undefined) await running.end(pod, 0);
  await world.untilStatus(({ succeeded }) => succeeded === 1);
  t.ok(refused > 1);
  const [last] = await world.untilActive(1);
  if (last !== undefined) await running.end(last, 0);
  t.equal((await world.untilFinished()).succeeded, 2);
});

await t.test('replaces failed pods with backoff, and fails at backoffLimit', async (t) => {
  await using world = await JobWorld.start({ completions: 1, parallelism: 1, backoffLimit: 1 });
  const { running } = world;
  const [first] = await world.untilActive(1);
  const failedMs = running.clock.now();
  if (first !== undefined) await running.end(first, 1);
  const [second] = await world.untilActive(1);
  t.ok(running.clock.now() - failedMs >= 9000);
  if (second !== undefined) await running.end(second, 1);
  const status = await world.untilFinished();
  t.match(findCondition(status.conditions, 'Failed'), { reason: 'BackoffLimitExceeded' });
  t.equal(status.failed, 2);
});

await t.test('a podFailurePolicy ignores failures, or fails the Job at once', async (t) => {
  const rule = (action: string, value: number) => ({ action, onExitCodes: { operator: 'In', values: [value] } });
  await using world = await JobWorld.start({
    completions: 1,
    parallelism: 1,
    backoffLimit: 0,
    podReplacementPolicy: 'Failed',
    podFailurePolicy: { rules: [rule('Ignore', 7), rule('FailJob', 42)] },
  });
  const { running } = world;
  const [ignored] = await world.untilActive(1);
  if (ignored !== undefined) await running.end(ignored, 7);
  const [fatal] = await world.untilActive(1);
  t.equal((await world.job()).status?.failed, undefined);
  if (fatal !== undefined) await running.end(fatal, 42);
  const status = await world.untilFinished();
  const name = fatal?.metadata.name;
  t.match(findCondition(status.conditions, 'Failed'), {
    reason: 'PodFailurePolicy',
    message: `Container c for pod default/${name} failed with exit code 42 matching FailJob rule at index 1`,
  });
  t.match(findCondition(status.conditions, 'FailureTarget'), { status: 'True' });
  t.match(
    await running.context.registry.metrics(),
    /pod_failures_handled_by_failure_policy_total\{action="Ignore"\} 1/u,
  );
});

await t.test('with backoffLimitPerIndex a failed index does not stop the others', async (t) => {
  await using world = await JobWorld.start({
    completions: 2,
    parallelism: 2,
    completionMode: 'Indexed',
    backoffLimitPerIndex: 1,
  });
  const { running } = world;
  const fail = async (): Promise<void> => {
    const pod = await running.advanceUntil(
      async () => (await world.active()).find((each) => indexOf(each) === 0) ?? false,
    );
    await running.end(pod, 1);
  };
  await world.untilActive(2);
  await fail();
  const [again] = (await world.untilActive(2)).filter((each) => indexOf(each) === 0);
  t.equal(again?.metadata.annotations?.['batch.kubernetes.io/job-index-failure-count'], '1');
  await fail();
  t.equal((await world.untilStatus(({ failedIndexes }) => failedIndexes === '0')).failedIndexes, '0');
  const [other] = await world.untilActive(1);
  if (other !== undefined) await running.end(other, 0);
  const status = await world.untilFinished();
  t.match(status, { completedIndexes: '1', failedIndexes: '0', succeeded: 1, failed: 2 });
  t.match(findCondition(status.conditions, 'Failed'), { reason: 'FailedIndexes' });
});

await t.test('a successPolicy ends the Job and the pods that are not needed', async (t) => {
  await using world = await JobWorld.start({
    completions: 3,
    parallelism: 3,
    completionMode: 'Indexed',
    successPolicy: { rules: [{ succeededIndexes: '0' }] },
  });
  const { running } = world;
  const leader = (await world.untilActive(3)).find((each) => indexOf(each) === 0);
  if (leader !== undefined) await running.end(leader, 0);
  const status = await world.untilFinished();
  t.match(findCondition(status.conditions, 'Complete'), {
    reason: 'SuccessPolicy',
    message: 'Matched rules at index 0',
  });
  t.match(status, { succeeded: 1, completedIndexes: '0' });
  t.same(await world.active(), []);
});

await t.test('with podReplacementPolicy Failed a pod is replaced when it has ended', async (t) => {
  await using world = await JobWorld.start({ completions: 1, parallelism: 1, podReplacementPolicy: 'Failed' });
  const { running } = world;
  running.server.podsEndGracefully = true;
  const [pod] = await world.untilActive(1);
  const name = pod?.metadata.name ?? '';
  await running.client.patch(pods, name, 'merge', { spec: { nodeName: 'n' } }, { namespace });
  await running.client.delete(pods, name, { namespace });
  t.match(await world.untilStatus(({ terminating }) => terminating === 1), { terminating: 1 });
  await running.clock.advance(60_000);
  t.equal((await running.pods()).length, 1);
  if (pod !== undefined) await running.end(pod, 143);
  await world.untilActive(1);
  t.equal((await world.untilStatus(({ failed }) => failed === 1)).failed, 1);
});

await t.test('a Job with another managedBy is ignored', async (t) => {
  await using world = await JobWorld.start({ managedBy: 'example.com/queue', completions: 1 });
  await world.running.clock.advance(10_000);
  t.same(await world.running.pods(), []);
  t.equal((await world.job()).status, undefined);
  t.match(
    await world.running.context.registry.metrics(),
    /external_controller_total\{controller_name="example.com\/queue"\} 1/u,
  );
});

await t.test('a succeeded pod resets the backoff', (t) => {
  const ended = (seconds: number): Pod => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {},
    status: {
      containerStatuses: [
        {
          name: 'c',
          image: '',
          imageID: '',
          ready: false,
          restartCount: 0,
          state: { terminated: { exitCode: 1, finishedAt: new Date(seconds * 1000).toISOString() } },
        },
      ],
    },
  });
  const twice = nextBackoff(noBackoff, [], [ended(10), ended(20)]);
  t.same(twice, { failures: 2, lastFailureMs: 20_000 });
  t.equal(backoffLeftMs(twice, 25_000), 15_000);
  t.same(nextBackoff(twice, [ended(30)], []), noBackoff);
  t.same(nextBackoff(twice, [ended(30)], [ended(25), ended(35)]), { failures: 1, lastFailureMs: 35_000 });
  t.equal(backoffLeftMs({ failures: 30, lastFailureMs: 0 }, 0), 600_000);
  t.end();
});

await t.test('the rules of pod failure and success policies match pods and indexes', (t) => {
  const failed = (status: Pod['status']): Pod => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'p', namespace },
    ...(status === undefined ? {} : { status }),
  });
  const onPodConditions = [{ type: 'DisruptionTarget', status: 'True' }];
  const policy = jobOf({ podFailurePolicy: { rules: [{ action: 'Ignore', onPodConditions }] } });
  const disrupted = failed({ conditions: [{ type: 'DisruptionTarget', status: 'True' }] });
  t.match(matchPodFailurePolicy(policy, disrupted), { action: 'Ignore', counts: false });
  t.match(matchPodFailurePolicy(policy, failed({})), { action: undefined, counts: true });
  const met = (rule: object, succeeded: number[]): number | undefined =>
    metSuccessRule(jobOf({ completions: 2 ** 31 - 1, successPolicy: { rules: [rule] } }), IndexSet.of(succeeded));
  t.equal(met({ succeededIndexes: '0-2' }, [0, 1]), undefined);
  t.equal(met({ succeededIndexes: '0-2', succeededCount: 2 }, [0, 1]), 0);
  t.equal(met({ succeededIndexes: '1,3-4' }, [4, 0, 3, 2, 1]), 0);
  t.equal(met({ succeededIndexes: '1,3-4' }, [0, 1, 2, 3, 5]), undefined);
  t.equal(met({ succeededIndexes: '1-2000000000', succeededCount: 2 }, [0, 1, 9]), 0, 'a range is not expanded');
  t.equal(met({ succeededCount: 2 }, [5, 7]), 0);
  t.equal(met({ succeededCount: 2 }, [5]), undefined);
  t.end();
});

await t.test('completion indexes are parsed and formatted as ranges', (t) => {
  for (const [text, indexes] of [
    ['', []],
    ['1', [1]],
    ['0,1', [0, 1]],
    ['0-2,5', [0, 1, 2, 5]],
    ['1,3-7,9', [1, 3, 4, 5, 6, 7, 9]],
  ] as const) {
    t.equal(IndexSet.of(indexes).toString(), text);
    t.strictSame(
      [0, 1, 2, 3, 4, 5, 6, 7, 8, 9].filter((i) => parseIndexes(text, 10).has(i)),
      indexes,
    );
  }
  t.equal(parseIndexes('0-4,7', 3).toString(), '0-2', 'indexes beyond completions are dropped');
  const vast = parseIndexes('0-1999999998', 2 ** 31 - 1).union(IndexSet.of([5, 1_999_999_999]));
  t.strictSame([vast.size, vast.nextAbsent(0), vast.toString()], [2e9, 2e9, '0-1999999999'], 'a range is not expanded');
  t.end();
});

await t.test('an onExitCodes rule matches only containers that failed, and only the one that it names', async (t) => {
  const cases: readonly (readonly [rule: object, exitCode: number | undefined, matches: boolean])[] = [
    [{ operator: 'NotIn' }, 2, true],
    [{ operator: 'NotIn' }, 1, false],
    [{ operator: 'NotIn' }, 0, false],
    [{ operator: 'NotIn' }, undefined, false],
    [{ operator: 'In', containerName: 'c' }, 1, true],
    [{ operator: 'In', containerName: 'other' }, 1, false],
  ];
  for (const [rule, exitCode, matches] of cases) {
    const rules = [{ action: 'Ignore', onExitCodes: { operator: '', values: [1], ...rule } }];
    const job: Job = {
      apiVersion: 'batch/v1',
      kind: 'Job',
      metadata: {},
      spec: { template: {}, podFailurePolicy: { rules } },
    };
    const state = exitCode === undefined ? { waiting: {} } : { terminated: { exitCode } };
    const containerStatuses = [{ name: 'c', image: 'i', imageID: '', ready: false, restartCount: 0, state }];
    t.equal(
      matchPodFailurePolicy(job, { ...pod('p'), status: { containerStatuses } }).action,
      matches ? 'Ignore' : undefined,
      `${JSON.stringify(rule)} with exit code ${exitCode}`,
    );
  }
});

const containerStatus = (name: string, facts: object) => ({
  name,
  image: 'i',
  imageID: '',
  ready: false,
  restartCount: 0,
  ...facts,
});

function refuse({ server }: Running, refused: string): void {
  server.reactor = ({ method, path }, response) =>
    method === refused && path.includes('/pods') && response.writeHead(403).end().writableEnded;
}

await t.test(
  'lower parallelism deletes the pod that is ready for the least time, whatever its deletion cost',
  async (t) => {
    await using world = await JobWorld.start({ parallelism: 2 });
    const { running } = world;
    const both = await world.untilActive(2);
    for (const [i, each] of both.entries()) {
      const lastTransitionTime = formatTime(running.clock.now() - 100_000 + i * 1000);
      const metadata = { annotations: { 'controller.kubernetes.io/pod-deletion-cost': String(i) } };
      await running.client.patch(pods, each.metadata.name ?? '', 'merge', { metadata }, { namespace });
      await running.report(each, {
        phase: 'Running',
        conditions: [{ type: 'Ready', status: 'True', lastTransitionTime }],
      });
    }
    await world.untilStatus(({ ready }) => ready === 2);
    await world.change({ parallelism: 1 });
    t.equal((await world.untilActive(1))[0]?.metadata.name, both[0]?.metadata.name);
  },
);

await t.test(
  'with restartPolicy OnFailure, the restarts of a terminating pod count against backoffLimit',
  async (t) => {
    const template = { metadata: { labels: { job: 'j' } }, spec: { containers: [], restartPolicy: 'OnFailure' } };
    await using world = await JobWorld.start({ backoffLimit: 2, template });
    const { running } = world;
    for (const each of await world.untilActive(1)) {
      await running.client.delete(pods, each.metadata.name ?? '', { namespace });
      await running.report(each, { phase: 'Running', containerStatuses: [containerStatus('c', { restartCount: 2 })] });
    }
    const { conditions } = await world.untilStatus(({ failed }) => failed === 1);
    t.equal(findCondition(conditions, 'FailureTarget')?.reason, 'BackoffLimitExceeded');
  },
);

await t.test('a pod has finished when its last sidecar has', (t) => {
  const ended = (name: string, ms: number) =>
    containerStatus(name, { state: { terminated: { exitCode: 1, finishedAt: formatTime(ms) } } });
  const spec = { containers: [], initContainers: [{ name: 'sidecar', restartPolicy: 'Always' }] };
  const status = { containerStatuses: [ended('c', 1000)], initContainerStatuses: [ended('sidecar', 9000)] };
  t.equal(finishedMs({ ...pod('p'), spec, status }), 9000);
  t.end();
});

/** Refuses the requests for pods with this method, and returns the seconds between them. */
async function retryDelays(running: Running, refused: string, cause: () => Promise<unknown>): Promise<number[]> {
  const times: number[] = [];
  running.server.reactor = ({ method, path }, response) => {
    if (method !== refused || !path.includes('/pods')) return false;
    times.push(running.clock.now() / 1000);
    return response.writeHead(403).end().writableEnded;
  };
  await cause();
  await running.clock.advance(200_000);
  running.server.reactor = undefined;
  return times.slice(1).map((time, i) => time - (times[i] ?? 0));
}

await t.test('a refused pod creation is retried after a second, and at least every minute', async (t) => {
  await using running = await Running.start((context) => [new JobController(context)]);
  const { client, clock } = running;
  const expected = [1, 2, 4, 8, 16, 32, 60, 60];
  t.same(await retryDelays(running, 'POST', async () => await client.create(jobs, jobOf({}))), expected);
  await clock.advance(62_000);
  t.equal((await running.pods()).length, 1);
  const scale = async () => await client.patch(jobs, 'j', 'merge', { spec: { parallelism: 2 } }, { namespace });
  t.same(await retryDelays(running, 'POST', scale), expected, 'success resets the backoff');
});

await t.test("a refused removal of an orphan's finalizer is retried at least every minute", async (t) => {
  await using running = await Running.start((context) => [new JobController(context)]);
  const orphan = { ...pod('p'), metadata: { name: 'p', namespace, finalizers: [TRACKING_FINALIZER] } };
  const create = async () => await running.client.create(pods, orphan);
  t.same(await retryDelays(running, 'PATCH', create), [1, 2, 4, 8, 16, 32, 60, 60]);
});

await t.test('a Job whose pods are refused fails at its deadline', async (t) => {
  await using world = await JobWorld.start({ suspend: true, activeDeadlineSeconds: 100 });
  refuse(world.running, 'POST');
  await world.change({ suspend: false });
  await world.running.clock.advance(101_000);
  t.equal(findCondition((await world.job()).status?.conditions, 'Failed')?.reason, 'DeadlineExceeded');
});

await t.test('an ignored failure extends the backoff once although its finalizer cannot be removed', async (t) => {
  const rules = [{ action: 'Ignore', onExitCodes: { operator: 'In', values: [7] } }];
  await using world = await JobWorld.start({ podFailurePolicy: { rules } });
  const { running } = world;
  for (const each of await world.untilActive(1)) await running.end(each, 7);
  refuse(running, 'PATCH');
  await running.clock.advance(2000);
  running.server.reactor = undefined;
  await running.clock.advance(12_000);
  t.equal((await world.active()).length, 1);
});

await t.test('the pod of an unknown Job keeps the tracking finalizer until it is deleted', async (t) => {
  await using running = await Running.start((context) => [new JobController(context)]);
  const names = async (): Promise<string[]> => {
    await running.clock.advance(1000);
    return (await running.pods())
      .filter((each) => hasFinalizer(each, TRACKING_FINALIZER))
      .map((each) => each.metadata.name);
  };
  for (const [name, apiVersion] of [
    ['batch', 'batch/v1'],
    ['custom', 'example.com/v1'],
  ] as const) {
    const ownerReferences = [{ apiVersion, kind: 'Job', name: 'j', uid: 'j', controller: true }];
    await running.client.create(pods, {
      ...pod(name),
      metadata: { name, namespace, ownerReferences, finalizers: [TRACKING_FINALIZER] },
    });
  }
  t.same(await names(), ['batch', 'custom']);
  for (const name of ['batch', 'custom']) await running.client.delete(pods, name, { namespace });
  t.same(await names(), ['custom'], 'a Job of another API group tracks its own pods');
});

await t.test('a status update is synced with the next batch, and a new generation at once', async (t) => {
  await using world = await JobWorld.start({});
  const { client, clock } = world.running;
  await clock.advance(5000);
  await client.patch(jobs, 'j', 'merge', { status: { active: 9 } }, { namespace, subresource: 'status' });
  await clock.advance(999);
  t.equal((await world.job()).status?.active, 9);
  await clock.advance(1);
  t.equal((await world.job()).status?.active, 1);
  await client.patch(jobs, 'j', 'merge', { metadata: { generation: 2 }, spec: { parallelism: 2 } }, { namespace });
  await clock.advance(1);
  t.equal((await world.active()).length, 2);
});

await t.test("the sync metrics carry upstream's action", async (t) => {
  await using world = await JobWorld.start({ backoffLimit: 1 });
  const { running } = world;
  const actionsUntil = async (ms: number): Promise<string[]> => {
    await running.clock.advance(ms);
    const text = await running.context.registry.getSingleMetricAsString('job_controller_job_syncs_total');
    running.context.registry.resetMetrics();
    return text.match(/(?<=action=")\w+/gu) ?? [];
  };
  t.same(await actionsUntil(5000), ['pods_created', 'tracking']);
  for (const each of await world.active()) await running.end(each, 1);
  t.same(await actionsUntil(5000), ['pods_created'], 'during the backoff');
  await world.change({ suspend: true });
  t.same(await actionsUntil(20_000), ['pods_deleted'], 'while suspended');
  await world.change({ backoffLimit: 0 });
  t.same(await actionsUntil(5000), ['reconciling'], 'once the outcome is decided');
});
