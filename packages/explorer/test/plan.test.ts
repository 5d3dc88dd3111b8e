import t from '@naru/testkit/tap';
import type { Fault } from '@naru/testing-core';
import { Schedule, type Budget, type Outcome, type Trial } from '../src/explore/schedule.ts';
import { planTrials, writeAfter, type PlanOptions } from '../src/worker/explore/plan.ts';
import { faultTypes, isFailedStart, matches, type Call } from '../src/worker/faults/fault.ts';

function call(step: number, verb: string, target: string, more: Partial<Call> = {}): Call {
  const [kind = '', name = '', subresource = ''] = target.split('/');
  return { step, verb, kind, name, subresource, isConditional: false, acceptsStale: false, ...more };
}

const [create, update, remove] = [{ effect: 'create' }, { effect: 'update' }, { effect: 'delete' }] as const;
const calls = [
  call(0, 'list', 'Ferry'),
  call(1, 'ADDED', 'Ferry/one'),
  call(1, 'patch', 'Ferry/one', update),
  call(1, 'patch', 'Ferry/one', { ...update, isConditional: true }),
  call(1, 'patch', 'Ferry/one/status', update),
  call(1, 'create', 'Event/one', create),
  call(1, 'update', 'Lease/one', update),
  call(2, 'delete', 'Pod/one', remove),
  call(2, 'delete', 'Pod/x7k2p', remove),
];
const isStable = (name: string): boolean => ['one', 'two'].includes(name);
const planOf = (options: Partial<PlanOptions> = {}): ReturnType<typeof planTrials> =>
  planTrials({ calls, isStable, types: faultTypes, seed: 0, ...options });
const faultsOf = ({ trials }: ReturnType<typeof planTrials>, wanted = 'new'): Fault[] =>
  trials.flatMap(({ fault, priority }) => (priority === wanted ? fault : []));
const plan = (options: Partial<PlanOptions> = {}): readonly Fault[] => faultsOf(planOf(options));

/** For each planned fault, the index of the call that triggers it. */
function triggersOf(given: readonly Call[], types: PlanOptions['types']): string[] {
  return plan({ calls: given, types }).map((fault) => {
    const trigger = given.filter((each) => matches(fault, each))[(fault.occurrence ?? 1) - 1];
    const step = fault.restartStep ?? fault.releaseStep;
    return `${given.findIndex((each) => each === trigger)} ${fault.code ?? fault.type}${step === undefined ? '' : ` ${step}`}`;
  });
}

const indexesOf = (type: Fault['type'], given: readonly Call[]): number[] =>
  triggersOf(given, [type])
    .filter((each) => !/ 4\d\d$/u.test(each))
    .map((each) => Number.parseInt(each, 10))
    .toSorted((a, b) => a - b);

await t.test('each fault that a call can suffer is planned once, and is triggered by that call', async (t) => {
  const writes = [2, 3, 4, 7, 8].flatMap((i) =>
    [500, 'lose-response', 'restart', 'pause'].map((each) => `${i} ${each}`),
  );
  const others = ['0 fail-read', '1 lag-watch', '1 expire-watch', '7 429', '3 409'];
  t.strictSame(triggersOf(calls, faultTypes).toSorted(), [...writes, ...others].toSorted());
});

await t.test('two requests are one trial only if the operator has changed nothing between them', async (t) => {
  const read = (): Call => call(1, 'get', 'ConfigMap/one', { outcome: '200' });
  const idle = (): Call => call(1, 'patch', 'Service/one');
  const status = (): Call => call(1, 'patch', 'Ferry/one/status', update);
  const given = [read(), idle(), read(), idle(), status(), status(), status(), read(), idle(), read()];
  t.strictSame(indexesOf('fail-read', given), [0, 7]);
  t.strictSame(indexesOf('lose-response', given), [1, 4, 5, 6, 8]);
  t.strictSame(indexesOf('restart', given), [1, 4, 5, 6], 'a restart depends only on the objects');
  t.strictSame(
    planOf({ calls: given, types: ['fail-read'] }).trials.map(
      ({ fault, priority }) => `${fault.occurrence} ${priority}`,
    ),
    ['1 new', '3 new', '2 merged', '4 merged'],
  );
});

