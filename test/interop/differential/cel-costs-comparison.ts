/**
 * naru must estimate the same cost for a CRD rule as kube-apiserver 1.34. Only the refusal of a rule shows its cost, as a factor of the
 * limit, so each generated expression is padded to just above the limit.
 */
import { SeededRandom } from '@naru/testkit';
import { schemaRuleErrors } from '../../../packages/cel/src/index.ts';
import type { Comparison, Side } from '../comparison.ts';
import { ApiserverUnderTest, upstreamSetup } from './apiserver-under-test.ts';
import { RuleGenerator } from './cel-rule-generator.ts';
import { array, CrdFixture, GROUP, integer, MERGE, object, rules, string, version } from './crd-fixture.ts';
import type { Json } from './request.ts';

/** The schemas of `self`. `bound` returns the size limit that it is given, or nothing. */
function schemasOf(bound: (limit: Json) => Json): { readonly item: Json; readonly selves: Record<string, Json> } {
  const text = (maxLength: number): Json => ({ ...string, ...bound({ maxLength }) });
  const list = (items: Json, maxItems: number): Json => array(items, bound({ maxItems }));
  const map = (additionalProperties: Json, maxProperties: number): Json => ({
    type: 'object',
    additionalProperties,
    ...bound({ maxProperties }),
  });
  const intOrString = { 'x-kubernetes-int-or-string': true };
  const fields = { name: text(63), count: integer, tags: list(text(11), 6), labels: map(text(17), 3) };
  const item = object(fields, { title: 'item', required: ['name'] });
  const spec = object({
    b: { type: 'boolean' },
    i: integer,
    d: { type: 'number' },
    s: text(253),
    namespace: text(40),
    mode: { ...string, enum: ['On', 'a value in 한국어'] },
    y: { ...text(90), format: 'byte' },
    t: { ...string, format: 'date-time' },
    p: { ...string, format: 'duration' },
    x: intOrString,
    li: list(integer, 50),
    ls: list(text(30), 7),
    ll: list(list(text(8), 4), 5),
    lo: list(item, 9),
    mi: map(integer, 12),
    ms: map(text(21), 8),
    deep: object({ s: text(5), ms: map(text(33), 4), ls: list(text(14), 13) }),
  });
  const selves = { spec, item, text: text(70), texts: list(text(9), 25), items: list(item, 16), map: map(item, 14) };
  return { item, selves: { ...selves, intOrString } };
}

/** The rules of one CRD. */
interface Batch {
  readonly name: string;
  readonly self: Json;
  readonly rules: readonly string[];
  readonly messages: readonly string[];
}

function batchesOf(seed: number, count: number): Batch[] {
  const random = new SeededRandom(seed);
  const families = { bounded: schemasOf((limit) => limit), unbounded: schemasOf(() => ({})) };
  return Object.entries(families).flatMap(([family, { item, selves }]) =>
    Object.entries(selves).map(([name, self]) => {
      const generator = new RuleGenerator(random, self, item);
      const length = count * (name === 'spec' ? 6 : 1) * (family === 'bounded' ? 2 : 1);
      const some = (type: string, share: number): string[] =>
        Array.from({ length: length * share }, () => generator.generate(type));
      return { name: `${family} ${name}, seed ${seed}`, self, rules: some('bool', 0.8), messages: some('string', 0.2) };
    }),
  );
}

/** An expression that costs `cost`, because the limit of `split` is the estimated size of its result. */
const padding = (cost: number): string => `'' in ''.split('', ${cost})`;

/** A factor below 1.5 has six decimals. With ten items, it shows the exact cost of a rule up to 500,000. */
function schemaOf(batch: Batch): Json {
  const validations = rules(
    ...batch.rules.map((rule) => `${padding(1_000_001)} && ${rule}`),
    ...batch.messages.map((text) => ({ rule: 'true', messageExpression: `${padding(10_000_001)} ? ${text} : ''` })),
  );
  return object({ spec: array({ ...batch.self, ...validations }, { maxItems: 10 }) });
}

interface Cause {
  readonly field: string;
  readonly message: string;
}

/** For each rule its factor, or the error if it is invalid. */
function factorsOf(causes: readonly Cause[]): (number | string)[] {
  const factors: (number | string)[] = [];
  for (const { field, message } of causes) {
    const index = /validations\[(\d+)\]/u.exec(field)?.[1];
    if (index === undefined || message.includes('contributed to')) continue;
    const factor = /factor of (?:more than )?([\d.]+)x/u.exec(message)?.[1];
    factors[Number(index)] = factor === undefined ? message : Number(factor);
  }
  return factors;
}

async function observe(side: Side, requests: readonly Batch[], log: (line: string) => void) {
  if (side === 'ours')
    return requests.map((batch) =>
      factorsOf(schemaRuleErrors(schemaOf(batch), '').map(({ field, detail }) => ({ field, message: detail }))),
    );
  await using server = await ApiserverUnderTest.start(side);
  const answers = [];
  for (const [i, batch] of requests.entries()) {
    // Upstream allows its newest functions only in stored rules, so the CRD is written to etcd and then changed.
    const crd = new CrdFixture(`Cost${i}`);
    const stored = crd.definition([version(object({ old: schemaOf(batch) }))], {}, { uid: `cost-${i}` });
    const [key, value] = [
      `/registry/apiextensions.k8s.io/customresourcedefinitions/${crd.plural}.${GROUP}`,
      JSON.stringify(stored),
    ].map((text) => Buffer.from(text).toString('base64'));
    await (
      await fetch(`${server.storeUrl}/v3/kv/put`, { method: 'POST', body: JSON.stringify({ key, value }) })
    ).text();
    const change = { spec: { versions: [version(schemaOf(batch))] } };
    const request = { type: MERGE, body: change, part: ['details', 'causes'] };
    const { body = [] } = await server.ask(crd.ask('change', 'PATCH', `${crd.self}?dryRun=All`, request));
    answers.push(factorsOf(body as Cause[]));
    log(batch.name);
  }
  return answers;
}

/** Each seed gives 36 times `count` expressions. */
export function celCostsComparison(seeds = [1], count = 15): Comparison<Batch, readonly (number | string)[]> {
  return {
    name: 'cel-costs',
    setup: upstreamSetup,
    requests: seeds.flatMap((seed) => batchesOf(seed, count)),
    observe,
    check(t, exchanges) {
      const all = exchanges.flatMap(({ request, ours, upstream }) =>
        [...request.rules, ...request.messages].map((text, i) => ({
          self: request.name,
          text,
          ours: ours[i],
          upstream: upstream[i],
        })),
      );
      const exact = all.filter(({ upstream }) => typeof upstream === 'number' && upstream < 1.5);
      t.ok(exact.length > all.length / 2, `upstream shows the cost of ${exact.length} of ${all.length} expressions`);
      // Upstream converts constants when it compiles a rule, so it refuses `int(dyn(''))` and shows no cost.
      const compiled = all.filter(({ upstream }) => !String(upstream).includes('instantiation failed'));
      t.same(
        compiled.filter(({ ours, upstream }) => typeof upstream !== 'number' || ours !== upstream),
        [],
      );
    },
  };
}
