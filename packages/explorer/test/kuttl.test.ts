import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { splitWords, withNamespace } from '../src/kuttl/command-words.ts';
import { loadSuite } from '../src/formats/load-suite.ts';
import { mismatches } from '../src/kuttl/subset.ts';
import { stepsOf, type Check, type Operation } from '../src/steps/model.ts';
import { expandVariables } from '../src/test-files/variables.ts';

const map = (name: string): string => `{ apiVersion: v1, kind: ConfigMap, metadata: { name: ${name} } }\n`;
const kuttl = (kind: string, fields: string): string => `apiVersion: kuttl.dev/v1beta1\nkind: ${kind}\n${fields}\n`;
const testIn = (t: Test, files: Parameters<Test['testdir']>[0]): ReturnType<typeof loadSuite> =>
  loadSuite([t.testdir(files)], [], { PARTS: 'parts' });

await t.test('a pattern matches a map with more keys, but only an array of the same length and order', async (t) => {
  for (const [expected, actual, paths] of [
    [{ a: { b: 1 } }, { a: { b: 1, c: 2 }, d: 3 }, []],
    [{ a: [{ b: 1 }, {}] }, { a: [{ b: 1, c: 2 }, { d: 3 }] }, []],
    [{ a: null }, { a: null }, []],
    [{ a: [1] }, { a: [1, 2] }, ['a']],
    [{ a: [1, 2] }, { a: [2, 1] }, ['a[0]', 'a[1]']],
    [{ a: { b: '1' } }, { a: { b: 1 } }, ['a.b']],
    [{ a: 0, b: null, c: {} }, {}, ['a', 'b', 'c']],
    [{ constructor: {} }, {}, ['constructor']],
  ] as const)
    t.strictSame(
      mismatches(expected, actual).map(({ path }) => path),
      paths,
      JSON.stringify(expected),
    );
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
  const written = (each: Operation): unknown => each.type === 'write' && each.object({}).metadata?.name;
  const checked = (operation: Operation | undefined, type: Check['type']): string =>
    (operation?.type === 'assert' ? operation.checks : [])
      .flatMap((each) => (each.type === type && 'objects' in each ? each.objects?.({}).metadata?.name : []))
      .join();
  t.strictSame(
    tests
      .flatMap(stepsOf)
      .map(({ name, changes, waits: [wait] }) => [
        name,
        changes.map(written).join(),
        checked(wait, 'present'),
        checked(wait, 'absent'),
        wait?.timeoutMs,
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
    '00-assert.yaml': kuttl('TestAssert', 'resourceRefs: [{ ref: a }]\nassertAll: [{ celExpr: b.ok }]'),
    '01-pod.gotmpl.yaml': '',
    '02-file.yaml': kuttl('TestFile', ''),
    '03-unnamed.yaml': '{ apiVersion: v1, kind: Pod }',
    '04-untyped.yaml': 'kind: Pod',
  });
  const lines = [
    'cannot run these tests:',
    '00-step.yaml: TestStep.kubeconfig is not supported',
    '00-step.yaml: URLs are not supported; download https://example.com/a.yaml',
    '00-step.yaml: TestStep.delete[0] needs apiVersion and kind',
    '00-step.yaml: TestStep.commands[0] needs either command or script',
    '00-step.yaml: TestStep.commands[1] cannot have both script and namespaced; use $NAMESPACE',
    "00-step.yaml: TestStep.commands[2] is invalid: a closing ' is missing",
    '00-step.yaml: TestStep.commands[3].timeout must be an integer from -86400 to 86400',
    '00-assert.yaml: TestAssert.resourceRefs[0] needs apiVersion, kind, name and ref',
    '00-assert.yaml: TestAssert.assertAll[0].celExpr is invalid: Unknown variable: b',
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
    tests: Array.from({ length: 3 }, () => ({ blocks: [{ steps: [{ waits: [{ timeoutMs: 7000 }] }] }] })),
    warnings: [
      /: ignoring TestSuite\.timeOut, which is not a field of kuttl$/u,
      /: ignoring unsupported fields of TestSuite: startKIND$/u,
      /data: ignoring it, since it has no steps$/u,
    ],
  });
});

await t.test('a repeated error is named once, with the tests that it affects', async (t) => {
  const file = kuttl('TestAssert', 'assertAny: yes');
  const dir = t.testdir({
    a: { '00-assert.yaml': file },
    b: { '00-assert.yaml': file },
    c: { '00-create.yaml': map('c') },
  });
  t.throws(() => loadSuite([dir], [], {}), {
    message: `cannot run these tests:
  ${dir}/a/00-assert.yaml and 1 more: TestAssert.assertAny must be an array of objects
That affects a, b. Select other tests with --test.`,
  });
  t.equal(loadSuite([dir], ['c'], {}).tests.length, 1);
});