await t.test(
  "a fault is covered by the same one in another scenario, whatever that one's names and steps",
  async (t) => {
    const scenario = (name: string, step: number, verb: string, children: readonly string[]): Partial<PlanOptions> => ({
      calls: [
        call(step, verb, `Ferry/${name}`),
        ...children.map((each) => call(step, 'create', `Secret/${name}-${each}`, create)),
      ],
      isStable: () => true,
      types: ['restart'],
    });
    const covered = planOf(scenario('one', 1, 'ADDED', ['key'])).trials.map(({ signature }) => signature);
    const orderOf = (options: Partial<PlanOptions>): string[] =>
      planOf({ ...options, covered }).trials.map(({ fault, priority }) => `${fault.target} ${priority}`);
    t.strictSame(orderOf(scenario('two', 3, 'ADDED', ['key', 'tls'])), [
      'Secret/two-tls new',
      'Secret/two-key covered',
    ]);
    t.strictSame(orderOf(scenario('one', 1, 'MODIFIED', ['key'])), ['Secret/one-key new'], 'another cause');
  },
);

await t.test('the types of fault take turns, even if one has many promising trials', async (t) => {
  const creates = ['Secret', 'Service', 'Pod'].map((kind) => call(1, 'create', `${kind}/one`, create));
  const given = [...creates, call(1, 'get', 'Ferry/one'), call(1, 'MODIFIED', 'Ferry/one')];
  t.strictSame(
    plan({ calls: given, types: ['pause', 'lag-watch', 'fail-read', 'restart'] }).map(({ type }) => type),
    ['restart', 'fail-read', 'lag-watch', 'pause', 'restart', 'pause', 'restart', 'pause'],
  );
});

await t.test('a read fails once for each result in a step, and discovery never does', async (t) => {
  const reads = ['404', '404', '200', '200'].map((outcome) => call(1, 'get', 'Secret/one', { outcome }));
  const given = [...reads, { ...call(1, 'get', ''), kind: '/apis' }];
  t.strictSame(triggersOf(given, ['fail-read']).toSorted(), ['0 fail-read', '2 fail-read']);
});

const listOf = (objects: string, revision: number, more: Partial<Call> = {}): Call =>
  call(1, 'list', 'Secret', { outcome: '200', answer: { objects, revision }, ...more });

await t.test('a read fails again when its answer has changed, a bounded number of times', async (t) => {
  const versions = [1, 1, 2, 3, 3].map((revision) => listOf('a', revision));
  t.strictSame(indexesOf('fail-read', [listOf('', 0), listOf('', 0), ...versions]), [0, 2, 5]);
  const growing = Array.from({ length: 50 }, (_, i) => listOf('a'.repeat(i), i));
  t.strictSame(indexesOf('fail-read', growing), [0, 1, 2, 49]);
  const selected = ['a', 'b', 'a'].map((scope) => listOf('', 0, { scope }));
  t.strictSame(indexesOf('fail-read', selected), [0, 1], 'another selector is another request');
});

await t.test("of the lists at the operator's start, only those of informers are merged", async (t) => {
  const informers = ['Ferry', 'Pod'].flatMap((kind) => [call(0, 'list', kind), call(0, 'watch', kind)]);
  t.strictSame(indexesOf('fail-read', [...informers, call(0, 'list', 'Pod'), call(0, 'list', 'Secret')]), [0, 4, 5]);
});

await t.test('a write that changes nothing is refused again only for a new answer or after a change', async (t) => {
  const given = [
    call(1, 'create', 'Secret/one', { ...create, outcome: '201' }),
    ...[1, 1].map((step) => call(step, 'create', 'Secret/one', { outcome: '409' })),
    call(2, 'update', 'Ferry/one', { ...update, isConditional: true, outcome: '200' }),
    ...['409', '200', '200'].map((outcome) => call(2, 'update', 'Ferry/one', { isConditional: true, outcome })),
  ];
  t.strictSame(indexesOf('refuse', given), [0, 1, 3, 4, 5]);
});

await t.test("a watch lags from the operator's first and last write of an object", async (t) => {
  const given = [1, 2, 3].flatMap((revision) => [
    call(1, 'patch', 'Ferry/one/status', { ...update, revision }),
    call(1, 'MODIFIED', 'Ferry/one', { revision }),
  ]);
  t.strictSame(indexesOf('lag-watch', given), [1, 5]);
});

