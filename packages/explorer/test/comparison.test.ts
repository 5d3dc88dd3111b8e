import t from '@naru/testkit/tap';
import type { Stored } from '@naru/api';
import { Comparison, type State } from '../src/worker/explore/comparison.ts';
import { History } from '../src/worker/explore/history.ts';
import { Journal } from '../src/worker/explore/journal.ts';

interface Given {
  readonly metadata?: object;
  readonly created?: string;
  readonly [field: string]: unknown;
}

function object(reference: string, { metadata, ...rest }: Given = {}): Stored {
  const [kind, name] = reference.split('/');
  return { apiVersion: 'v1', kind, metadata: { name, namespace: 'default', ...metadata }, ...rest } as never;
}

function state(objects: readonly Stored[], written: readonly string[] = []): State {
  const entries = objects.map((each) => {
    const { created = 'in step 1', ...rest } = each as Stored & Given;
    return [`${each.kind}/${each.metadata.name}`, { object: rest, created, versions: () => [rest] }] as const;
  });
  return {
    changed: new Map(entries),
    deleted: [],
    shortLived: new Set(),
    deletionRequests: new Set(),
    written: new Set(written),
  };
}

/** Learns from the fault-free states as `explore` does, and compares the last of them with `actual`. */
function compare(faultFree: readonly [State, ...State[]], actual: State, ignore: readonly string[] = []): string[] {
  const initial = {
    object: object('ConfigMap/initial', { data: { a: '1' } }),
    created: 'in step 1',
    versions: () => [],
  };
  const comparison = new Comparison((key) => (key === 'ConfigMap/initial' ? initial : undefined), ignore);
  let [reference] = faultFree;
  for (const each of faultFree) {
    comparison.learnNames([each]);
    comparison.learnFields(comparison.differences(reference, each));
    reference = each;
  }
  return comparison.differences(reference, actual).map(({ text }) => text);
}

const one = (reference: string, given?: Given): State => state([object(reference, given)]);

await t.test('extra, missing, changed and recreated objects are differences', async (t) => {
  const expected = one('Ferry/a', { status: { phase: 'Ready' } });
  t.strictSame(compare([expected], one('Secret/b', { metadata: { namespace: 'port' } })), [
    'Ferry/a is missing',
    'Secret/b in port should not exist',
  ]);
  t.strictSame(compare([expected], one('Ferry/a', { status: { tries: 2 } })), [
    'Ferry/a:status.phase is absent instead of "Ready"',
    'Ferry/a:status.tries is 2 instead of absent',
  ]);
  t.strictSame(compare([one('Ferry/a')], one('Ferry/a', { created: 'in step 2' })), [
    'Ferry/a was created in step 2 instead of in step 1',
  ]);
});

const atRevision = (revision: string): State =>
  one('Deployment/a', { metadata: { annotations: { 'deployment.kubernetes.io/revision': revision } } });

await t.test('fewer rollouts of a Deployment are a shortcut, but more are not', async (t) => {
  const comparison = new Comparison(() => undefined, []);
  const differences = ['1', '10'].flatMap((each) => comparison.differences(atRevision('2'), atRevision(each)));
  t.strictSame(
    differences.map(({ isSkippedRollout }) => isSkippedRollout),
    [true, undefined],
  );
});

await t.test("an object that one run leaves alone has the snapshot's state there", async (t) => {
  const deleted = { ...state([]), changed: new Map([['ConfigMap/initial', undefined]]) };
  t.strictSame(compare([state([])], deleted), ['ConfigMap/initial is missing']);
  t.strictSame(compare([state([])], one('ConfigMap/initial', { data: { a: '1' } })), []);
  t.strictSame(compare([one('ConfigMap/initial', { data: { a: '2' } })], state([])), [
    'ConfigMap/initial:data.a is "1" instead of "2"',
  ]);
});

await t.test('times, UIDs, addresses, nodes, counters and orders are ignored without being learned', async (t) => {
  const pod = (n: number): State =>
    one('Pod/a', {
      metadata: {
        uid: `0000000${n}-0000-4000-8000-000000000000`,
        resourceVersion: String(n),
        generation: n,
        finalizers: n === 1 ? ['a', 'b'] : ['b', 'a'],
      },
      spec: { nodeName: `node-${n}`, ports: [{ nodePort: n }] },
      status: {
        observedGeneration: n,
        message: `at 2026-01-0${n}T00:00:00Z on 127.1.0.${n}`,
        conditions: (n === 1 ? ['A', 'B'] : ['B', 'A']).map((type) => ({ type })),
      },
    });
  t.strictSame(compare([pod(1)], pod(2)), []);
  const observed = (observedGeneration: number, more: object = { spec: {} }): State =>
    one('Ferry/a', { ...more, metadata: { generation: 2 }, status: { observedGeneration } });
  t.strictSame(compare([observed(2)], observed(1)), [
    'Ferry/a:status.observedGeneration is "outdated" instead of "current"',
  ]);
  t.strictSame(compare([observed(2, {})], observed(1, {})), [], 'without a spec, it is that of another object');
});

