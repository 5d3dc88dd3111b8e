import { formatFieldError, listUniquenessErrors, type JsonSchema } from '@naru/api';
import {
  type AccessReviewer,
  AuthorizerValue,
  celEnvironment,
  CelError,
  checkTypes,
  compileCel,
  compileSchemaRules,
  fromCel,
  schemaRuleErrors,
  toCel,
  withoutMessages,
} from '@naru/cel';
import t from '@naru/testkit/tap';
import { Semver } from '../src/semver-functions.ts';

const environment = celEnvironment(['self', 'authorizer']);
const self = { replicas: 3, ratio: 0.5, name: 'web', tags: ['a', 'b'], nested: { on: true }, none: null };
const reviewer: AccessReviewer = {
  review: (verb, { resource, path, subresource, namespace, name }) => ({
    allowed: (verb === 'get' && resource === 'pods') || path === '/healthz',
    reason: name === undefined ? 'because' : `${verb} ${resource}/${subresource} ${namespace}/${name}`,
  }),
  forServiceAccount: () => reviewer,
};
const authorizer = new AuthorizerValue(reviewer, { group: 'apps', resource: 'deployments', namespace: 'n', name: 'x' });
const evaluate = (expression: string): unknown =>
  fromCel(compileCel(environment, expression).evaluate({ self: toCel(self), authorizer }));

await t.test('JSON values are converted to CEL values and back', (t) => {
  t.same(evaluate('self'), self);
  t.equal(evaluate('self.replicas + 1'), 4);
  t.equal(evaluate('self.ratio * 2.0'), 1);
  t.equal(evaluate('self.none == null'), true);
  t.equal(evaluate('has(self.missing)'), false);
  t.equal(evaluate('self.?missing.orValue("x")'), 'x');
  t.end();
});

await t.test('null stands for a message or an optional, and an empty literal has elements of any type', (t) => {
  t.equal(evaluate('(self.nested.on ? null : self.?name) == null'), true);
  t.equal(evaluate('(self.nested.on ? self.?name : null).orValue("x")'), 'web');
  t.equal(evaluate('null.orValue(1)'), null);
  t.equal(evaluate('[].all(e, e) && !{}.exists_one(e, e.n == 1)'), true);
  t.equal(evaluate('type(self.?name) == optional_type'), true);
  t.equal(evaluate('true || timestamp(0) < null'), true);
  t.throws(() => evaluate('timestamp(0) < null'), CelError);
  for (const each of ['true ? "a" : null', '1 < null']) t.throws(() => compileCel(environment, each), CelError);
  t.end();
});

await t.test('durations and timestamps are parsed as in Go, and a quantity has a sign', (t) => {
  t.same(evaluate("['0', '+1.1s', '-1h30m', '1ns', '.5m'].map(e, int(duration(e)))"), [0, 1.1e9, -5.4e12, 1, 3e10]);
  t.equal(evaluate("timestamp('2020-01-01T09:00:00.000000000+09:00') == timestamp(1577836800)"), true);
  for (const invalid of ["duration('1')", "duration('')", "timestamp('2020')", 'timestamp(253402300800)'])
    t.throws(() => evaluate(invalid), CelError, invalid);
  t.equal(evaluate("sign(quantity('-1m'))"), -1);
  t.end();
});

await t.test('regular expressions are RE2: no pattern takes more than linear time', (t) => {
  // A backtracking engine would need 2^2000 steps, so it would never return.
  for (const call of ['matches(p)', 'find(p) != ""', 'findAll(p).size() > 0'])
    t.equal(
      compileCel(
        celEnvironment(['s', 'p']),
        `[s].exists(x, x.${call}) || (true ? [s] : []).map(x, x.${call})[0]`,
      ).evaluate({
        s: `${'a'.repeat(2000)}!`,
        p: '^(a+)+$',
      }),
      false,
    );
  t.equal(evaluate('"ABC".matches("(?i)b") && !"abc".matches("^b")'), true);
  t.equal(evaluate('"a-b".matches("^[a-z](-[a-z])*$") && self.name.matches(r"^\\w+\\z")'), true);
  t.throws(() => evaluate('"x".matches("(?=x)")'), CelError, 'RE2 has no lookahead');
  t.throws(() => evaluate('"x".matches("[")'), CelError);
  t.end();
});

