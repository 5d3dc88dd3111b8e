/** naru must refuse the CRD rules that kube-apiserver 1.34 refuses to compile, except for those listed here, and no others. */
import { schemaRuleErrors } from '../../../packages/cel/src/index.ts';
import type { Comparison, Side } from '../comparison.ts';
import { ApiserverUnderTest, upstreamSetup } from './apiserver-under-test.ts';
import { typedRules, typedSchema } from './cel-rule-cases.ts';
import { CrdFixture, DEFINITIONS, object, rules, version } from './crd-fixture.ts';
import type { Json } from './request.ts';

const BATCH_RULES = 200;

/** Rules that only naru accepts. */
const acceptedByNaru = [
  // Upstream does not enable `cel.bind`.
  /cel\.bind/u,
  // Rules that earlier releases stored may call these on operands that upstream refuses.
  /self\.s\.reverse\(|\.(flatten|sortBy)\(/u,
  // An operand has no static type, so naru finds an error only when it evaluates the rule.
  /self\.l?x\b|null|\[\]|\{\}/u,
  // naru checks the arguments of `format` at evaluation.
  /\.format\(/u,
];

/** Rules that only naru refuses: it knows that sorting values without a static type gives a list, which they compare with a scalar. */
const refusedByNaru = /^\(self\.l?x\.sort.*\) == /u;

interface Cause {
  readonly reason: string;
  readonly field: string;
}

/** The rules of one CRD. */
interface Batch {
  readonly name: string;
  readonly rules: readonly string[];
}

const batches = Array.from({ length: Math.ceil(typedRules.length / BATCH_RULES) }, (_, i): Batch => {
  const some = typedRules.slice(i * BATCH_RULES, (i + 1) * BATCH_RULES);
  return { name: `rules from ${some[0]}`, rules: some };
});

const schemaOf = (batch: Batch): Json => object({ spec: { ...typedSchema, ...rules(...batch.rules) } });

/** The indexes of the invalid rules, or the field if it is not a rule. A rule that only costs too much is forbidden instead. */
function invalidOf(causes: readonly Cause[]): (number | string)[] {
  const places = causes
    .filter(({ reason }) => reason === 'FieldValueInvalid')
    .map(({ field }) => {
      const index = /validations\[(\d+)\]/u.exec(field)?.[1];
      return index === undefined ? field : Number(index);
    });
  return [...new Set(places)];
}

async function observe(side: Side, requests: readonly Batch[], log: (line: string) => void) {
  if (side === 'ours')
    return requests.map((batch) =>
      invalidOf(schemaRuleErrors(schemaOf(batch), '').map(({ type, field }) => ({ reason: type, field }))),
    );
  await using server = await ApiserverUnderTest.start(side);
  const crd = new CrdFixture('Typed');
  const answers = [];
  for (const batch of requests) {
    const request = { body: crd.definition([version(schemaOf(batch))]), part: ['details', 'causes'] };
    const { body = [] } = await server.ask(crd.ask('create', 'POST', `${DEFINITIONS}?dryRun=All`, request));
    answers.push(invalidOf(body as Cause[]));
    log(batch.name);
  }
  return answers;
}

export const celTypesComparison: Comparison<Batch, readonly (number | string)[]> = {
  name: 'cel-types',
  setup: [upstreamSetup, typedSchema],
  requests: batches,
  observe,
  check(t, exchanges) {
    const refusedBy = (side: Side): ReadonlySet<string> =>
      new Set(exchanges.flatMap((each) => each[side].map((at) => each.request.rules[Number(at)] ?? String(at))));
    const [ours, upstream] = [refusedBy('ours'), refusedBy('upstream')];
    const both = ours.intersection(upstream).size;
    t.ok(both > 10_000 && typedRules.length - both > 1000, `both refuse ${both} of ${typedRules.length}`);
    t.same(
      [...ours.difference(upstream)].filter((rule) => !refusedByNaru.test(rule)),
      [],
      'refused only by naru',
    );
    t.same(
      [...upstream.difference(ours)].filter((rule) => !acceptedByNaru.some((each) => each.test(rule))),
      [],
      'refused only by upstream',
    );
  },
};