await t.test('objects with varying names are counted, and references to them match', async (t) => {
  const run = (...names: readonly string[]): State =>
    state([object('Ferry/a', { status: { job: `jobs/${names[0]}` } }), ...names.map((name) => object(`Job/${name}`))]);
  t.strictSame(compare([run('j-1'), run('j-2')], run('j-3')), []);
  t.strictSame(compare([run('j-1'), run('j-2')], run('j-3', 'j-4')), ['Job/j-3, Job/j-4 are 2 objects instead of 1']);
  const generated = (name: string): State => one(`Pod/${name}`, { metadata: { generateName: 'web-' } });
  t.strictSame(compare([generated('web-abcde')], generated('web-fghij')), []);
  t.strictSame(compare([generated('web-0')], generated('web-1')), [
    'Pod/web-1 should not exist',
    'Pod/web-0 is missing',
  ]);
});

await t.test('a field or a key that differs without faults is ignored, but not its neighbors', async (t) => {
  const secret = (password: string, user = 'ada'): State => one('Secret/a', { data: { password, user } });
  t.strictSame(compare([secret('1'), secret('2')], secret('3', 'bob')), [
    'Secret/a:data.user is "bob" instead of "ada"',
  ]);
  const keyed = (key: string, phase = 'Ready'): State =>
    one('Ferry/a', { metadata: { labels: { [`example.com/${key}`]: 'x' } }, status: { phase, runs: { [key]: 1 } } });
  t.strictSame(compare([keyed('a'), keyed('b')], keyed('c', 'Lost')), [
    'Ferry/a:status.phase is "Lost" instead of "Ready"',
  ]);
});

await t.test("a field that comes and goes hides nothing else, and a user's `zone` is compared", async (t) => {
  const ferry = (status: object): State => one('Ferry/a', { status });
  t.strictSame(compare([ferry({ zone: 'a', error: 'x' }), ferry({ zone: 'a' })], ferry({ zone: 'b', error: 'y' })), [
    'Ferry/a:status.zone is "b" instead of "a"',
  ]);
});

await t.test('the label that causes a conflict is ignored in a copy', async (t) => {
  t.strictSame(
    compare([one('Pod/a')], one('Pod/a', { metadata: { labels: { 'naru.dev/concurrent-write': 'true' } } })),
    [],
  );
});

await t.test('Events never count, and owned objects only if the operator writes their kind', async (t) => {
  const extra = [object('Event/e'), object('Pod/p', { metadata: { ownerReferences: [{ controller: true }] } })];
  t.strictSame(compare([state([])], state(extra, ['Event'])), []);
  t.strictSame(compare([state([], ['Pod'])], state(extra)), ['Pod/p should not exist']);
});

await t.test('users can ignore a kind, an object or a path', async (t) => {
  const ferry = (n: number): State => one('Ferry/a', { status: { tries: [n], triesLeft: n } });
  const left = ['Ferry/a:status.triesLeft is 2 instead of 1'];
  for (const [rule, expected] of [
    ['Ferry', []],
    ['Ferry/a', []],
    ['Ferry:status', []],
    ['Ferry/a:status.tries', left],
  ] as const)
    t.strictSame(compare([ferry(1)], ferry(2), [rule]), expected, rule);
  t.strictSame(compare([state([])], one('Secret/leak'), ['Secret/leak']), []);
});

await t.test('after a step that the operator has not seen, only lasting damage is a difference', async (t) => {
  const afterSkip = (skipped: State, expected: State, actual: State): string[] => {
    const comparison = new Comparison(() => undefined, []);
    comparison.learnNames([skipped, expected, actual]);
    return comparison
      .despiteSkipped(expected, actual, comparison.differences(state([]), skipped))
      .map(({ text }) => text);
  };
  const none = state([]);
  t.strictSame(afterSkip(one('Job/a'), one('Job/a'), none), [], 'an object of the skipped step may be missing');
  t.strictSame(afterSkip(none, one('Job/a'), none), ['Job/a is missing']);
  t.strictSame(afterSkip(one('Job/a'), one('Job/a'), one('Job/old')), [], 'its predecessor may remain');
  t.strictSame(afterSkip(none, none, one('Job/old')), ['Job/old should not exist']);
  t.strictSame(afterSkip(one('Revision/b-2'), one('Revision/c-3'), one('Revision/c-2')), [], 'a counter in a name');
  const ferry = (n: number): State => one('Ferry/a', { metadata: { annotations: { n } }, spec: { n }, status: { n } });
  t.strictSame(afterSkip(none, ferry(3), ferry(2)), ['Ferry/a:spec.n is 2 instead of 3']);
});

