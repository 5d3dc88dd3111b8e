// YAML that the specification forbids or reads otherwise. The values are those that kube-apiserver 1.34 stores.
import t from '@naru/testkit/tap';
import { decodeYaml } from '@naru/component/configuration';

await t.test('YAML is read as go-yaml reads it', (t) => {
  const table: readonly (readonly [string, unknown])[] = [
    ['- a: [\n    "one",\n    two\n  ]\n  b: c', [{ a: ['one', 'two'], b: 'c' }]],
    ['a:\n  b: {\nc: [\n\td\n], e: f\ng\n}\n  h: i', { a: { b: { c: ['d'], e: 'f g' }, h: 'i' } }],
    ['a:\n  b: "one\ntwo"\n  c: \'three\n\nfour\'\n  d: e', { a: { b: 'one two', c: 'three\nfour', d: 'e' } }],
    ['a: "b"# note\nc: [d,# note\n  e]# note\nf: |# note\n  g', { a: 'b', c: ['d', 'e'], f: 'g' }],
    ['a: |\n  b\n# note', { a: 'b\n' }],
    ['a: &k b\n*k: c', { a: 'b', b: 'c' }],
    ['a: [b:, c: d:]', { a: ['b:', { c: 'd:' }] }],
    ['a: [?b]', { a: [{ b: null }] }],
    ['a: "it\\\'s \\\\\'"', { a: "it's \\'" }],
    ['a: "b\\\n\n  c"', { a: 'b\nc' }],
  ];
  for (const [text, value] of table) t.strictSame(decodeYaml(text).value, value, JSON.stringify(text));
  t.end();
});

await t.test('brackets and quotes must still be closed within the document', (t) => {
  for (const text of ['a: [b\nc: d', 'a: "b\nc: d', 'a: [b,\n---\n]', 'a: "b\n---\nc"'])
    t.throws(() => decodeYaml(text), { name: 'YamlError' }, JSON.stringify(text));
  t.throws(
    () => decodeYaml("a: \"\\'\\'\\'\\'\\'\\'\"\nb: *c"),
    { message: /^yaml: line 2: /u },
    'escapes do not shift lines',
  );
  t.end();
});

await t.test('on request, documents after the first are skipped and reported', (t) => {
  const options = { firstDocument: true };
  t.match(decodeYaml('a: 1\n---\nb: *c', options), { value: { a: 1 }, hasMoreDocuments: true });
  t.notOk(decodeYaml('---\na: 1\n---\n# note\n', options).hasMoreDocuments);
  t.end();
});
