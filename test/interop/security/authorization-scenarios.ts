/** An authorization webhook in front of RBAC. */
import assert from 'node:assert/strict';
import { outcomeOf, webhookKubeconfig, type Context, type Results, type Scenario } from './scenario.ts';

const RBAC = '/apis/rbac.authorization.k8s.io/v1';
const MAPS = '/api/v1/namespaces/default/configmaps';

/** Gives joe these rules, and waits until they apply. The first must allow `get` on its first resource. */
export async function grantJoe(
  { ask }: Context,
  rules: readonly { verbs: string[]; resources: string[] }[],
): Promise<void> {
  const metadata = { name: 'joe' };
  await ask('POST', `${RBAC}/clusterroles`, {
    body: { metadata, rules: rules.map((each) => ({ apiGroups: [''], ...each })) },
  });
  const roleRef = { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'joe' };
  await ask('POST', `${RBAC}/clusterrolebindings`, {
    body: { metadata, roleRef, subjects: [{ kind: 'User', name: 'joe' }] },
  });
  const path = `/api/v1/namespaces/default/${rules[0]?.resources[0]}/missing`;
  assert.equal((await ask('GET', path, { token: 'joe', until: ({ status }) => status === 404 })).status, 404);
}

async function webhookCases(context: Context): Promise<Results> {
  const { ask, mock } = context;
  /** The webhook's answers, by the name of the object. */
  const statuses: Record<string, unknown> = {
    allowed: { allowed: true },
    denied: { allowed: false, denied: true, reason: 'no' },
    undecided: { allowed: false },
    both: { allowed: true, denied: true },
    string: { allowed: 'false' },
  };
  mock.respond = (_request, body) => {
    const { apiVersion, kind, spec } = JSON.parse(body) as {
      apiVersion: string;
      kind: string;
      spec: { resourceAttributes?: { name?: string } };
    };
    return { apiVersion, kind, status: statuses[spec.resourceAttributes?.name ?? ''] ?? { allowed: false } };
  };
  await grantJoe(context, [{ verbs: ['get', 'create'], resources: ['configmaps'] }]);
  const results: Results = {};
  for (const name of Object.keys(statuses))
    for (const token of ['joe', 'eve'])
      results[`${name}, ${token === 'joe' ? 'with' : 'without'} a role`] = (
        await ask('GET', `${MAPS}/${name}`, { token })
      ).status;
  const policies = '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic';
  const check = (resource: string): string =>
    `authorizer.group('').resource('${resource}').name(object.metadata.name).check('get').allowed()`;
  const spec = {
    matchConstraints: {
      resourceRules: [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['configmaps'] }],
    },
    variables: [{ name: 'may', expression: `${check('configmaps')} && ${check('secrets')}` }],
    validations: [
      { expression: `!${check('configmaps').replace('allowed', 'errored')}`, message: 'errored' },
      { expression: check('configmaps'), message: 'configmaps' },
      { expression: 'variables.may', message: 'secrets' },
    ],
  };
  await ask('POST', `${policies}ies`, { body: { metadata: { name: 'p' }, spec } });
  await ask('POST', `${policies}ybindings`, {
    body: { metadata: { name: 'p' }, spec: { policyName: 'p', validationActions: ['Deny'] } },
  });
  for (const name of ['undecided', 'denied', 'allowed', 'both']) {
    const until = name === 'undecided' ? { until: ({ status }: { status: number }) => status !== 201 } : {};
    results[`a CEL check that is ${name}`] = outcomeOf(
      await ask('POST', `${MAPS}?dryRun=All`, { token: 'joe', body: { metadata: { name } }, ...until }),
    );
  }
  return results;
}

function authorization(name: string, expression: string, ...flags: string[]): Scenario {
  const webhook = {
    timeout: '30s',
    subjectAccessReviewVersion: 'v1',
    matchConditionSubjectAccessReviewVersion: 'v1',
    failurePolicy: 'NoOpinion',
    authorizedTTL: '0s',
    connectionInfo: { type: 'KubeConfigFile', kubeConfigFile: '{{dir}}/webhook.json' },
    matchConditions: [{ expression }],
  };
  const authorizers = [
    { type: 'Webhook', name: 'webhook', webhook },
    { type: 'RBAC', name: 'rbac' },
  ];
  return {
    name: `authorization: ${name}`,
    flags: ['--authorization-config={{dir}}/authorization.json', ...flags],
    files: {
      'authorization.json': {
        kind: 'AuthorizationConfiguration',
        apiVersion: 'apiserver.config.k8s.io/v1',
        authorizers,
      },
      'webhook.json': webhookKubeconfig(),
    },
  };
}

export const authorizationScenarios: readonly Scenario[] = [
  {
    ...authorization(
      'a webhook before RBAC',
      "has(request.resourceAttributes) && request.resourceAttributes.namespace != 'a' && !('a' in request.groups)",
    ),
    run: webhookCases,
  },
  authorization('a misspelled field in a condition', "request.resourceAttribute.namespace == 'a'"),
  authorization('a misspelled field in has()', 'has(request.resourceAttribute)'),
  authorization('a cache TTL in a flag', 'true', '--authorization-webhook-cache-authorized-ttl=1s'),
];