await t.test("a watch lags from a step's first event, its first deletion and the operator's own write", async (t) => {
  const given = [
    call(1, 'ADDED', 'Pod/one', { revision: 1 }),
    call(1, 'MODIFIED', 'Pod/one', { revision: 2 }),
    call(1, 'patch', 'Pod/one', { ...update, revision: 3 }),
    call(1, 'MODIFIED', 'Pod/one', { revision: 3 }),
    call(1, 'DELETED', 'Pod/one', { revision: 4 }),
    call(1, 'DELETED', 'Pod/two', { revision: 5 }),
    call(2, 'ADDED', 'Pod/one', { revision: 6 }),
  ];
  t.strictSame(
    triggersOf(given, ['lag-watch']).toSorted(),
    [0, 3, 4, 6].map((i) => `${i} lag-watch`),
  );
  t.strictSame(triggersOf(given, ['expire-watch']), ['0 expire-watch'], 'one expiry hides all states of the step');
});

await t.test('a watch fault spans two changes of the user, unless the second needs the operator', async (t) => {
  const spansOf = (...given: readonly Call[]): string[] =>
    triggersOf(given, ['expire-watch']).filter((each) => /\d$/u.test(each));
  const [first, second] = [call(1, 'MODIFIED', 'Ferry/one'), call(2, 'MODIFIED', 'Ferry/one')];
  t.strictSame(spansOf(first, call(1, 'patch', 'Ferry/one/status', update), second), ['0 expire-watch 2']);
  t.strictSame(spansOf(first, call(1, 'patch', 'Ferry/one', remove), second), [], 'a finalizer');
  t.strictSame(spansOf(call(1, 'ADDED', 'Ferry/one'), second), [], 'a creation');
  t.strictSame(spansOf(first, call(2, 'create', 'Pod/one', create), second), [], "the operator's own change");
});

await t.test(
  'a stale list is planned for the start of each step, and for writes that a later step undoes',
  async (t) => {
    const given = [
      call(0, 'list', 'Ferry', { acceptsStale: true }),
      call(1, 'patch', 'Ferry/one', update),
      call(1, 'create', 'Pod', create),
      call(1, 'delete', 'Secret/one', remove),
      call(1, 'create', 'Service/one', create),
      call(2, 'create', 'Secret/one', create),
    ];
    const expected = [
      [1, 1],
      [1, 2],
      [2, 1],
      [3, 2],
      [5, 2],
    ].map(([i, step]) => `${i} stale-list ${step}`);
    t.strictSame(triggersOf(given, ['stale-list']).toSorted(), expected);
    t.strictSame(triggersOf(given.slice(1), ['stale-list']), [], 'none if the operator accepts no stale list');
  },
);

await t.test('the write after a fault is named only if its name is the same in every run', async (t) => {
  const reference = { calls, isStable };
  t.match(writeAfter({ type: 'restart', target: 'Ferry/one', occurrence: 2 }, reference), {
    name: 'one',
    subresource: 'status',
  });
  t.match(writeAfter({ type: 'restart', target: 'Pod/one' }, reference), { kind: 'Pod', name: '*' });
  t.equal(writeAfter({ type: 'restart', target: 'Ferry/one/status' }, reference), undefined);
});

await t.test('creates and deletes come first, repeated status updates last, and the seed breaks ties', async (t) => {
  const status = call(1, 'patch', 'Ferry/one/status', update);
  const given = [status, { ...status }, call(1, 'patch', 'Ferry/one', update), call(1, 'patch', 'Secret/one', create)];
  t.strictSame(
    triggersOf(given, ['restart', 'lose-response']).map((each) => Number.parseInt(each, 10)),
    [3, 3, 2, 2, 0, 0, 1, 1],
  );
  t.equal(plan({ calls: given })[0]?.type, 'restart');
  t.strictSame(plan({ seed: 1 }), plan({ seed: 1 }));
  t.strictNotSame(plan({ seed: 1 }), plan({ seed: 2 }));
});

