// kuttl's format, and the parts of `naru explore` that need no cluster.
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { describeProgress } from '../src/explore/progress.ts';
import { decodeReplay, encodeReplay, replayWord } from '../src/explore/replay.ts';
import { exitStatusOf, junitReport, type Exploration, type TestResult } from '../src/explore/results.ts';
import { expandVariables, splitWords, withNamespace } from '../src/kuttl/command-words.ts';
import { loadSuite } from '../src/kuttl/load-suite.ts';
import { mismatches } from '../src/kuttl/subset.ts';
import { runNaru } from './run-command.ts';

const map = (name: string): string => `{ apiVersion: v1, kind: ConfigMap, metadata: { name: ${name} } }\n`;
const kuttl = (kind: string, fields: string): string => `apiVersion: kuttl.dev/v1beta1\nkind: ${kind}\n${fields}\n`;
const testIn = (t: Test, files: Parameters<Test['testdir']>[0]): ReturnType<typeof loadSuite> =>
  loadSuite([t.testdir(files)], [], { PARTS: 'parts' });

await t.test('a pattern matches a map with more keys, but only an array of the same length and order', async (t) => {
  for (const [expected, actual, problems] of [
    [{ a: { b: 1 } }, { a: { b: 1, c: 2 }, d: 3 }, []],
    [{ a: [{ b: 1 }, {}] }, { a: [{ b: 1, c: 2 }, { d: 3 }] }, []],
    [{ a: null }, { a: null }, []],
    [{ a: [1] }, { a: [1, 2] }, ['a has length 2 instead of 1: [1,2]']],
    [{ a: [1, 2] }, { a: [2, 1] }, ['a[0] is 2 instead of 1', 'a[1] is 1 instead of 2']],
    [{ a: { b: '1' } }, { a: { b: 1 } }, ['a.b is 1 instead of "1"']],
    [
      { a: 0, b: null, c: {} },
      {},
      ['a is absent instead of 0', 'b is absent instead of null', 'c is absent instead of {}'],
    ],
    [{ constructor: {} }, {}, ['constructor is absent instead of {}']],
  ] as const)
    t.strictSame(mismatches(expected, actual), problems, JSON.stringify(expected));
});

await t.test('a command is expanded and split without a shell', async (t) => {
  t.equal(expandVariables("$A ${A}b '$A' $Ab $$A $1 $(A) $toString $", { A: 'x' }), "x xb 'x'  $A  $(A)  $");
  t.strictSame(splitWords(String.raw`a  "b \"c" 'd\e' f\ g '' h#i | j; # k` + '\nl'), [
    'a',
    'b "c',
    String.raw`d\e`,
    'f g',
    '',
    'h#i',
    '|',
    'j;',
    'l',
  ]);
  t.throws(() => splitWords('a "b'), { message: 'a closing " is missing' });
  for (const flag of ['-n', '-nother', '--namespace', '--namespace=other'])
    t.strictSame(withNamespace(['kubectl', flag], 'own'), ['kubectl', flag]);
  t.strictSame(withNamespace(['kubectl', '--no-headers'], 'own'), ['kubectl', '--no-headers', '--namespace', 'own']);
});

await t.test("a file's number chooses its step, and its first word its role", async (t) => {
  const { tests, warnings } = testIn(t, {
    '10-last.yaml': kuttl('TestStep', 'apply: [$PARTS]\nassert: [parts/b.yaml]\nerror: [extra.yaml]'),
    '2-create.yaml': `${map('one')}---\n---\n${map('two')}`,
    '02-assert-more.yaml': `${map('three')}---\n${kuttl('TestAssert', 'timeout: 5')}`,
    '02-errors.yaml': map('four'),
    '02-create-assert.yaml': map('five'),
    '3-group': { 'assert.yaml': map('six'), 'map.yaml': map('seven') },
    '04-short.yml': map('skipped'),
    'extra.yaml': map('eight'),
    parts: { 'a.yaml': map('a'), 'b.yaml': map('b'), 'c.json': map('skipped') },
  });
  t.strictSame(
    tests[0]?.steps.map(({ name, apply, asserts, errors, timeoutMs }) => [
      name,
      ...[apply, asserts, errors].map((each) => each.map(({ object }) => object.metadata?.name).join()),
      timeoutMs,
    ]),
    [
      ['02-create-assert', 'five,one,two', 'three', 'four', 5000],
      ['3-group', 'seven', 'six', '', 30_000],
      ['10-last', 'a,b', 'b', 'eight', 30_000],
    ],
  );
  t.match(warnings, [/04-short\.yml: ignoring it, since a step is named NUMBER-NAME\.yaml$/u]);
});

await t.test('one error names every unsupported or invalid field', async (t) => {
  const dir = t.testdir({
    '00-step.yaml': kuttl(
      'TestStep',
      `kubeconfig: other\napply: [https://example.com/a.yaml]\ndelete: [{ kind: Pod }]
commands: [{}, { script: a, namespaced: true }, { command: "a 'b" }, { command: a, timeout: soon }]`,
    ),
    '00-assert.yaml': kuttl('TestAssert', 'assertAll: []'),
    '01-pod.gotmpl.yaml': '',
    '02-file.yaml': kuttl('TestFile', ''),
    '03-unnamed.yaml': '{ apiVersion: v1, kind: Pod }',
    '04-untyped.yaml': 'kind: Pod',
  });
  const lines = [
    'cannot run these tests:',
    '00-step.yaml: TestStep.kubeconfig is not supported',
    '00-step.yaml: URLs are not supported; download https://example.com/a.yaml',
    '00-assert.yaml: TestAssert.assertAll is not supported',
    '00-step.yaml: TestStep.delete[0] needs apiVersion and kind',
    '00-step.yaml: TestStep.commands[0] needs either command or script',
    '00-step.yaml: TestStep.commands[1] cannot have both script and namespaced; use $NAMESPACE',
    "00-step.yaml: TestStep.commands[2] is invalid: a closing ' is missing",
    '00-step.yaml: TestStep.commands[3].timeout must be an integer from -86400 to 86400',
    '01-pod.gotmpl.yaml: templates are not supported',
    '02-file.yaml: TestFile is not supported',
    '03-unnamed.yaml: a Pod has no metadata.name',
    '04-untyped.yaml: an object has no apiVersion or no kind',
  ];
  t.throws(() => loadSuite([dir], [], {}), { name: 'UsageError', message: lines.join(`\n  ${dir}/`) });
});

