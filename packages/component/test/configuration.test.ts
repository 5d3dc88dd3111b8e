// Reading and writing configuration files. Values and errors of the YAML table are those of upstream's reader, gopkg.in/yaml.v2 2.4.0.
import { isDeepStrictEqual } from 'node:util';
import t from '@naru/testkit/tap';
import { propertyRuns, slow } from '@naru/testkit/scale';
import fc from 'fast-check';
import { decodeText, decodeYaml, DEPTH_MAX, encodeYaml, parseCsv } from '../src/configuration/index.ts';
import { yamlLibrary } from '../src/configuration/yaml-library.ts';

await t.test('YAML is decoded as upstream decodes it', (t) => {
  const table: readonly (readonly [string, unknown])[] = [
    ['mode: 0400', { mode: 256 }],
    [
      '{a: 0o17, b: 08, c: 0x1F, d: -0b11, e: 1_000, f: +12, g: 0}',
      { a: 15, b: 8, c: 31, d: -3, e: 1000, f: 12, g: 0 },
    ],
    ['a: 1e3\nb: .5\nc: 1.\nd: 1e400\ne: .', { a: 1000, b: 0.5, c: 1, d: '1e400', e: '.' }],
    ['{a: no, b: "no", c: Yes, d: off, e: y, f: tRue}', { a: false, b: 'no', c: true, d: false, e: true, f: 'tRue' }],
    [
      '{a: ~, b: , c: null, d: "", e: 2001-01-01, f: 12:30}',
      { a: null, b: null, c: null, d: '', e: '2001-01-01', f: '12:30' },
    ],
    [
      '{a: !!str 12, b: !!int "3", c: !!float 1, d: !!binary aGk=, e: !own x, f: ! 12}',
      { a: '12', b: 3, c: 1, d: 'hi', e: 'x', f: '12' },
    ],
    ['{1: a, yes: b, 0x10: c, 1.5: d, __proto__: e}', { 1: 'a', true: 'b', 16: 'c', 1.5: 'd', ['__proto__']: 'e' }],
    ['a: &l {x: 1}\nb: {<<: *l, z: 2}', { a: { x: 1 }, b: { x: 1, z: 2 } }],
    ['a: &l {x: 1}\nb: {x: 2, <<: *l}', { a: { x: 1 }, b: { x: 1 } }],
    ['a: &l {x: 1}\nb: &m {x: 2, z: 2}\nc: {<<: [*l, *m]}', { a: { x: 1 }, b: { x: 2, z: 2 }, c: { x: 1, z: 2 } }],
    ['a: &x 1\nb: &x 2\nc: *x', { a: 1, b: 2, c: 2 }],
    ['a: b\rc: d\r', { a: 'b', c: 'd' }],
    ['a: |\r\n  b\r\n  c\r\n', { a: 'b\nc\n' }],
    ['---\na: b\n---\n', { a: 'b' }],
    ['a: |\n  # text\n\n  b\n# note\n\nc: "d"#note', { a: '# text\n\nb\n', c: 'd' }],
    ['%YAML 1.1\n---\na: 2001-01-01\nb: !!set {c}', { a: '2001-01-01', b: { c: null } }],
    [`${'k'.repeat(2000)}: 1`, { ['k'.repeat(2000)]: 1 }],
    ['a: |\n  b\n  \t\n\t\n\t# note\nc: d', { a: 'b\n\t\n', c: 'd' }],
    ['# nothing\n', undefined],
    ['', undefined],
  ];
  for (const [text, value] of table) {
    const decoded = decodeYaml(text).value;
    t.strictSame(decoded, value, text);
  }
  const list = decodeYaml('a: &l {x: 1}\nb: *l').value as Record<string, object>;
  t.not(list['a'], list['b'], 'an alias is a copy of its anchor');
  t.end();
});