await t.test('targets and shards divide the plan, and the rest is reported', async (t) => {
  const targetsOf = (...targets: readonly string[]): unknown[] =>
    [...new Set(plan({ targets }).map(({ target = '' }) => target))].toSorted();
  t.strictSame(targetsOf('Pod'), ['Pod/*', 'Pod/one']);
  t.strictSame(targetsOf('Pod/one', 'Ferry/*/status'), ['Ferry/one/status', 'Pod/one']);
  t.ok(
    planOf({ targets: ['Pod'] }).omitted.every(
      ({ reason, replay }) => reason === 'targets' && replay.target?.startsWith('Ferry/'),
    ),
  );
  const shards = [1, 2, 3].map((index) => planOf({ shard: `${index}/3`, seed: index }));
  const sorted = (faults: readonly Fault[]): string[] => faults.map((each) => JSON.stringify(each)).toSorted();
  t.strictSame(sorted(shards.flatMap((each) => faultsOf(each))), sorted(plan()));
  for (const each of shards)
    t.strictSame([faultsOf(each).length > 0, faultsOf(each).length + each.omitted.length], [true, plan().length]);
});

await t.test('a failed request excuses an exit only during the start', async (t) => {
  const failed = { isFailedByFault: true } as const;
  const atStart = call(0, 'get', 'ConfigMap/one', failed);
  t.ok(isFailedStart([atStart, call(1, 'update', 'Lease/one')]));
  t.ok(isFailedStart([call(2, 'watch', 'Ferry', failed)]), 'a streaming list after a restart');
  t.notOk(isFailedStart([atStart, call(1, 'ADDED', 'Ferry/one')]), 'the operator has gone on');
  t.notOk(isFailedStart([call(1, 'get', 'ConfigMap/one', failed)]));
  t.notOk(isFailedStart([call(0, 'get', 'ConfigMap/one', { outcome: '404' })]));
});

const at = (step: number, type: Fault['type'], more: Partial<Fault> = {}): Fault => ({
  type,
  step,
  target: type,
  ...more,
});
const failure = {
  symptoms: [],
  fault: '',
  reason: '',
  differences: [],
  requests: [],
  output: '',
  replay: at(1, 'restart'),
};

/** Runs a whole plan. @returns each run, as indexes into the plan, and the results */
function runAll(
  faults: readonly Fault[],
  outcomesOf: (run: readonly number[]) => readonly Outcome[] = (run) => run.map(() => ({ type: 'passed' })),
  budget: Budget = {},
  priorities: readonly Trial['priority'][] = [],
): { readonly runs: string[] } & ReturnType<Schedule['results']> {
  const trials = faults.map((fault, i) => ({ fault, priority: priorities[i] ?? 'new', signature: `s${i}` }));
  const schedule = new Schedule(trials, budget, 0);
  const runs: string[] = [];
  while (!schedule.isFinished && runs.length < 20) {
    const taken = schedule.take();
    const run = taken.map((each) => faults.indexOf(each));
    runs.push(run.join());
    schedule.finish(taken, { outcomes: outcomesOf(run), isAbandoned: false, elapsedMs: runs.length });
  }
  return { runs, ...schedule.results() };
}

await t.test('a run has one fault in each step, and no restart that could hide an earlier fault', async (t) => {
  t.strictSame(runAll([at(2, 'refuse'), at(2, 'pause'), at(1, 'restart'), at(3, 'restart'), at(3, 'pause')]).runs, [
    '2,0,4',
    '1',
    '3',
  ]);
  t.strictSame(runAll([at(1, 'stale-list', { restartStep: 2 }), at(2, 'pause'), at(3, 'restart')]).runs, ['0,2', '1']);
  t.strictSame(runAll([at(2, 'expire-watch', { releaseStep: 3 }), at(1, 'restart'), at(4, 'pause')]).runs, [
    '0',
    '1,2',
  ]);
});

await t.test('after a failure, the other faults of its run are repeated, and similar ones wait', async (t) => {
  const faults = [
    at(1, 'restart'),
    at(2, 'restart'),
    at(2, 'refuse', { target: 'restart' }),
    at(2, 'pause'),
    at(1, 'pause'),
  ];
  const outcomesOf = (run: readonly number[]): Outcome[] =>
    run.map((i) => (i === 1 ? { type: 'failed', failure } : { type: run.includes(1) ? 'interrupted' : 'passed' }));
  t.match(runAll(faults, outcomesOf), {
    runs: ['0,1', '4,3', '0,2'],
    trials: 5,
    failures: [{ group: 1 }],
    notReached: [],
  });
  t.match(runAll(faults, outcomesOf, { failures: 1, timeMs: 100 }), { runs: ['0,1'], trials: 1, limit: 'failures' });
});