await t.test("Kubernetes' CEL functions return upstream's results", (t) => {
  const table: readonly (readonly [string, unknown])[] = [
    ['[1, 2, 2].isSorted() && !["b", "a"].isSorted()', true],
    ['[1, 2, 3].sum() == 6 && [].sum() == 0 && [1.5, 1.5].sum() == 3.0', true],
    ['[2, 3, 1].min() == 1 && ["a", "c"].max() == "c"', true],
    ['[1, 2, 1].indexOf(1) == 0 && [1, 2, 1].lastIndexOf(1) == 2 && [1].indexOf(9) == -1', true],
    ['sets.contains([1, 2], [2]) && sets.intersects([1], [1, 3]) && sets.equivalent([1, 2], [2, 1, 1])', true],
    ['"abc 123".find("[0-9]+")', '123'],
    ['"a1 b2 c3".findAll("[0-9]", 2)', ['1', '2']],
    ['"%s: %d of %.1f%% %x".format(["a", 1, 2.25, 255])', 'a: 1 of 2.3% ff'],
    ['"%s".format([[1, "b", {"k": true}]])', '[1, b, {k: true}]'],
    ['"a,b,c".replace(",", "", 1)', 'ab,c'],
    ['"abc".reverse() + "abc".charAt(1)', 'cbab'],
    ['quantity("1.5Gi").isGreaterThan(quantity("1G")) && quantity("1k") == quantity("1000")', true],
    ['quantity("2").add(quantity("500m")).asApproximateFloat()', 2.5],
    ['quantity("3").sub(1).asInteger()', 2],
    ['isQuantity("1Zi")', false],
    ['ip("::1").isLoopback() && ip("10.0.0.1").isGlobalUnicast() && ip("10.0.0.1").family() == 4', true],
    ['ip.isCanonical("::1") && !ip.isCanonical("0::1") && !isIP("1.2.3")', true],
    ['cidr("10.0.0.0/8").containsIP("10.9.9.9") && !cidr("10.0.0.0/8").containsIP(ip("11.0.0.1"))', true],
    ['cidr("10.1.2.3/8").masked().ip() == ip("10.0.0.0") && cidr("fd00::/8").prefixLength() == 8', true],
    ['cidr("10.0.0.0/8").containsCIDR("10.1.0.0/16") && !isCIDR("10.0.0.0/33")', true],
    ['url("https://h.example:8443/a%20b?x=1&x=2").getHost()', 'h.example:8443'],
    ['url("https://h/?x=1&x=2").getQuery()', { x: ['1', '2'] }],
    ['isURL("/path") && !isURL("path")', true],
    ['format.dns1123Label().validate("ok").hasValue()', false],
    ['format.uuid().validate("no").value()', ['does not match the UUID format']],
    ['authorizer.group("").resource("pods").namespace("x").check("get").allowed()', true],
    ['authorizer.group("").resource("pods").check("list").allowed()', false],
    ['authorizer.path("/healthz").check("list").reason()', 'because'],
    ['jsonpatch.escapeKey("a/b~c")', 'a~1b~0c'],
  ];
  for (const [expression, wanted] of table) t.same(evaluate(expression), wanted, expression);
  t.end();
});

