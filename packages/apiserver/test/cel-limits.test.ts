/** CEL cost limits through the API: the estimate when an expression is defined, and the actual cost when it runs. */
import { mock } from 'node:test';
import { slow } from '@naru/testkit/scale';
import t, { containing, type Test } from '@naru/testkit/tap';
import type { UnstructuredObject } from '@naru/api';
import { formatFieldError } from '@naru/api';
import { CostBudget, MATCH_CONDITIONS_COST_MAX, PER_CALL_COST_MAX, REQUEST_COST_MAX } from '@naru/cel';
import { settle } from '@naru/testkit';
import type { Strategy } from '../src/registry/strategy.ts';
import { customResourceDefinitionStrategy } from '../src/registry/strategies/apiextensions/custom-resource-definition.ts';
import { ApiFixture, startVirtualStore, type Answer } from './api-fixture.ts';

const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
const registration = '/apis/admissionregistration.k8s.io/v1';
const configMaps = '/api/v1/namespaces/default/configmaps';

await using store = await startVirtualStore();
await using api = await ApiFixture.start(store);

const eachPair = 'self.all(a, self.all(b, a != b || a == b))';

function definition(plural: string, list: object, changes: object = {}): UnstructuredObject {
  const schema = { type: 'object', properties: { list: { type: 'array', items: { type: 'integer' }, ...list } } };
  const version = { name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: schema } };
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${plural}.example.com` },
    spec: {
      group: 'example.com',
      scope: 'Namespaced',
      names: { plural, singular: plural, kind: `K${plural}`, listKind: `K${plural}List` },
      versions: [version],
      ...changes,
    },
  };
}

const rule = (...rules: readonly string[]): object => ({
  'x-kubernetes-validations': rules.map((each) => ({ rule: each })),
});
const advice =
  '(try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared)';
const place = 'spec.validation.openAPIV3Schema';

await t.test('a CRD whose estimated rule cost exceeds the budget is rejected', async (t) => {
  const unbounded = await api.request('POST', definitions, { body: definition('as', rule(eachPair)) });
  t.equal(unbounded.status, 422);
  for (const message of [
    `${place}.properties[list].x-kubernetes-validations[0].rule: Forbidden: estimated rule cost exceeds budget by factor of more than 100x ${advice}`,
    `${place}.properties[list].x-kubernetes-validations[0].rule: Forbidden: contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema`,
    `${place}: Forbidden: x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema exceeds budget by factor of more than 100x ${advice}`,
  ])
    t.match(unbounded.body.message, containing(message));
  const large = await api.request('POST', definitions, {
    body: definition('as', { maxItems: 2000, ...rule(eachPair) }),
  });
  t.match(
    large.body.message,
    containing(`rule: Forbidden: estimated rule cost exceeds budget by factor of 2.8x ${advice}`),
  );
  t.notMatch(large.body.message, 'contributed', "one such rule does not exceed the schema's total budget");
  const bounded = await api.request('POST', definitions, {
    body: definition('as', { maxItems: 100, ...rule(eachPair) }),
  });
  t.equal(bounded.status, 201, bounded.text);
  const message = { 'x-kubernetes-validations': [{ rule: 'true', messageExpression: "'no ' + string(self[0])" }] };
  const worded = await api.request('POST', definitions, { body: definition('bs', message) });
  t.match(worded.body.message, /messageExpression: Forbidden: estimated messageExpression cost exceeds budget/u);
});

await t.test('the cost of a stored CRD is estimated again only when its schema changes', (t) => {
  const { validate, validateUpdate }: Strategy = customResourceDefinitionStrategy;
  const stored = definition('cs', rule(eachPair));
  const problems = (now: UnstructuredObject): string[] =>
    (validateUpdate?.(now, stored) ?? []).map(formatFieldError).filter((each) => each.includes('cost'));
  t.ok(validate?.(stored).some(({ detail }) => detail.includes('exceeds budget')));
  t.same(
    problems({ ...definition('cs', rule(eachPair)), metadata: { name: 'cs.example.com', labels: { a: 'b' } } }),
    [],
  );
  t.equal(problems(definition('cs', rule(eachPair, 'true'))).length, 3);
  t.end();
});

/** The cost of the most expensive single call in the expressions below, by which an evaluation may pass its limit. */
const OVERSHOOT_MAX = 10_100;

/**
 * Sends a create, and returns the total cost of the expressions that it evaluated. Evaluation is synchronous, so the cost is what
 * bounds the time for which other requests wait.
 */
async function createMetered(path: string, body: object): Promise<{ readonly answer: Answer; readonly cost: number }> {
  await settle();
  const spend = mock.method(CostBudget.prototype, 'spend');
  const answer = await api.request('POST', path, { body }).finally(() => spend.mock.restore());
  return { answer, cost: spend.mock.calls.reduce((sum, { arguments: [cost] }) => sum + cost, 0) };
}

const stopsAt = (cost: number, limit: number): boolean => cost >= limit && cost <= limit + OVERSHOOT_MAX;

await t.test('a rule stops at the cost limit', async (t) => {
  const made = await api.request('POST', definitions, {
    body: definition('ds', { maxItems: 1000, ...rule(eachPair, 'self.size() < 0') }),
  });
  t.equal(made.status, 201, made.text);
  const object = { apiVersion: 'example.com/v1', kind: 'Kds', metadata: { name: 'd' } };
  const path = '/apis/example.com/v1/namespaces/default/ds';
  const list = (length: number): number[] => Array.from({ length }, (_, i) => i);
  await settle();
  const short = await api.request('POST', path, { body: { ...object, list: list(10) } });
  t.match(short.body.message, /list: Invalid value: failed rule: self\.size\(\) < 0$/u, 'the first rule holds');
  const { answer, cost } = await createMetered(path, { ...object, list: list(1000) });
  t.equal(answer.status, 422);
  t.match(
    answer.body.message,
    /list: Invalid value: "array": 'operation cancelled: actual cost limit exceeded': no further validation rules will be run due to call cost exceeds limit for rule: failed rule: self\.all\(a/u,
  );
  t.notMatch(answer.body.message, 'self.size() < 0', 'no further rules are run');
  t.ok(stopsAt(cost, PER_CALL_COST_MAX), `cost ${cost}`);
});

await t.test('all rules of an object share a budget', async (t) => {
  // Each rule costs about 900,000, just below the limit of one evaluation.
  const costly = Array.from({ length: 12 }, (_, i) => `sets.equivalent(self, self) && ${i} >= 0`);
  const made = await api.request('POST', definitions, {
    body: definition('es', { maxItems: 670, ...rule(...costly) }),
  });
  t.equal(made.status, 201, made.text);
  const body = {
    apiVersion: 'example.com/v1',
    kind: 'Kes',
    metadata: { name: 'e' },
    list: Array.from({ length: 670 }, (_, i) => i),
  };
  const { answer, cost } = await createMetered('/apis/example.com/v1/namespaces/default/es', body);
  t.ok(cost >= REQUEST_COST_MAX && cost < REQUEST_COST_MAX + PER_CALL_COST_MAX, `cost ${cost}`);
  t.equal(answer.status, 422);
  t.match(
    answer.body.message,
    /is invalid: list: Invalid value: "array": validation failed due to running out of cost budget, no further validation rules will be run$/u,
  );
});

/** Each of its 150 iterations costs about 10,000. */
const costly = 'object.data.all(k, object.data[k].contains(object.data[k]))';
const data = Object.fromEntries(Array.from({ length: 150 }, (_, i) => [`k${i}`, 'x'.repeat(1000)]));
const configMap = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'c' }, data };
const rules = [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['configmaps'] }];

/** Creates the ConfigMap under a policy, and asserts that evaluation stops at `costMax`. */
async function underPolicy(
  t: Test,
  kind: 'Validating' | 'Mutating',
  spec: object,
  costMax = PER_CALL_COST_MAX,
): Promise<Answer> {
  const [policies, bindings] = [
    `${kind.toLowerCase()}admissionpolicies`,
    `${kind.toLowerCase()}admissionpolicybindings`,
  ];
  const base = { apiVersion: 'admissionregistration.k8s.io/v1', metadata: { name: 'p' } };
  const made = await api.request('POST', `${registration}/${policies}`, {
    body: { ...base, kind: `${kind}AdmissionPolicy`, spec: { matchConstraints: { resourceRules: rules }, ...spec } },
  });
  t.equal(made.status, 201, made.text);
  await api.request('POST', `${registration}/${bindings}`, {
    body: {
      ...base,
      kind: `${kind}AdmissionPolicyBinding`,
      spec: { policyName: 'p', ...(kind === 'Validating' ? { validationActions: ['Deny'] } : {}) },
    },
  });
  const { answer, cost } = await createMetered(`${configMaps}?dryRun=All`, configMap);
  t.ok(stopsAt(cost, costMax), `cost ${cost}`);
  await api.request('DELETE', `${registration}/${policies}/p`);
  await api.request('DELETE', `${registration}/${bindings}/p`);
  return answer;
}

await t.test(
  'validations, variables, match conditions and mutations of policies stop at their cost limits',
  slow,
  async (t) => {
    const limit = 'operation cancelled: actual cost limit exceeded';
    const budget = 'validation failed due to running out of cost budget, no further validation rules will be run';
    const denied = async (spec: object, message: string, costMax?: number): Promise<void> => {
      const refused = await underPolicy(t, 'Validating', spec, costMax);
      t.equal(refused.status, 422, refused.text);
      t.ok(refused.body.message?.endsWith(message), refused.text);
      const ignored = await underPolicy(t, 'Validating', { ...spec, failurePolicy: 'Ignore' }, costMax);
      t.equal(ignored.status, 201, ignored.text);
    };
    await denied(
      { validations: [{ expression: costly }] },
      `denied request: expression '${costly}' resulted in error: ${limit}`,
    );
    await denied(
      { variables: [{ name: 'v', expression: costly }], validations: [{ expression: 'variables.v' }] },
      `denied request: expression 'variables.v' resulted in error: ${limit}`,
    );
    await denied(
      { validations: Array.from({ length: 11 }, (_, i) => ({ expression: `${costly} || ${i} == 0` })) },
      `denied request: ${budget}`,
      REQUEST_COST_MAX,
    );
    await denied(
      {
        matchConditions: Array.from({ length: 3 }, (_, i) => ({ name: `c${i}`, expression: costly })),
        validations: [{ expression: 'true' }],
      },
      `denied request: ${budget}`,
      MATCH_CONDITIONS_COST_MAX,
    );
    const mutations = [{ patchType: 'JSONPatch', jsonPatch: { expression: `${costly} ? [] : []` } }];
    const mutated = await underPolicy(t, 'Mutating', { mutations, reinvocationPolicy: 'Never' });
    t.match(mutated.body.message, containing(limit));
    t.equal(
      (await underPolicy(t, 'Mutating', { mutations, reinvocationPolicy: 'Never', failurePolicy: 'Ignore' })).status,
      201,
    );
  },
);

await t.test('match conditions of webhooks stop at the cost limit', async (t) => {
  const configure = async (failurePolicy: string): Promise<Answer> => {
    const path = `${registration}/validatingwebhookconfigurations`;
    const webhook = {
      name: 'w.example.com',
      clientConfig: { url: 'https://localhost:1/' },
      rules,
      sideEffects: 'None',
      admissionReviewVersions: ['v1'],
      failurePolicy,
      matchConditions: [{ name: 'costly', expression: costly }],
    };
    const made = await api.request('POST', path, {
      body: {
        apiVersion: 'admissionregistration.k8s.io/v1',
        kind: 'ValidatingWebhookConfiguration',
        metadata: { name: 'w' },
        webhooks: [webhook],
      },
    });
    t.equal(made.status, 201, made.text);
    const { answer, cost } = await createMetered(`${configMaps}?dryRun=All`, configMap);
    t.ok(stopsAt(cost, PER_CALL_COST_MAX), `cost ${cost}`);
    await api.request('DELETE', `${path}/w`);
    return answer;
  };
  const refused = await configure('Fail');
  t.equal(refused.status, 403);
  t.match(refused.body.message, /actual cost limit exceeded/u);
  t.equal((await configure('Ignore')).status, 201, 'the unreachable webhook is not called');
});