/** A version of an object, or its deletion, which by default the operator has asked for. */
type Write = Stored | { readonly deleted: string; readonly isByCluster?: true; readonly isLater?: true };

/** Learns from two fault-free runs as `explore` does. Each run has one step. @returns the damage in a third */
function damageOf(
  faultFree: (run: number) => readonly Write[],
  actual: readonly Write[],
  ignore: readonly string[] = [],
): string[] {
  const journal = new Journal({ apiserverPort: 0, entries: [], failedNodes: [] });
  const keys = new Set<string>();
  const run = (writes: readonly Write[]): State => {
    for (const key of keys) journal.record({ key, value: undefined });
    journal.reset();
    journal.phase = 'in step 1';
    const deletionRequests = new Set<string>();
    for (const each of writes) {
      if ('deleted' in each && each.isLater) journal.phase = 'after the restart';
      if ('deleted' in each && each.isByCluster !== true) deletionRequests.add(each.deleted);
      const key = `/registry/${'deleted' in each ? each.deleted : `${each.kind}/${each.metadata.name}`}`;
      journal.record({ key, value: 'deleted' in each ? undefined : Buffer.from(JSON.stringify(each)) });
      keys.add(key);
    }
    return { ...journal.state, deletionRequests, written: new Set() };
  };
  const comparison = new Comparison(() => undefined, ignore);
  const [first, second] = [run(faultFree(1)), run(faultFree(2))];
  for (const each of [first, second]) comparison.learnNames([each]);
  comparison.learnFields(comparison.differences(first, second));
  return new History(comparison, [[first], [second]]).differences(0, run(actual)).map(({ text }) => text);
}

const stored = (reference: string, rest: object = {}, metadata: object = {}): Stored =>
  object(reference, { ...rest, metadata: { uid: reference, ...metadata } });

await t.test(
  'a value that differs between runs must not change within one, unless it does without faults',
  async (t) => {
    const secret = (key: unknown): Stored => stored('Secret/a', { data: { key } });
    const changed = ['Secret/a:data.key has changed, but never does without faults'];
    const constant = (run: number): Write[] => [secret(run), secret(run)];
    t.strictSame(damageOf(constant, [secret(3), secret(4)]), changed);
    t.strictSame(damageOf(constant, [secret(3), secret(undefined), secret(4)]), changed);
    t.strictSame(damageOf(constant, [secret(undefined), secret(3), secret(3)]), []);
    t.strictSame(damageOf(constant, [secret(3), secret(4)], ['Secret:data']), []);
    t.strictSame(damageOf(constant, [secret(1_800_000_000), secret(1_800_000_001)]), [], 'a Unix time may change');
    t.strictSame(
      damageOf((run) => [secret(run), secret(-run)], [secret(3), secret(4)]),
      [],
    );
    const uuid = (n: number): Stored => secret(`0000000${n}-0000-4000-8000-000000000000`);
    t.strictSame(
      damageOf((run) => [uuid(run)], [uuid(3), uuid(4)]),
      changed,
      'a UUID is never compared between runs',
    );
  },
);

await t.test('an extra deletion is damage, unless it follows that of an owner', async (t) => {
  const job = [stored('Job/a'), { deleted: 'Job/a' }];
  t.strictSame(
    damageOf(() => job, job),
    [],
  );
  t.strictSame(
    damageOf(() => job, [...job, ...job]),
    ['Job/a was deleted 2 times instead of once'],
  );
  t.strictSame(
    damageOf(() => [stored('Job/a')], [...job, stored('Job/a')]),
    ['Job/a was deleted once, but never without faults'],
  );
  const child = [stored('Secret/b', {}, { ownerReferences: [{ name: 'a', uid: 'Job/a' }] }), { deleted: 'Secret/b' }];
  const pod = [stored('Pod/c', {}, { ownerReferences: [{ name: 'b', uid: 'Secret/b' }] }), { deleted: 'Pod/c' }];
  const orphaned = [...job, ...child.slice(0, 1), ...pod];
  t.strictSame(
    damageOf(() => orphaned, [...orphaned, ...pod]),
    [],
    "an owner's owner counts too",
  );
  const terminating = stored('Job/a', {}, { deletionTimestamp: '2026-01-01T00:00:00Z' });
  t.strictSame(
    damageOf(() => [...job, ...child], [...job, ...child, ...child]),
    [],
  );
  t.strictSame(
    damageOf(() => [terminating, ...child], [terminating, ...child, ...child]),
    [],
  );
});

