import { cloneJson, equalJson, semanticDeepEqual, shareJson } from '@naru/api';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';

await t.test('equalJson compares JSON values, and semanticDeepEqual compares API semantics', (t) => {
  const table: readonly (readonly [unknown, unknown, { readonly json: boolean; readonly semantic: boolean }])[] = [
    [
      { a: 1, b: [{ c: 'x' }] },
      { b: [{ c: 'x' }], a: 1 },
      { json: true, semantic: true },
    ],
    [{ a: 1, b: undefined }, { a: 1 }, { json: true, semantic: true }],
    [{ a: 1 }, { a: 1, b: undefined }, { json: true, semantic: true }],
    // The API treats absent, null and empty collections as equal.
    [{ a: 1, b: null }, { a: 1 }, { json: false, semantic: true }],
    [{ a: 1, b: [] }, { a: 1 }, { json: false, semantic: true }],
    [{ a: 1, b: {} }, { a: 1 }, { json: false, semantic: true }],
    [{ a: {} }, { a: null }, { json: false, semantic: true }],
    [undefined, [], { json: false, semantic: true }],
    // An empty string and a zero are not absent.
    [{ a: '' }, {}, { json: false, semantic: false }],
    [{ a: 0 }, {}, { json: false, semantic: false }],
    [{ a: 1 }, { b: 1 }, { json: false, semantic: false }],
    [
      { a: undefined, b: 1 },
      { b: 1, c: 2 },
      { json: false, semantic: false },
    ],
    [{ a: '1' }, { a: 1 }, { json: false, semantic: false }],
    [[1, 2], [2, 1], { json: false, semantic: false }],
    [[1], [1, undefined], { json: false, semantic: false }],
    [['a'], { 0: 'a' }, { json: false, semantic: false }],
    [JSON.parse('{"__proto__":{}}'), { a: 1 }, { json: false, semantic: false }],
    [JSON.parse('{"__proto__":{"a":1}}'), {}, { json: false, semantic: false }],
  ];
  for (const [a, b, { json, semantic }] of table) {
    const names = `${JSON.stringify(a)} and ${JSON.stringify(b)}`;
    for (const [left, right] of [
      [a, b],
      [b, a],
    ]) {
      t.equal(equalJson(left, right), json, `equalJson: ${names}`);
      t.equal(semanticDeepEqual(left, right), semantic, `semanticDeepEqual: ${names}`);
    }
  }
  t.end();
});

await t.test('shareJson keeps the value, and takes its equal parts from the model', (t) => {
  const { json } = fc.letrec((tie) => ({
    json: fc.oneof(
      { maxDepth: 2 },
      fc.constantFrom(null, 0, 'x'),
      fc.array(tie('json'), { maxLength: 2 }),
      fc.dictionary(fc.constantFrom('a', '0', '__proto__'), tie('json'), { maxKeys: 2 }),
    ),
  }));
  fc.assert(
    fc.property(json, json, (value, model) => equalJson(shareJson(cloneJson(value), model), value)),
    propertyRuns(500),
  );
  const model = { same: [{ a: 1 }], other: [{ a: 1 }, 1] };
  const shared = shareJson({ same: [{ a: 1 }], other: [{ a: 1 }, 2] }, model);
  t.equal(shared.same, model.same);
  t.equal(shared.other[0], model.other[0]);
  t.equal(shareJson(cloneJson(model), model), model);
  t.end();
});
