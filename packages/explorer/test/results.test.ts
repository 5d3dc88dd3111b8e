import t from '@naru/testkit/tap';
import { describeNotTried } from '../src/explore/not-tried.ts';
import { flagsByOption } from '../src/suite/flag-names.ts';
import { describeProgress } from '../src/suite/progress.ts';
import { exitStatusOf, junitReport, type Exploration, type TestResult } from '../src/suite/results.ts';

await t.test('the time left follows from the pace so far, and ends with the budget', async (t) => {
  const pace = { trialsMs: 20_000, budgetLeftMs: Infinity, trialsMax: Infinity };
  const progress = { done: 10, planned: 50, failed: 1 };
  t.equal(describeProgress({ ...progress, done: 0 }, pace), '0 of 50 trials, 1 failed');
  t.equal(describeProgress(progress, pace), '10 of 50 trials, 1 failed, about 1m20s left');
  t.equal(describeProgress(progress, { ...pace, trialsMax: 15 }), '10 of 15 trials, 1 failed, about 10s left');
  t.equal(describeProgress(progress, { ...pace, budgetLeftMs: 5000 }), '10 of 50 trials, 1 failed, about 5s left');
});

await t.test('the JUnit report has a case for each trial of its shard, and escapes all text', async (t) => {
  const replay = { type: 'restart', target: 'Ferry/one' } as const;
  const failure = {
    group: 1,
    fault: 'a <b>',
    reason: '\u001B & "c"',
    differences: [],
    requests: [],
    output: '',
    replay,
    replayCommand: 'naru',
  };
  const exploration: Exploration = {
    trials: 2,
    passed: [{ type: 'pause' }],
    failures: [failure],
    unequalSteps: [],
    unconfirmed: [],
    notReached: [
      { reason: 'budget', replay: { type: 'refuse', code: 500 } },
      { reason: 'shard', replay: { type: 'lag-watch' } },
    ],
    notTried: '2 faults',
    missedScenario: false,
    merged: 0,
    covered: [],
    warnings: [],
    inapplicable: [],
    ignored: [],
  };
  const results: TestResult[] = [
    { name: 'a"b', status: 'failed', seconds: 1.5, exploration },
    { name: 'c', status: 'error', seconds: 2, message: 'it fails' },
  ];
  t.equal(
    junitReport(results),
    `<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="naru explore" tests="5" failures="1" errors="1" skipped="1">
  <testsuite name="a&#34;b" tests="4" failures="1" errors="0" skipped="1" time="1.5">
    <testcase classname="a&#34;b" name="without faults"/>
    <testcase classname="a&#34;b" name="restart target=Ferry/one">
      <failure message="Failed: a &#60;b&#62;">Failed: a &#60;b&#62;
  \uFFFD &#38; &#34;c&#34;
  replay: naru</failure>
    </testcase>
    <testcase classname="a&#34;b" name="pause"/>
    <testcase classname="a&#34;b" name="refuse code=500">
      <skipped message="budget">budget</skipped>
    </testcase>
    <system-out>1 of 2 trials failed.
Not tried: 2 faults.</system-out>
  </testsuite>
  <testsuite name="c" tests="1" failures="0" errors="1" skipped="0" time="2">
    <testcase classname="c" name="without faults" time="2">
      <error message="it fails">it fails</error>
    </testcase>
  </testsuite>
</testsuites>
`,
  );
  t.strictSame([results, results.slice(1), []].map(exitStatusOf), [1, 2, 0]);
});

await t.test('one line says what was not tried, and names the flag that would try it', async (t) => {
  const none = { passed: [], failures: [], unconfirmed: [], notReached: [], inapplicable: [], merged: 0 };
  t.equal(describeNotTried(none, { patience: 1 }, 1), '');
  const reasons = ['budget', 'budget', 'targets', 'shard', 'not triggered'] as const;
  const line = describeNotTried(
    {
      ...none,
      passed: [{ type: 'fail-read', step: 0 }],
      notReached: reasons.map((reason) => ({ reason, replay: { type: 'pause' } })),
      inapplicable: ['stale-list'],
      limit: 'failures',
      merged: 3,
    },
    {
      faults: ['refuse', 'lose-response', 'restart', 'pause', 'fail-read', 'stale-list'],
      names: { options: flagsByOption },
    },
    12_000,
  );
  t.strictSame(line.split('; '), [
    "any fault after the operator's start",
    '2 faults beyond the failure limit (--budget failures=N)',
    '1 fault at other objects (--target)',
    '1 fault in other shards (--shard)',
    '1 fault not triggered',
    '3 faults merged with others (--budget DURATION)',
    'lag-watch, expire-watch (--faults)',
    'stale-list (applicable to no request)',
    'waiting for late damage in every trial, or for a pause above 12s (--patience)',
  ]);
});
