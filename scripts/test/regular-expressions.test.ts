import t from '@naru/testkit/tap';
import { backtrackingOf } from '../backtracking.ts';
import { checkRegularExpressions } from '../regular-expressions.ts';

// Node warns that `stripTypeScriptTypes` is experimental.
process.removeAllListeners('warning');

await t.test('a superlinear expression is refused, and its linear form is accepted', async (t) => {
  for (const [slow, linear] of [
    [/^0*(\d*)$/u, /^0*([1-9]\d*)?$/u],
    [/\/+$/u, /(?<!\/)\/+$/u],
    [/^(?:\.[^=]+)*$/u, /^(?:\.[^=.]+)*$/u],
    [/\$\([^)]*\)/gu, /\$\([^)]*\)?/gu],
    [/<!--.*?-->/su, /<!--.*?(?:-->|$)/su],
    [/^"(?:\\.|[^"])*"/u, /^"(?:\\.|[^"\\])*"/u],
    [/\s*=/u, /\s*=/uy],
  ] as const) {
    t.type(backtrackingOf(slow), 'string', String(slow));
    t.equal(backtrackingOf(linear), undefined, String(linear));
  }
});

await t.test('literal, composed and dynamic expressions are reported with their lines', async (t) => {
  const source = [
    'const literal: RegExp = /a+$/u;',
    'const digits = String.raw`\\d*`;',
    "new RegExp(`^${digits}$`, 'u');",
    "new RegExp(`^0*${digits}$`, 'u');",
    "const shadowed = 'a';",
    'const compile = (shadowed: string) => RegExp(shadowed);',
    '// Safe regex: a reason.',
    'new RegExp(process.title);',
    '// Safe regex:',
    'new RegExp(process.title);',
  ].join('\n');
  const root = t.testdir({ packages: { api: { src: { 'a.ts': source }, test: { 'a.ts': source } } } });
  t.strictSame(
    checkRegularExpressions(root).map((problem) => problem.split(': ', 2)),
    [
      ['packages/api/src/a.ts:1', 'regular expression can take superlinear time'],
      ['packages/api/src/a.ts:4', 'regular expression can take superlinear time'],
      ['packages/api/src/a.ts:6', 'regular expression cannot be checked'],
      ['packages/api/src/a.ts:10', 'regular expression cannot be checked'],
    ],
  );
});