await t.test("every function and macro of Kubernetes' CEL libraries is available", (t) => {
  const table: readonly (readonly [string, unknown])[] = [
    ['has([self][0].name) && !has([self][0].absent) && has(dyn(self).name)', true],
    ['has(self.?nested.on) && !has(self.?absent.on) && !has(self.none.x)', true],
    ['matches(self.name, "^w") && !matches(self.name, "^x")', true],
    ['format.dns1123Label().validate(self.name) == null', false],
    ['format.dns1123Label().validate(self.name) == optional.none()', true],
    ['format.named("dns1123Label").value().validate("A").hasValue() && !format.named("x").hasValue()', true],
    ['format.uri() == format.uri() && ip("::1") != null', true],
    ['[1, 2].all(i, v, v == i + 1) && !{"a": 1}.exists(k, v, k == "b" || v == 2)', true],
    ['["a", "b"].existsOne(x, x == "a") && ["a", "a"].existsOne(i, x, i == 1 && x == "a")', true],
    ['[1, 2].exists_one(i, v, i == v)', false],
    ['["a", "b"].transformList(i, v, v + string(i))', ['a0', 'b1']],
    ['[3, 4, 5].transformList(i, v, i > 0, v)', [4, 5]],
    ['{"a": 1, "b": 2}.transformMap(k, v, k != "a", v * 2)', { b: 4 }],
    ['["x", "y"].transformMapEntry(i, v, {v: i})', { x: 0, y: 1 }],
    ['[[1, 2], [3]].flatten() == [1, 2, 3] && [[[1]]].flatten(2) == [1]', true],
    ['[1, 2, 2, 3, 1].distinct()', [1, 2, 3]],
    ['[3, 1, 2].sort() + [1, 2].reverse()', [1, 2, 3, 2, 1]],
    ['lists.range(4).slice(1, 3)', [1, 2]],
    ['[{"n": "b"}, {"n": "a"}].sortBy(e, e.n).map(e, e.n)', ['a', 'b']],
    ['[1].first().value() == 1 && [1, 2].last().value() == 2 && !self.tags.filter(x, false).first().hasValue()', true],
    ['optional.ofNonZeroValue("").orValue("x") + optional.ofNonZeroValue("a").value()', 'xa'],
    ['[optional.of(1), optional.none()].unwrapOpt() == optional.unwrap([optional.of(1)])', true],
    ['self.?replicas.optMap(x, x + 1).orValue(0) + self.?absent.optMap(x, x + 1).orValue(0)', 4],
    ['self.?nested.optFlatMap(n, n.?on).value()', true],
    ['strings.quote("a\\n\\"b\\"")', String.raw`"a\n\"b\""`],
    ['int(uint(3)) + int(timestamp("1970-01-01T00:00:05Z"))', 8],
    ['string(duration("1m1.5s")) + string(timestamp(0))', '61.5s1970-01-01T00:00:00Z'],
    ['duration(1000000000) == duration(duration("1s")) && int(duration("1us")) == 1000', true],
    ['b"a" < b"b" && b"b" >= b"b"', true],
    ['semver("1.2.3").isLessThan(semver("1.10.0")) && semver("1.0.0-rc.1").compareTo(semver("1.0.0")) == -1', true],
    ['semver("v1.02", true) == semver("1.2.0") && !isSemver("v1.2.0") && isSemver("v1", true)', true],
    ['[semver("1.2.3+b").major(), semver("1.2.3").minor(), semver("1.2.3").patch()]', [1, 2, 3]],
    ['authorizer.requestResource.subresource("scale").check("update").reason()', 'update deployments/scale n/x'],
    ['authorizer.serviceAccount("x", "y").path("/healthz").check("get").allowed()', true],
    ['authorizer.group("").resource("pods").labelSelector("a=b").fieldSelector("c=d").check("get").allowed()', true],
  ];
  for (const [expression, wanted] of table) t.same(evaluate(expression), wanted, expression);
  t.throws(() => evaluate('has(self["a"])'), CelError);
  t.throws(() => evaluate('has(self.absent.b)'), { message: 'no such key: absent' });
  t.end();
});

await t.test('an invalid expression has a descriptive error', (t) => {
  t.throws(() => evaluate('self.missing'), { name: 'CelError', message: 'no such key: missing' });
  t.throws(() => evaluate('1 +'), CelError);
  t.throws(() => evaluate('unknown'), CelError);
  t.throws(() => compileCel(environment, '1 + 1', 'bool'), { message: 'must evaluate to bool' });
  t.throws(() => evaluate('quantity("x")'), CelError);
  t.throws(() => evaluate('[].max()'), { message: 'max called on empty list' });
  t.end();
});