await t.test('syntax errors name the line, and duplicate keys are reported', (t) => {
  const table: readonly (readonly [string, RegExp])[] = [
    ['a: b\nb: *c', /^yaml: line 2: unknown anchor 'c' referenced$/u],
    ['a: &a [*a]', /contains itself/u],
    ['a: 1\nb: !!int x', /^yaml: line 2: cannot decode !!str `x` as a !!int$/u],
    ['a: 1\nb: .nan', /^yaml: line 2: unsupported value/u],
    ['{? [a] : b}', /unsupported map key/u],
    ['<<: 3', /map merge requires map or sequence of maps as the value/u],
    ['a: b: c', /^yaml: line 1: /u],
    ['a: 1\n\tb: 2', /^yaml: line 2: /u],
    ['a: "\u0001"', /^yaml: line 1: control characters are not allowed$/u],
    ['# note\n\n  \na:\n  # note\n\n  b: *c', /^yaml: line 7: /u],
    ['a: 1\n... b', /^yaml: line 2: /u],
    ['a: 1\n---\nb: 2', /expected a single document/u],
  ];
  for (const [text, message] of table) t.throws(() => decodeYaml(text), { name: 'YamlError', message }, text);
  t.strictSame(decodeYaml('a: 1\nb: 2\na: 3'), {
    value: { a: 3, b: 2 },
    duplicates: ['line 3: key "a" already set in map'],
  });
  t.end();
});

await t.test('text is read in the encodings that editors and shells write', (t) => {
  const text = 'a: café €\n';
  const little = Buffer.from(`\ufeff${text}`, 'utf16le');
  for (const bytes of [Buffer.from(text), Buffer.from(`\ufeff${text}`), little, Buffer.from(little).swap16()])
    t.strictSame(decodeYaml(bytes).value, { a: 'café €' });
  t.throws(() => decodeText(Buffer.from('a: b\nb: café', 'latin1')), { message: 'invalid UTF-8 in line 2' });
  t.throws(() => decodeText(little.subarray(0, -1)), { message: 'invalid UTF-16' });
  t.end();
});

/** Counts the lexemes that are parsed and the nodes that are visited during `run`. */
function countYamlSteps(run: () => void): number {
  const library = yamlLibrary();
  const { Parser, isAlias } = library;
  let steps = 0;
  Object.assign(library, {
    Parser: class extends Parser {
      override next(source: string): ReturnType<InstanceType<typeof Parser>['next']> {
        steps++;
        return super.next(source);
      }
    },
    isAlias(node: unknown) {
      steps++;
      return isAlias(node);
    },
  });
  try {
    run();
  } finally {
    Object.assign(library, { Parser, isAlias });
  }
  return steps;
}

await t.test('YAML that exceeds a limit is rejected after a bounded number of steps', slow, (t) => {
  const bomb = Array.from(
    { length: 12 },
    (_, i) =>
      `a${i}: &a${i} [${Array(9)
        .fill(i === 0 ? 'x' : `*a${i - 1}`)
        .join()}]`,
  );
  const text = `a: &a "${'x'.repeat(100_000)}"\nb: [${Array(50).fill('*a').join()}]`;
  const chain = Array.from({ length: 1001 }, (_, i) => `a${i}: &a${i} [${i === 0 ? '' : `*a${i - 1}`}]`).join('\n');
  const table: readonly (readonly [string, string, RegExp, stepsMax: number])[] = [
    ['aliases of aliases', bomb.join('\n'), /document contains excessive aliasing/u, 5000],
    ['aliases of long texts', text, /document contains excessive aliasing/u, 300],
    ['lists in lists', '['.repeat(3_000_000), /exceeded max depth of 1000/u, 1100],
    [
      'objects in objects',
      Array.from({ length: 1100 }, (_, i) => `${' '.repeat(i)}a:`).join('\n'),
      /exceeded max depth of 1000/u,
      5100,
    ],
    ['an error in each byte', `[${','.repeat(100_000)}]`, /Unexpected ,/u, 101_000],
    ['closing brackets', ']'.repeat(3_000_000), /^yaml: line 1: /u, 10],
    ['depth that aliases make', chain, /exceeded max depth of 1000|excessive aliasing/u, 110_000],
  ];
  for (const [name, input, message, stepsMax] of table) {
    const steps = countYamlSteps(() => t.throws(() => decodeYaml(input), { message }, name));
    t.ok(steps > 0 && steps <= stepsMax, `${name}: ${steps} steps`);
  }
  const deep = `${'['.repeat(1000)}${']'.repeat(1000)}`;
  t.ok(Array.isArray(decodeYaml(deep).value), 'the maximum depth is accepted');
  t.end();
});