await t.test('a suite has its tests in subdirectories, or where kuttl-test.yaml says', async (t) => {
  const test = { '00-create.yaml': map('a') };
  const dir = t.testdir({
    'kuttl-test.yaml': kuttl(
      'TestSuite',
      'testDirs: [e2e, more]\ncrdDir: crds\ntimeout: 7\nnamespace: own\nstartKIND: true\ntimeOut: 1',
    ),
    crds: { bases: { 'a.yml': '' }, 'README.md': '' },
    e2e: { '01-first': { ...test }, second: { ...test }, data: {} },
    more: { second: test },
  });
  const namesOf = (path: string, only: readonly string[] = []): string[] =>
    loadSuite([join(dir, path)], only, {}).tests.map(({ name }) => name);
  t.strictSame(namesOf('e2e'), ['01-first', 'second']);
  t.strictSame(namesOf('e2e', ['second']), ['second']);
  t.strictSame(namesOf('.'), ['01-first', join(dir, 'e2e/second'), join(dir, 'more/second')]);
  t.throws(() => namesOf('e2e', ['third']), { message: '--test third: the tests are 01-first, second' });
  t.throws(() => namesOf('crds'), { message: /^no tests in .*crds;/u });
  t.match(loadSuite([dir], [], {}), {
    crdFiles: [join(dir, 'crds/bases/a.yml')],
    namespace: 'own',
    timeoutMs: 7000,
    warnings: [
      /: ignoring TestSuite\.timeOut, which is not a field of kuttl$/u,
      /: ignoring unsupported fields of TestSuite: startKIND$/u,
      /data: ignoring it, since it has no steps$/u,
    ],
  });
});

await t.test('a repeated error is named once, with the tests that it affects', async (t) => {
  const file = kuttl('TestAssert', 'assertAny: []');
  const dir = t.testdir({
    a: { '00-assert.yaml': file },
    b: { '00-assert.yaml': file },
    c: { '00-create.yaml': map('c') },
  });
  t.throws(() => loadSuite([dir], [], {}), {
    message: `cannot run these tests:
  ${dir}/a/00-assert.yaml and 1 more: TestAssert.assertAny is not supported
That affects a, b. Select other tests with --test.`,
  });
  t.equal(loadSuite([dir], ['c'], {}).tests.length, 1);
});

await t.test('invalid arguments are usage errors', async (t) => {
  const cwd = t.testdir({
    a: { '00-create.yaml': map('a') },
    b: { '00-create.yaml': map('b'), 'kustomization.yaml': '' },
  });
  for (const [line, message] of [
    ['', /^name the operator's command after --/u],
    ['manager --faults=none', 'manager does not exist'],
    ['--faults=none --shard=1/2', '--shard has no effect with --faults none'],
    ['--faults=none --deployment=a', '--deployment has no effect without a command after --'],
    ['--faults=none,restart -- x', /^invalid argument "none" for "--faults" flag: must be none, or some of refuse, /u],
    ['--budget=trials=0 -- x', /^invalid argument "trials=0" for "--budget" flag/u],
    ['--replay={"type":"crash"} -- x', /"--replay" flag: the option "type" must be one of/u],
    ['--replay={"type":"restart"} -- x', '--replay needs one test; name it with --test'],
    ['--allowed-exit-code=256 -- x', /must be an integer from 0 to 255$/u],
    ['--install=missing.yaml -- x', /"--install" flag: no such file or directory$/u],
    [`--install=${cwd}/b -- x`, /it is a kustomization; pipe the output of/u],
    ['-- ./missing', 'the operator\'s program "./missing" was not found, or is not executable'],
    ['--install=- -- x', /stdin is empty$/u],
    ['--junit=/dev/null/a.xml -- x', /^invalid argument "\/dev\/null\/a\.xml" for "--junit" flag/u],
  ] as const)
    await t.rejects(
      runNaru(['explore', cwd, ...line.split(' ').filter(Boolean)], { cwd }),
      { name: 'UsageError', message },
      line,
    );
});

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
    unconfirmed: [],
    notReached: [
      { reason: 'budget', replay: { type: 'refuse', code: 500 } },
      { reason: 'shard', replay: { type: 'lag-watch' } },
    ],
    merged: 0,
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
Not reached:
  1 lag-watch, in other shards
  1 refuse, beyond the budget</system-out>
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

await t.test("on Windows, a replay's words have no inner double quote, and -- is quoted", async (t) => {
  const fault = { type: 'restart', target: "Role/it's" };
  for (const platform of ['linux', 'win32'] as const) t.strictSame(decodeReplay(encodeReplay(fault, platform)), fault);
  const words = [encodeReplay({ step: 1 }, 'win32'), '--', String.raw`bin\manager`, 'a b', '$a'];
  t.equal(
    words.map((each) => replayWord(each, 'win32')).join(' '),
    String.raw`"{'step':1}" "--" bin\manager "a b" '$a'`,
  );
});