await t.test('message literals are rewritten as map literals', (t) => {
  t.equal(
    withoutMessages(
      'Object{spec: Object.spec{replicas: has(self.x) ? 1 : 2, names: [a, {"b": c}]}, "lit: Object{": 1}',
    ),
    '{"spec": {"replicas": has(self.x) ? 1 : 2, "names": [a, {"b": c}]}, "lit: Object{": 1}',
  );
  t.equal(
    withoutMessages('[JSONPatch{op: "add", path: "/a", value: Object.a{b: [f(x, y)]}}]'),
    '[{"op": "add", "path": "/a", "value": {"b": [f(x, y)]}}]',
  );
  t.equal(withoutMessages('object.Object.x == {"a": 1}'), 'object.Object.x == {"a": 1}');
  t.end();
});

const widget: JsonSchema = {
  type: 'object',
  properties: {
    spec: {
      type: 'object',
      'x-kubernetes-validations': [
        { rule: 'self.min <= self.max', message: 'min must not exceed max', fieldPath: '.min' },
        { rule: 'self.max >= oldSelf.max', messageExpression: '"max was %d".format([oldSelf.max])' },
        { rule: '!oldSelf.hasValue() || true', optionalOldSelf: true },
      ],
      properties: {
        min: { type: 'integer' },
        max: { type: 'integer' },
        ratio: { type: 'number', 'x-kubernetes-validations': [{ rule: 'self < 1.0' }] },
        'foo-bar': { type: 'string' },
        name: { type: 'string', 'x-kubernetes-validations': [{ rule: 'self == oldSelf', message: 'immutable' }] },
        ports: {
          type: 'array',
          'x-kubernetes-list-type': 'map',
          'x-kubernetes-list-map-keys': ['name'],
          items: {
            type: 'object',
            'x-kubernetes-validations': [{ rule: 'self.port >= oldSelf.port', reason: 'FieldValueForbidden' }],
            properties: { name: { type: 'string' }, port: { type: 'integer' } },
          },
        },
        labels: {
          type: 'object',
          additionalProperties: { type: 'string', 'x-kubernetes-validations': [{ rule: 'self != "bad"' }] },
        },
      },
    },
  },
};

await t.test('the validation rules of a schema are evaluated, with transition rules and ratcheting', (t) => {
  const rules = compileSchemaRules({
    ...widget,
    'x-kubernetes-validations': [{ rule: "self.metadata.name.startsWith('w')" }],
  });
  const object = (spec: object, name = 'w') => ({ apiVersion: 'x/v1', kind: 'W', metadata: { name, uid: 'u' }, spec });
  const problems = (spec: object, old?: object, name?: string): string[] =>
    (rules?.(object(spec, name), old === undefined ? undefined : object(old)) ?? []).map(formatFieldError);
  const good = { min: 1, max: 2, ratio: 0, ports: [{ name: 'a', port: 5 }], labels: { a: 'x' }, name: 'n' };
  t.same(problems(good), []);
  t.same(problems(good, undefined, 'v'), [`<nil>: Invalid value: failed rule: self.metadata.name.startsWith('w')`]);
  t.same(problems({ ...good, min: 3 }), ['spec.min: Invalid value: min must not exceed max']);
  t.same(problems({ ...good, max: 1 }, good), ['spec: Invalid value: max was 2']);
  t.same(problems({ ...good, name: 'm' }, good), ['spec.name: Invalid value: "m": immutable']);
  t.same(problems({ ...good, ratio: 1 }), ['spec.ratio: Invalid value: 1: failed rule: self < 1.0']);
  t.same(problems({ ...good, labels: { k: 'bad' } }), [
    'spec.labels[k]: Invalid value: "bad": failed rule: self != "bad"',
  ]);
  const moved = [
    { name: 'b', port: 1 },
    { name: 'a', port: 4 },
  ];
  t.match(
    problems({ ...good, ports: moved }, good),
    [/^spec\.ports\[1\]: Forbidden/u],
    'old items are correlated by their keys',
  );
  t.same(
    problems({ ...good, ratio: 7, max: 3 }, { ...good, ratio: 7 }),
    [],
    'validation ratcheting: an unchanged field is not revalidated',
  );
  t.match(problems({ max: 1 }), [/^spec: Invalid value: "object": no such key: min evaluating rule: min must/u]);
  t.equal(compileSchemaRules({ type: 'object' }), undefined);
  t.end();
});