await t.test('values at the maximum depth are read and written, with anchors at any depth', slow, (t) => {
  const nest = (depth: number, inner: unknown): unknown =>
    Array.from({ length: depth }).reduce((value, _, i) => (i % 3 === 0 ? [1, value] : { a: value, b: 1 }), inner);
  const json = JSON.stringify(nest(DEPTH_MAX, 'no'));
  t.equal(JSON.stringify(decodeYaml(json).value), json);
  t.equal(JSON.stringify(decodeYaml(encodeYaml(JSON.parse(json))).value), json);
  const block = Array.from({ length: DEPTH_MAX }, (_, i) => `${' '.repeat(i)}a:`).join('\n');
  const decoded = decodeYaml(`b: &b 1\n${block} &c 2\n${' '.repeat(DEPTH_MAX - 1)}b: *b\nc: *c`);
  t.equal(JSON.stringify(decoded.value), `{"b":1,${'"a":{'.repeat(999)}"a":2,"b":1${'}'.repeat(999)},"c":2}`);
  t.throws(() => decodeYaml(`[${json}]`), { message: /exceeded max depth/u });
  t.throws(() => decodeYaml(`${'['.repeat(150)}\n,,${']'.repeat(150)}`), { message: /^yaml: line 2: /u });
  t.end();
});

await t.test('ambiguous strings round-trip through YAML', (t) => {
  const piece = fc.constantFrom(...'a \n\t#:-"\'\\\r\u007f\u0085\u2028\ufeff%='.split(''), '---', '<<', '1_0', 'no');
  const text = fc.array(piece, { maxLength: 5 }).map((pieces) => pieces.join(''));
  fc.assert(
    fc.property(text, (each) =>
      [each, { [each]: [each] }].every((value) => isDeepStrictEqual(decodeYaml(encodeYaml(value)).value, value)),
    ),
    propertyRuns(1000),
  );
  t.equal(encodeYaml(['2001-01-01', '12:30', '\u2028', 1e21]), `- '2001-01-01'\n- '12:30'\n- "\\u2028"\n- 1.e+21\n`);
  t.end();
});

await t.test('any value round-trips through YAML', (t) => {
  t.equal(encodeYaml({ a: ['no', '0400', 'x'], b: 1 }), "a:\n- 'no'\n- '0400'\n- x\nb: 1\n");
  const value = fc.jsonValue({ maxDepth: 4 }).map((each) => JSON.parse(JSON.stringify(each)) as unknown);
  fc.assert(
    fc.property(value, (each) => {
      t.strictSame(decodeYaml(encodeYaml(each)).value, each);
      t.strictSame(decodeYaml(JSON.stringify(each)).value, each, 'JSON is YAML');
    }),
    propertyRuns(200),
  );
  t.end();
});

await t.test('CSV is read as Go reads it', (t) => {
  const fieldsOf = (text: string): unknown => parseCsv(text).map(({ fields }) => fields);
  t.strictSame(fieldsOf('a,b,"c,d"\n\n# note\ne,"f ""g""",\n'), [
    ['a', 'b', 'c,d'],
    ['e', 'f "g"', ''],
  ]);
  t.strictSame(fieldsOf('a,b\rc,d'), [
    ['a', 'b'],
    ['c', 'd'],
  ]);
  t.strictSame(parseCsv('"a\nb",c\nd'), [
    { line: 1, fields: ['a\nb', 'c'] },
    { line: 3, fields: ['d'] },
  ]);
  t.throws(() => parseCsv('a\nb, "c"'), { message: 'parse error on line 2: bare " in non-quoted field' });
  for (const text of ['"a', '"a"b', 'a,"'])
    t.throws(() => parseCsv(text), { message: 'parse error on line 1: extraneous or missing " in quoted-field' }, text);
  const records = fc.array(fc.array(fc.string(), { minLength: 2, maxLength: 4 }), { maxLength: 4 });
  fc.assert(
    fc.property(records, (rows) => {
      const quoted = rows.map((row) => row.map((each) => `"${each.replaceAll('"', '""')}"`).join()).join('\n');
      t.strictSame(fieldsOf(quoted), rows);
    }),
    propertyRuns(200),
  );
  t.end();
});
