// Chainsaw's expressions, and the diff of a failed assert.
import t from '@naru/testkit/tap';
import { compileAssertionTree } from '../src/chainsaw/expressions/assertion-tree.ts';
import { JmesPath } from '../src/chainsaw/expressions/jmespath.ts';
import { compileTemplate, type Compile } from '../src/chainsaw/expressions/template.ts';
import { diffLines } from '../src/steps/diff.ts';

const jmesPath = new JmesPath({ HOME: '/home' });
const compile: Compile = (statement) => jmesPath.compile(statement);
const bindings = { two: 2, none: null, part: { port: 80 } };
const object = {
  size: 2,
  empty: null,
  '(odd)': '(text)',
  ports: [
    { name: 'web', port: 80 },
    { name: 'tls', port: 443 },
  ],
  labels: { a: 'a', b: 'c' },
};
const failedPaths = (tree: unknown): string[] =>
  compileAssertionTree(tree, compile)(object, bindings).map(({ path }) => path);

await t.test('an assertion tree projects, iterates and binds', async (t) => {
  for (const [tree, paths] of [
    [{ size: '($two)', empty: null, labels: {}, ports: ['($part)', {}] }, []],
    [{ size: 3, empty: {}, missing: null, ports: [{}] }, ['size', 'empty', 'missing', 'ports']],
    [{ '(missing)': null, '(size > `1`)': true, "(ports[?name == 'tls'])": [{ port: 443 }] }, []],
    [{ '(missing)': [], empty: { a: 1 } }, ['(missing)', 'empty.a']],
    [{ '~.ports': { port: 80 } }, ['ports[1].port']],
    [{ '~key.labels': '($key)' }, ['labels[b]']],
    [{ '~i.(ports)->all': { name: '(at($all, $i).name)' } }, []],
    [{ '\\(odd)\\': '\\(text)\\' }, []],
  ] as const)
    t.strictSame(failedPaths(tree), paths, JSON.stringify(tree));
});

await t.test('a map has no inherited fields', async (t) => {
  for (const expression of [
    'labels.constructor',
    'valueOf',
    'labels.__proto__',
    'let $a = labels in $a.toString',
    'map(&constructor, ports)[0]',
  ])
    t.equal(compile(expression)(object, bindings), null, expression);
  t.equal(compile('constructor')({ constructor: 'own' }, bindings), 'own');
});

await t.test('values of different types are an error, and not a mismatch', async (t) => {
  for (const tree of [{ size: '2' }, { size: [] }, { size: { a: 1 } }, { '~.empty': 1 }, { empty: '($part)' }])
    t.throws(() => failedPaths(tree), { message: /cannot be compared with/u }, JSON.stringify(tree));
  t.throws(() => failedPaths({ size: 'a->b' }), { message: /^only a key can have ~ or ->/u });
});

await t.test('a template evaluates only values that are in parentheses and on one line', async (t) => {
  const template = { '($two)': ['($two)', 'a ($two)', '($two\n)'] };
  t.strictSame(compileTemplate(template, compile)(null, bindings), { '($two)': [2, 'a ($two)', '($two\n)'] });
});

await t.test("functions and bindings have Chainsaw's results", async (t) => {
  for (const [statement, result] of [
    ['map(&port * $two, ports)', [160, 886]],
    ['let $two = $two + $two in [$two, $none]', [4, null]],
    ["[contains(ports, ports[0].{ port: port, name: name }), contains('1', `1`)]", [true, false]],
    ["map(&to_number(@), ['', '1\n', '0x1', '-1.5'])", [null, null, null, -1.5]],
    ['[sort(`[10, 9]`), max_by(ports, &name).port, min_by(ports, &name).port]', [[9, 10], 80, 443]],
    ["to_string({ b: '<', a: size })", String.raw`{"a":2,"b":"\u003c"}`],
    ["[replace('aaa', 'a', '$&', `2`), replace('aa', 'a', 'b', `-1`)]", ['$&$&a', 'bb']],
    ["[as_string(size), env('HOME'), env('toString'), base64_decode(base64_encode('é'))]", [null, '/home', '', 'é']],
    ["[parse_yaml('a: [1]').a, parse_json('[1]')]", [[1], [1]]],
    ["[wildcard('a?*.c', 'ab/.c'), wildcard('a.c', 'abc'), regex_match('b+', 'abc')]", [true, false, true]],
    ["time_between('2020-01-01T09:00:01+09:00', '2020-01-01T00:00:00Z', '2020-01-01T00:00:02Z')", true],
    [
      "map(&semver_compare('1.2.3', @), ['>=1.2.x', '>1.x', '> 1.0.0 <1.2.3', '2.0.0 || !=1.2.4'])",
      [true, false, false, true],
    ],
    [
      `x_metrics_decode('# TYPE up gauge\nup 1 5\nup{a="}\\"",b=""} +Inf')`,
      [
        { metric: { __name__: 'up' }, value: 1 },
        { metric: { __name__: 'up', a: '}"', b: '' }, value: Infinity },
      ],
    ],
  ] as const)
    t.strictSame(compile(statement)(object, bindings), result, statement);
});

await t.test('a diff of texts or collections shows the lines around each change', async (t) => {
  const diff = (expected: unknown, actual: unknown): string => diffLines([{ path: 'p', expected, actual }]).join('|');
  t.equal(diff(0, undefined), '- p: 0|+ p: (absent)');
  t.equal(diff([{ b: 1, a: 1 }], [0, { a: 1, b: 1 }]), '  p:|+   - 0|    - a: 1|      b: 1');
  for (const count of [5, 2000]) {
    const same = 'x\n'.repeat(count);
    t.equal(diff(`${same}old\nend`, `${same}new\nend`), '  p:|    …|    x|    x|    x|-   old|+   new|    end');
  }
});