await t.test("an extra deletion is no damage if it is the cluster's, or its object has had no effect", async (t) => {
  const [secret, deletion] = [stored('Secret/a'), { deleted: 'Secret/a' }];
  const damageAfter = (write: Write): string[] => damageOf(() => [secret], [secret, write, secret]);
  t.strictSame(damageAfter({ ...deletion, isLater: true }), ['Secret/a was deleted once, but never without faults']);
  t.strictSame(damageAfter({ ...deletion, isLater: true, isByCluster: true }), []);
  t.strictSame(damageAfter(deletion), [], 'it came and went within one step');
});

await t.test("an object of the operator's own pod may be replaced, but must come back", async (t) => {
  const metadata = { ownerReferences: [{ kind: 'Pod', name: 'operator', uid: '1' }] };
  const status = stored('PodStatus/a', {}, metadata);
  const writes = [status, { deleted: 'PodStatus/a', isLater: true }, status] as const;
  t.strictSame(
    damageOf(() => [status], writes, ['Pod/operator']),
    [],
  );
  const [usual, late] = [one('PodStatus/a', { metadata }), one('PodStatus/a', { metadata, created: 'in step 2' })];
  t.strictSame(compare([usual], late, ['Pod/operator']), []);
  t.strictSame(compare([usual], state([]), ['Pod/operator']), ['PodStatus/a is missing']);
});

await t.test("the cluster's own endpoints are not compared, even if the operator writes others", async (t) => {
  const metadata = { labels: { 'endpoints.kubernetes.io/managed-by': 'endpoint-controller' } };
  const both = (order: string): State =>
    state([object('Endpoints/a', { metadata, order }), object('Endpoints/b', { order })], ['Endpoints']);
  t.strictSame(compare([both('1')], both('2')), ['Endpoints/b:order is "2" instead of "1"']);
});

await t.test("a name with a UUID varies only if it differs between runs, or has an object's UID", async (t) => {
  const uuid = '00000001-0000-4000-8000-000000000000';
  const fixed = one(`Ferry/a-${uuid}`);
  t.strictSame(compare([fixed, fixed], state([])), [`Ferry/a-${uuid} is missing`]);
  const volume = state([object('Claim/a', { metadata: { uid: uuid } }), object(`Volume/pvc-${uuid}`)]);
  t.strictSame(compare([volume], state([])), ['Claim/a is missing', 'Volume/* is missing']);
});

await t.test('a kind that the operator writes only after a fault keeps its usual deletions', async (t) => {
  const pod = stored('Pod/a', {}, { ownerReferences: [{ controller: true }] });
  const usual = { ...state([]), deleted: [pod], deletionRequests: new Set(['Pod/']) };
  const comparison = new Comparison(() => undefined, []);
  comparison.learnNames([usual]);
  const history = new History(comparison, [[usual]]);
  const written = new Set(['Pod']);
  t.strictSame(history.differences(0, { ...usual, written }), []);
  t.match(history.differences(0, { ...usual, written, deleted: [pod, pod] }), [
    { text: 'Pod/a was deleted 2 times instead of once' },
  ]);
});

await t.test('the order of a comma-separated list is not compared, but that of other text is', async (t) => {
  const differencesOf = (a: string, b: string): string[] =>
    compare([one('Secret/a', { hosts: a })], one('Secret/a', { hosts: b }));
  t.strictSame(differencesOf('x,y', 'y,x'), []);
  t.strictSame(differencesOf('x,y', 'x,z'), ['Secret/a:hosts is "x,z" instead of "x,y"']);
  t.equal(differencesOf('primary: a,replica: b', 'replica: b,primary: a').length, 1);
});

await t.test('an error condition counts only while it holds', async (t) => {
  const having = (...conditions: readonly object[]): State => one('Ferry/a', { status: { conditions } });
  t.strictSame(
    compare(
      [having()],
      having({ type: 'Failed', status: 'False', message: 'a conflict' }, { type: 'Pending', status: 'False' }),
    ),
    [],
  );
  t.strictSame(
    compare([having({ type: 'Failed', status: 'False' })], having({ type: 'Failed', status: 'True' })).length > 0,
    true,
  );
  t.strictSame(compare([having()], having({ type: 'Ready', status: 'False' })).length > 0, true);
});