await t.test('a fault that is not triggered is tried three times, and the budgets end a plan', async (t) => {
  const faults = [at(1, 'restart'), at(1, 'pause')];
  const missed = ([i]: readonly number[]): Outcome[] => [{ type: 'not triggered', detail: 'why', isFinal: i === 1 }];
  t.match(runAll(faults, missed), {
    runs: ['0', '0', '0', '1'],
    trials: 0,
    notReached: faults.map((replay) => ({ reason: 'not triggered', detail: 'why', replay })),
  });
  for (const [budget, limit] of [
    [{ trials: 1 }, 'trials'],
    [{ timeMs: 1 }, 'time'],
  ] as const)
    t.match(runAll(faults, undefined, budget), {
      runs: ['0'],
      limit,
      notReached: [{ reason: 'budget', replay: faults[1] }],
    });
});

await t.test('merged faults fill what is left of a budget, and are counted otherwise', async (t) => {
  const faults = [at(1, 'restart'), at(2, 'pause'), at(3, 'pause'), at(3, 'refuse')];
  const resultsOf = (budget: Budget): unknown[] => {
    const { runs, merged, notReached, limit } = runAll(faults, undefined, budget, [
      'new',
      'covered',
      'merged',
      'merged',
    ]);
    return [runs.join(' '), merged, notReached.length, limit];
  };
  t.strictSame(resultsOf({}), ['0 1', 2, 0, undefined]);
  t.strictSame(resultsOf({ timeMs: 100 }), ['0 1 2 3', 0, 0, undefined]);
  t.strictSame(resultsOf({ trials: 3 }), ['0 1 2', 1, 0, undefined]);
  const series = { covered: [], newMs: 100, restMs: 0 };
  t.strictSame(resultsOf({ timeMs: 100, series }), ['0', 2, 1, 'time'], 'a series hands its time to the next scenario');
});

await t.test(
  'a scenario in a series gets time for trials even if its runs without faults outlast its share',
  async (t) => {
    const trials = [{ fault: at(1, 'restart'), priority: 'new', signature: '' } as const];
    const series = { covered: [], newMs: 10, restMs: 0 };
    t.equal(new Schedule(trials, { timeMs: 100, series }, 20).take().length, 1);
  },
);

await t.test('the trials get half of a budget that the runs without faults have used up', async (t) => {
  const trials = [1, 2, 3].map(() => ({ fault: at(1, 'restart'), priority: 'new', signature: '' }) as const);
  const schedule = new Schedule(trials, { timeMs: 100 }, 500);
  for (const elapsedMs of [540, 560])
    schedule.finish(schedule.take(), { outcomes: [{ type: 'passed' }], isAbandoned: false, elapsedMs });
  t.match([schedule.isFinished, schedule.results()], [true, { trials: 2, limit: 'time' }]);
});

await t.test('failures with the same symptoms form a group, which counts once toward the limit', async (t) => {
  const symptoms = [['a', 'b'], ['a'], ['a', 'b', 'c'], ['b', 'c'], ['d']];
  const outcomesOf = ([i = 0]: readonly number[]): Outcome[] => [
    { type: 'failed', failure: { ...failure, symptoms: symptoms[i] ?? [] } },
  ];
  const faults = symptoms.map(() => at(1, 'restart'));
  const { failures, limit } = runAll(faults, outcomesOf, { failures: 2 });
  t.strictSame([failures.map(({ group }) => group), limit], [[1, 1, 1, 2], 'failures']);
});

await t.test("each Deployment's requests are counted apart, and its faults match only those", async (t) => {
  const both = ['a', 'b', 'b'].map((deployment) => call(1, 'create', 'Secret/one', { ...create, deployment }));
  const faults = plan({ calls: both, types: ['lose-response'] });
  t.strictSame(
    faults.map((fault) => [fault.deployment, fault.occurrence, both.filter((each) => matches(fault, each)).length]),
    [
      ['a', 1, 1],
      ['b', 1, 2],
      ['b', 2, 2],
    ],
  );
});

await t.test("after a failure, the same fault at the kind's other objects waits", async (t) => {
  const faults = ['Secret/a', 'Secret/b', 'Service/a'].map((target) => at(1, 'refuse', { target }));
  const outcomesOf = ([i]: readonly number[]): Outcome[] => [
    i === 0 ? { type: 'failed', failure } : { type: 'passed' },
  ];
  t.strictSame(runAll(faults, outcomesOf).runs, ['0', '2', '1']);
});