await t.test('a syntax error has the position that kube-apiserver reports', (t) => {
  const table = {
    "self.s = 'x'": '1:8',
    'self.b and true': '1:8',
    'self.': '1:6',
    '(self.b': '1:8',
    '{1 2}': '1:4',
    'self.s == "a': '1:11',
    "self.s == 'a\\q'": '1:11',
    "self.s == 'a\nb'": '1:11',
    "'한😀' == $": '1:9',
    'self.b &&\n  self.i = 1': '2:10',
  };
  for (const [expression, position] of Object.entries(table))
    t.throws(() => evaluate(expression), new RegExp(`^ERROR: <input>:${position}: Syntax error: `, 'u'), expression);
  const issue = "ERROR: <input>:1:8: Syntax error: unexpected input '='\n | self.s = 'x'\n | .......^";
  t.strictSame(checkTypes(environment, "self.s = 'x'"), { issue });
  const validations = [{ rule: "self.s = 'x'" }, { rule: 'true', messageExpression: "self.s = 'x'" }];
  t.strictSame(
    schemaRuleErrors({ type: 'object', 'x-kubernetes-validations': validations }, '').map(({ detail }) => detail),
    [`compilation failed: ${issue}`, `messageExpression compilation failed: ${issue}`],
  );
  t.throws(
    () => evaluate('if == 1'),
    /^ERROR: <input>:1:1: Reserved identifier/u,
    'a reserved word is no syntax error',
  );
  t.end();
});

await t.test('the elements of a list that a function returns have fields', (t) => {
  const program = (expression: string): unknown =>
    compileCel(environment, expression).evaluate({ self: toCel([{ n: 1 }, { n: 2 }]) });
  for (const first of ['first().value()', 'reverse().last().value()', 'distinct()[0]', 'slice(0, 1)[0]'])
    t.equal(program(`self.${first}.n`), 1n, first);
  t.end();
});

await t.test('invalid rules and duplicate list items are reported', (t) => {
  const wrong: JsonSchema = {
    type: 'object',
    properties: { a: { type: 'string', 'x-kubernetes-validations': [{ rule: 'self ==' }, { rule: '1 + 1' }] } },
  };
  t.match(schemaRuleErrors(wrong, 'schema').map(formatFieldError), [
    /^schema\.properties\[a\]\.x-kubernetes-validations\[0\]\.rule: Invalid value: "self ==": compilation failed: /u,
    /rule: Invalid value: "1 \+ 1": compilation failed: must evaluate to bool$/u,
  ]);
  const lists: JsonSchema = {
    type: 'object',
    properties: {
      set: { type: 'array', 'x-kubernetes-list-type': 'set', items: { type: 'string' } },
      map: {
        type: 'array',
        'x-kubernetes-list-type': 'map',
        'x-kubernetes-list-map-keys': ['k'],
        items: { type: 'object', properties: { k: { type: 'string' }, v: { type: 'integer' } } },
      },
    },
  };
  const value = {
    set: ['a', 'b', 'a'],
    map: [
      { k: 'x', v: 1 },
      { k: 'x', v: 2 },
    ],
  };
  t.same(listUniquenessErrors(value, lists).map(formatFieldError), [
    'set[2]: Duplicate value: "a"',
    'map[1]: Duplicate value: {"k":"x"}',
  ]);
  t.end();
});

await t.test('in a validation rule, null has the type of an optional but not of a list', async (t) => {
  const problemsOf = (rule: string): unknown[] =>
    schemaRuleErrors({ type: 'object', 'x-kubernetes-validations': [{ rule }] }, '').map(({ detail }) => detail);
  t.same(problemsOf('null.hasValue()'), []);
  t.match(problemsOf('null.isSorted()'), [/found no matching overload for 'isSorted'/u]);
});

await t.test('numeric pre-release identifiers sort by value, and before alphanumeric ones', async (t) => {
  const ascending = ['2', '10', '1a', 'a', 'a.1', 'a.b', 'b'].map((each) => `1.0.0-${each}`).concat('1.0.0');
  for (const [i, a] of ascending.entries())
    t.same(
      ascending.map((b) => new Semver(a).compare(new Semver(b))),
      ascending.map((_, j) => Math.sign(i - j)),
      a,
    );
});
