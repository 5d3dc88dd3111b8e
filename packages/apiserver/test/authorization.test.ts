import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import {
  clusterRoleBindings,
  clusterRoles,
  findResourceByKind,
  parseApiVersion,
  persistentVolumes,
  pods,
  resourceSlices,
  roleBindings,
  roles,
  type KubeObject,
  type Pod,
  type PolicyRule,
  type Resource,
} from '@naru/api';
import { celEnvironment, compileCel } from '@naru/cel';
import { silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import type { UserInfo } from '../src/authentication/authenticator.ts';
import { parseAuthorizationConfig } from '../src/authorization/authorization-config.ts';
import type { AuthorizationAttributes, Authorizer } from '../src/authorization/authorizer.ts';
import { bootstrapPolicy } from '../src/authorization/bootstrap-policy.ts';
import { createAuthorizer, type ObservingAuthorizer } from '../src/authorization/cluster-authorizer.ts';
import { expressionAuthorizer, withWebhookDecisions } from '../src/authorization/expression-authorizer.ts';
import { newForbiddenRequest } from '../src/authorization/forbidden.ts';
import { NodeAuthorizer } from '../src/authorization/node-authorizer.ts';
import { RbacAuthorizer } from '../src/authorization/rbac-authorizer.ts';
import { reconcilePolicy } from '../src/authorization/reconcile-policy.ts';
import { formatRule, uncoveredRules } from '../src/authorization/rbac-rules.ts';
import { parseSelectors, reviewedSelectors, selectorsToReview } from '../src/authorization/selectors.ts';
import { WebhookAuthorizer, type WebhookAuthorizerOptions } from '../src/authorization/webhook-authorizer.ts';
import { bootstrapObjects } from '../src/registry/bootstrap-objects.ts';
import { asStored } from './object-fixture.ts';

const group = 'rbac.authorization.k8s.io';
const plurals: Readonly<Record<string, string>> = {
  ClusterRole: 'clusterroles',
  ClusterRoleBinding: 'clusterrolebindings',
  Role: 'roles',
  RoleBinding: 'rolebindings',
};

function tell(authorizer: ObservingAuthorizer, object: KubeObject, type: 'ADDED' | 'DELETED' = 'ADDED'): void {
  const resource = plurals[object.kind];
  authorizer.observe({
    type,
    resource: resource === undefined ? { group: '', resource: `${object.kind.toLowerCase()}s` } : { group, resource },
    object: asStored(object),
  });
}

function bootstrapped(): ObservingAuthorizer {
  const authorizer = createAuthorizer();
  for (const object of bootstrapPolicy()) tell(authorizer, object);
  return authorizer;
}

const user = (name: string, ...groups: string[]): UserInfo => ({ name, groups: [...groups, 'system:authenticated'] });

/** `get pods default/x`, `create apps/deployments default`, `get /healthz` as attributes. */
function request(requester: UserInfo, text: string): AuthorizationAttributes {
  const [verb = '', target = '', where = ''] = text.split(' ');
  const isPath = target.startsWith('/');
  const [left, resource = ''] = isPath ? ['', ''] : target.includes(':') ? target.split(':') : ['', target];
  const [name = '', subresource = ''] = resource.split('/');
  const [namespace = '', objectName = ''] = where.includes('/') ? where.split('/') : [where, ''];
  return {
    user: requester,
    verb,
    isResourceRequest: !isPath,
    path: isPath ? target : '',
    group: left ?? '',
    version: 'v1',
    resource: name,
    subresource,
    namespace,
    name: objectName,
  };
}

await t.test('bootstrap roles give each component only the permissions that it needs', async (t) => {
  const authorizer = bootstrapped();
  const scheduler = user('system:kube-scheduler');
  const manager = user('system:kube-controller-manager');
  const proxy = user('system:kube-proxy');
  const admin = user('admin', 'system:masters');
  const nobody = user('bob');
  const anonymous: UserInfo = { name: 'system:anonymous', groups: ['system:unauthenticated'] };
  const cases: readonly (readonly [UserInfo, string, boolean])[] = [
    [admin, 'delete anything.example.com:things a/b', true],
    [admin, 'get /metrics', true],
    [scheduler, 'list pods', true],
    [scheduler, 'create pods/binding default/x', true],
    [scheduler, 'patch pods/status default/x', true],
    [scheduler, 'update coordination.k8s.io:leases kube-system/kube-scheduler', true],
    [scheduler, 'update coordination.k8s.io:leases default/other', false],
    [scheduler, 'create events.k8s.io:events default', true],
    [scheduler, 'create pods default', false],
    [scheduler, 'get secrets default/x', false],
    [manager, 'create pods default', true],
    [manager, 'update apps:deployments/status default/x', true],
    [manager, 'create apps:replicasets default', true],
    [manager, 'create discovery.k8s.io:endpointslices default', true],
    [manager, 'update namespaces/finalize /x', true],
    [manager, 'delete example.com:widgets default/x', true],
    [manager, 'create serviceaccounts default', true],
    [manager, 'create configmaps default', true],
    [manager, 'update coordination.k8s.io:leases kube-system/kube-controller-manager', true],
    [manager, 'patch nodes /n1', true],
    [proxy, 'watch services', true],
    [proxy, 'list discovery.k8s.io:endpointslices', true],
    [proxy, 'get nodes /n1', true],
    [proxy, 'list secrets', false],
    [nobody, 'list pods default', false],
    [nobody, 'create authorization.k8s.io:selfsubjectaccessreviews', true],
    [nobody, 'get /apis/apps/v1', true],
    [nobody, 'get /metrics', false],
    [anonymous, 'get /version', true],
    [anonymous, 'get /healthz', true],
    [anonymous, 'get /api', false],
  ];
  for (const [requester, text, allowed] of cases)
    t.equal(authorizer.authorize(request(requester, text)).decision === 'allow', allowed, `${requester.name}: ${text}`);
});

await t.test('a RoleBinding grants access in its namespace until it is deleted', async (t) => {
  const authorizer = bootstrapped();
  const bob = user('bob', 'devs');
  const account = user('system:serviceaccount:ci:robot');
  const binding = {
    apiVersion: `${group}/v1`,
    kind: 'RoleBinding',
    metadata: { name: 'devs', namespace: 'team' },
    roleRef: { kind: 'ClusterRole', name: 'view' },
    subjects: [
      { kind: 'Group', name: 'devs' },
      { kind: 'ServiceAccount', name: 'robot', namespace: 'ci' },
    ],
  };
  tell(authorizer, binding);
  t.match(authorizer.authorize(request(bob, 'get pods team/x')), {
    decision: 'allow',
    reason: 'RBAC: allowed by RoleBinding "devs/team" of ClusterRole "view" to Group "devs"',
  });
  t.equal(
    authorizer.authorize(request(account, 'list pods team')).reason,
    'RBAC: allowed by RoleBinding "devs/team" of ClusterRole "view" to ServiceAccount "robot/ci"',
  );
  t.equal(
    authorizer.authorize(request(bob, 'get secrets team/x')).decision,
    'no-opinion',
    'view does not show secrets',
  );
  t.equal(authorizer.authorize(request(bob, 'get pods other/x')).decision, 'no-opinion');
  t.equal(authorizer.authorize(request(bob, 'list pods')).decision, 'no-opinion');
  tell(authorizer, { ...binding, roleRef: { kind: 'ClusterRole', name: 'gone' } } as KubeObject);
  t.equal(
    authorizer.authorize(request(bob, 'get pods team/x')).reason,
    'RBAC: clusterrole.rbac.authorization.k8s.io "gone" not found',
  );
  tell(authorizer, binding, 'DELETED');
  t.equal(authorizer.authorize(request(bob, 'get pods team/x')).reason, '');
});

await t.test('RBAC rules match names, subresources, groups and paths as upstream', async (t) => {
  const authorizer = createAuthorizer({ modes: ['RBAC'] });
  const bob = user('bob');
  const rules = [
    { verbs: ['get'], apiGroups: [''], resources: ['configmaps'], resourceNames: ['only'] },
    { verbs: ['update'], apiGroups: ['*'], resources: ['*/scale'] },
    { verbs: ['*'], apiGroups: ['apps'], resources: ['deployments'] },
    { verbs: ['get'], nonResourceURLs: ['/metrics', '/logs/*'] },
    { verbs: ['get'], apiGroups: [''], resources: ['secrets'], resourceNames: [] },
    { verbs: ['delete'], apiGroups: [''] },
    { verbs: ['delete'], apiGroups: [''], resources: ['*/'] },
  ];
  const name = 'mixed';
  tell(authorizer, { apiVersion: '', kind: 'ClusterRole', metadata: { name }, rules } as KubeObject);
  tell(authorizer, {
    apiVersion: '',
    kind: 'ClusterRoleBinding',
    metadata: { name },
    roleRef: { kind: 'ClusterRole', name },
    subjects: [{ kind: 'User', name: 'bob' }],
  } as KubeObject);
  for (const [text, allowed] of [
    ['get configmaps a/only', true],
    ['get configmaps a/other', false],
    ['list configmaps a', false],
    ['update apps:replicasets/scale a/x', true],
    ['update apps:replicasets a/x', false],
    ['create apps:deployments a', true],
    ['update apps:deployments/status a/x', false],
    ['create extensions:deployments a', false],
    ['get /logs/x/y', true],
    ['get /logs', false],
    ['get /x/logs/y', false],
    ['get /metrics/slis', false],
    ['post /metrics', false],
    ['get secrets a/x', true],
    ['delete secrets a/x', false],
  ] as const)
    t.equal(authorizer.authorize(request(bob, text)).decision === 'allow', allowed, text);
});

await t.test(
  "the node authorizer allows reads of a node's own objects and of those that its pods reference",
  async (t) => {
    const authorizer = bootstrapped();
    const n1 = user('system:node:n1', 'system:nodes');
    const pod = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'p', namespace: 'ns' },
      spec: {
        nodeName: 'n1',
        serviceAccountName: 'sa',
        containers: [{ name: 'c', env: [{ name: 'e', valueFrom: { secretKeyRef: { name: 'env', key: 'k' } } }] }],
        volumes: [
          { name: 'v', secret: { secretName: 'vol' } },
          { name: 'p', projected: { sources: [{ configMap: { name: 'kube-root-ca.crt' } }] } },
          { name: 'd', persistentVolumeClaim: { claimName: 'claim' } },
        ],
      },
    };
    tell(authorizer, pod);
    const cases: readonly (readonly [string, boolean])[] = [
      ['get secrets ns/env', true],
      ['watch secrets ns/vol', true],
      ['get configmaps ns/kube-root-ca.crt', true],
      ['get persistentvolumeclaims ns/claim', true],
      ['create serviceaccounts/token ns/sa', true],
      ['get secrets ns/other', false],
      ['list secrets ns', false],
      ['get secrets other/env', false],
      ['update secrets ns/env', false],
      ['create serviceaccounts/token ns/other', false],
      ['list pods', false],
      ['get pods ns/p', true],
      ['get pods ns/other', false],
      ['patch pods/status ns/p', true],
      ['create nodes /n1', true],
      ['patch nodes/status /n1', true],
      ['update coordination.k8s.io:leases kube-node-lease/n1', true],
      ['update coordination.k8s.io:leases kube-node-lease/n2', false],
      ['update coordination.k8s.io:leases kube-system/n1', false],
      ['create events ns', true],
      ['delete namespaces /ns', false],
    ];
    for (const [text, allowed] of cases)
      t.equal(authorizer.authorize(request(n1, text)).decision === 'allow', allowed, text);
    t.equal(
      authorizer.authorize(request(n1, 'get secrets ns/other')).reason,
      "no relationship found between node 'n1' and this object",
    );
    const n2 = user('system:node:n2', 'system:nodes');
    t.equal(authorizer.authorize(request(n2, 'get secrets ns/env')).decision, 'no-opinion');
    tell(authorizer, pod, 'DELETED');
    t.equal(authorizer.authorize(request(n1, 'get secrets ns/env')).decision, 'no-opinion', 'the pod was deleted');
  },
);

await t.test('a 403 names the user, verb, resource and namespace', async (t) => {
  const bob = user('bob');
  for (const [text, reason, message] of [
    [
      'list pods default',
      '',
      'pods is forbidden: User "bob" cannot list resource "pods" in API group "" in the namespace "default"',
    ],
    [
      'update apps:deployments/scale default/web',
      '',
      'deployments.apps "web" is forbidden: User "bob" cannot update resource "deployments/scale" in API group "apps" in the namespace "default"',
    ],
    [
      'get nodes',
      'why',
      'nodes is forbidden: User "bob" cannot get resource "nodes" in API group "" at the cluster scope: why',
    ],
    ['get /metrics', '', 'forbidden: User "bob" cannot get path "/metrics"'],
  ] as const) {
    const error = newForbiddenRequest(request(bob, text), reason);
    t.match(error.status, { code: 403, reason: 'Forbidden', message });
  }
});

await t.test('uncoveredRules lists the permissions that a user would gain', async (t) => {
  const owner = [
    { verbs: ['get', 'list'], apiGroups: [''], resources: ['pods'] },
    { verbs: ['*'], nonResourceURLs: ['/healthz*'] },
  ];
  t.same(uncoveredRules(owner, [{ verbs: ['get'], apiGroups: [''], resources: ['pods'], resourceNames: ['x'] }]), []);
  t.same(uncoveredRules(owner, [{ verbs: ['get'], nonResourceURLs: ['/healthz/ping'] }]), []);
  const many = Array.from({ length: 100 }, (_, i) => `n${i}`);
  t.equal(
    uncoveredRules(owner, [{ verbs: many, apiGroups: many, resources: many }]).length,
    10_000,
    'the report is bounded',
  );
  const missing = uncoveredRules(owner, [
    { verbs: ['get', 'delete'], apiGroups: [''], resources: ['pods', 'secrets'] },
  ]);
  t.same(missing.map(formatRule), [
    '{APIGroups:[""], Resources:["secrets"], Verbs:["get"]}',
    '{APIGroups:[""], Resources:["pods"], Verbs:["delete"]}',
    '{APIGroups:[""], Resources:["secrets"], Verbs:["delete"]}',
  ]);
  t.equal(uncoveredRules([{ verbs: ['*'], apiGroups: ['*'], resources: ['*'] }], missing).length, 0);
});

await t.test('reconciliation restores missing rules and subjects of default roles and bindings', async (t) => {
  const find = (kind: string, name: string): KubeObject => {
    const found = bootstrapObjects().find((each) => each.kind === kind && each.metadata.name === name);
    if (found === undefined) throw new Error(`no ${kind} ${name}`);
    return structuredClone(found);
  };
  const reconcile = (expected: KubeObject, change: object): ReturnType<typeof reconcilePolicy> =>
    reconcilePolicy(expected, { ...structuredClone(expected), ...change });
  const role = find('ClusterRole', 'system:kube-scheduler') as KubeObject & { rules: PolicyRule[] };
  t.same(reconcile(role, {}), { type: 'none' });

  const own = { verbs: ['get'], apiGroups: ['x'], resources: ['y'] };
  const emptied = reconcile(role, { rules: [own], metadata: { name: role.metadata.name, labels: { mine: 'a' } } });
  if (emptied.type !== 'update') throw new Error(emptied.type);
  const rules = emptied.object['rules'] as PolicyRule[];
  t.same(rules[0], own, 'an added rule is kept');
  t.same(uncoveredRules(rules, role.rules), []);
  t.match(emptied.object.metadata, {
    labels: { mine: 'a', 'kubernetes.io/bootstrapping': 'rbac-defaults' },
    annotations: { 'rbac.authorization.kubernetes.io/autoupdate': 'true' },
  });
  t.same(reconcilePolicy(role, emptied.object), { type: 'none' });
  const annotations = { 'rbac.authorization.kubernetes.io/autoupdate': 'false' };
  t.same(reconcile(role, { rules: [], metadata: { ...role.metadata, annotations } }), { type: 'none' });

  const binding = find('ClusterRoleBinding', 'system:kube-scheduler') as KubeObject & { subjects: object[] };
  const alice = { apiGroup: 'rbac.authorization.k8s.io', kind: 'User', name: 'alice' };
  t.match(reconcile(binding, { subjects: [alice] }), {
    type: 'update',
    object: { subjects: [alice, ...binding.subjects] },
  });
  t.same(reconcile(binding, { roleRef: { kind: 'ClusterRole', name: 'view' } }), { type: 'recreate' });
  const admin = find('ClusterRole', 'admin');
  t.same(reconcile(admin, { rules: [own] }), { type: 'none' }, 'the rules of an aggregated role are not reconciled');
  t.match(reconcile(admin, { aggregationRule: undefined }), { type: 'update' });
  t.match(reconcile(admin, { aggregationRule: { clusterRoleSelectors: [{}] } }), { type: 'update' });
});

await t.test('bootstrap objects are unique and of known kinds', async (t) => {
  const seen = new Set<string>();
  for (const { apiVersion, kind, metadata } of bootstrapObjects()) {
    const resource = findResourceByKind({ ...parseApiVersion(apiVersion), kind });
    t.ok(resource, `${apiVersion} ${kind}`);
    t.equal(metadata.namespace !== undefined, resource?.namespaced, `${kind} ${metadata.name ?? ''}`);
    seen.add(`${kind}/${metadata.namespace ?? ''}/${metadata.name ?? ''}`);
  }
  t.equal(seen.size, bootstrapObjects().length);
});

/** Alice's `get` of pods at the cluster scope, with these changes. */
const attributes = (changes: Partial<AuthorizationAttributes> = {}): AuthorizationAttributes => ({
  user: { name: 'alice', groups: [] },
  verb: 'get',
  isResourceRequest: true,
  path: '',
  group: '',
  version: 'v1',
  resource: 'pods',
  subresource: '',
  namespace: '',
  name: '',
  ...changes,
});

/** The statuses with which the webhook answers, by the review's user. It rejects the reviews of other users. */
const statuses = new Map<string, object>();
const reviewedSpecs: object[] = [];
await using server = createServer((request, response) => {
  void json(request).then((review) => {
    const { spec } = review as { readonly spec: { readonly user: string } };
    const status = statuses.get(spec.user);
    reviewedSpecs.push(spec);
    response.writeHead(status === undefined ? 400 : 200, { 'content-type': 'application/json' });
    return response.end(JSON.stringify({ ...(review as object), status }));
  });
}).listen(0, '127.0.0.1');
await once(server, 'listening');
const kubeconfig = {
  clusters: [{ name: 'c', cluster: { server: `http://127.0.0.1:${(server.address() as AddressInfo).port}` } }],
  users: [{ name: 'u', user: {} }],
  contexts: [{ name: 'x', context: { cluster: 'c', user: 'u' } }],
  'current-context': 'x',
};
const kubeConfigFile = join(t.testdir({ kubeconfig: JSON.stringify(kubeconfig) }), 'kubeconfig');

async function parseWebhook(fields: object, type = 'Webhook'): Promise<WebhookAuthorizerOptions> {
  const webhook = {
    timeout: '3s',
    subjectAccessReviewVersion: 'v1',
    matchConditionSubjectAccessReviewVersion: 'v1',
    failurePolicy: 'Deny',
    connectionInfo: { type: 'KubeConfigFile', kubeConfigFile },
    ...fields,
  };
  const [options] = await parseAuthorizationConfig(
    JSON.stringify({
      apiVersion: 'apiserver.config.k8s.io/v1',
      kind: 'AuthorizationConfiguration',
      authorizers: [{ type, name: 'w', webhook }],
    }),
  );
  return options as WebhookAuthorizerOptions;
}

await t.test('by default, allowed requests are cached for 5 minutes and others for 30 seconds', async (t) => {
  for (const [fields, authorizedTtlMs, unauthorizedTtlMs] of [
    [{ timeout: '30s' }, 300_000, 30_000],
    [{ authorizedTTL: '0s', unauthorizedTTL: '0s' }, 300_000, 30_000],
    [{ authorizedTTL: '1m', unauthorizedTTL: '2s' }, 60_000, 2000],
    [{ cacheAuthorizedRequests: false }, 0, 30_000],
    [{ cacheUnauthorizedRequests: false }, 300_000, 0],
  ] as const)
    t.match(await parseWebhook(fields), { authorizedTtlMs, unauthorizedTtlMs }, JSON.stringify(fields));
});

await t.test('an invalid timeout or match condition is reported with its field path', async (t) => {
  for (const [fields, message] of [
    [{ timeout: '0s' }, /authorizers\[0\]\.webhook\.timeout: Invalid value: must be > 0s and <= 30s$/u],
    [{ authorizedTTL: '-1s' }, /authorizers\[0\]\.webhook\.authorizedTTL: Invalid value: must be > 0s$/u],
    [{ timeout: '31s' }, /authorizers\[0\]\.webhook\.timeout: Invalid value: must be > 0s and <= 30s$/u],
    [
      { matchConditions: [{ expression: 'request.user ==' }] },
      /authorizers\[0\]\.webhook\.matchConditions\[0\]\.expression: Invalid value: "request\.user ==": /u,
    ],
  ] as const)
    await t.rejects(parseWebhook(fields), { message }, JSON.stringify(fields));
});

await t.test(
  'if a match condition or the call fails, the failure policy decides and the cause is logged',
  async (t) => {
    const failing = [{ expression: "request.extra['team'][0] == 'a'" }];
    for (const [matchConditions, error, warning] of [
      [failing, /no such key: team/u, 'failed to evaluate a match condition of the authorization webhook'],
      [[], /400/u, 'failed to call the authorization webhook'],
    ] as const)
      for (const [failurePolicy, decision] of [
        ['Deny', 'deny'],
        ['NoOpinion', 'no-opinion'],
      ] as const) {
        const logger = silentLogger();
        const warnings = t.capture(logger, 'warn');
        const options = await parseWebhook({ failurePolicy, matchConditions });
        await using authorizer = new WebhookAuthorizer(options, { clock: new VirtualClock(), logger });
        t.match(await authorizer.decide(attributes()), { decision, error }, failurePolicy);
        t.same(
          warnings().map(({ args }) => args.at(-1)),
          [warning],
        );
      }
  },
);

await t.test("CEL's authorizer checks resources and paths, for the user or a ServiceAccount", async (t) => {
  const environment = celEnvironment(['authorizer']);
  const checksOf = (expression: string): AuthorizationAttributes[] => {
    const checks: AuthorizationAttributes[] = [];
    const recorder: Authorizer = {
      authorize(check) {
        checks.push(check);
        return { decision: 'allow', reason: '' };
      },
    };
    const authorizer = expressionAuthorizer(recorder, attributes().user, {});
    compileCel(environment, `authorizer.${expression}.check('get').allowed()`).evaluate({ authorizer });
    return checks;
  };
  t.same(checksOf("group('apps').resource('deployments').subresource('scale').namespace('ns').name('d')"), [
    attributes({
      group: 'apps',
      version: '*',
      resource: 'deployments',
      subresource: 'scale',
      namespace: 'ns',
      name: 'd',
    }),
  ]);
  t.same(checksOf("path('/healthz')"), [
    attributes({ isResourceRequest: false, path: '/healthz', version: '', resource: '' }),
  ]);
  t.match(checksOf("serviceAccount('ns', 'robot').path('/healthz')"), [
    { user: { name: 'system:serviceaccount:ns:robot' } },
  ]);
});

await t.test("the details of a 403 have the request's resource, and its name and group if it has them", async (t) => {
  const detailsOf = (changes: Parameters<typeof attributes>[0]): unknown =>
    newForbiddenRequest(attributes(changes), '').status.details;
  t.same(detailsOf({}), { kind: 'pods' });
  t.same(detailsOf({ group: 'batch', resource: 'jobs', name: 'j' }), { name: 'j', group: 'batch', kind: 'jobs' });
  t.same(detailsOf({ isResourceRequest: false, path: '/metrics' }), {});
});

await t.test("a node has only specific verbs and subresources on its pods' Secrets and ServiceAccounts", async (t) => {
  const authorizer = new NodeAuthorizer();
  const pod: Pod = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'p', namespace: 'ns' },
    spec: { nodeName: 'n1', serviceAccountName: 'x', imagePullSecrets: [{ name: 'x' }], containers: [] },
  };
  authorizer.observe({ type: 'ADDED', resource: pods, object: asStored(pod) });
  const user = { name: 'system:node:n1', groups: ['system:nodes'] };
  for (const [resource, subresource, wanted] of [
    ['secrets', '', ['get', 'list', 'watch']],
    ['secrets', 'status', []],
    ['serviceaccounts', '', ['get']],
    ['serviceaccounts', 'token', ['create']],
    ['serviceaccounts', 'status', []],
  ] as const) {
    const allowed = ['get', 'list', 'watch', 'create', 'update', 'patch', 'delete'].filter(
      (verb) =>
        authorizer.authorize(attributes({ user, verb, resource, subresource, namespace: 'ns', name: 'x' })).decision ===
        'allow',
    );
    t.same(allowed, wanted, `${resource}/${subresource}`);
  }
});

await t.test('changing or deleting a role revokes its permissions, although its binding remains', async (t) => {
  for (const [roleResource, bindingResource, namespace] of [
    [roles, roleBindings, 'ns'],
    [clusterRoles, clusterRoleBindings, undefined],
  ] as const) {
    const authorizer = new RbacAuthorizer();
    const { kind } = roleResource;
    const common = {
      apiVersion: 'rbac.authorization.k8s.io/v1',
      metadata: namespace === undefined ? { name: 'r' } : { name: 'r', namespace },
    };
    const binding = {
      ...common,
      kind: bindingResource.kind,
      roleRef: { kind, name: 'r' },
      subjects: [{ kind: 'User', name: 'alice' }],
    };
    authorizer.observe({ type: 'ADDED', resource: bindingResource, object: asStored(binding) });
    const decisionAfter = (type: 'ADDED' | 'MODIFIED' | 'DELETED', verb: string): string => {
      const role = { ...common, kind, rules: [{ apiGroups: [''], resources: ['pods'], verbs: [verb] }] };
      authorizer.observe({ type, resource: roleResource, object: asStored(role) });
      return authorizer.authorize(attributes({ namespace: 'ns' })).decision;
    };
    t.equal(decisionAfter('ADDED', 'get'), 'allow', `a new ${kind}`);
    t.equal(decisionAfter('MODIFIED', 'list'), 'no-opinion', `a ${kind} without the verb`);
    t.equal(decisionAfter('MODIFIED', 'get'), 'allow', `a ${kind} with the verb again`);
    t.equal(decisionAfter('DELETED', 'get'), 'no-opinion', `a deleted ${kind}`);
  }
});

await t.test('a default binding gets its missing subjects once, and keeps additional ones', async (t) => {
  const binding = (...names: string[]) => ({
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'ClusterRoleBinding',
    metadata: { name: 'b', labels: {}, annotations: {} },
    roleRef: { kind: 'ClusterRole', name: 'r' },
    subjects: names.map((name) => ({ kind: 'Group', name })),
  });
  const expected = binding('a', 'b');
  t.same(reconcilePolicy(expected, binding('b', 'extra')), { type: 'update', object: binding('b', 'extra', 'a') });
  t.same(reconcilePolicy(expected, binding('b', 'extra', 'a')), { type: 'none' });
});

await t.test("a request's selectors become the requirements of a SubjectAccessReview", async (t) => {
  const query = new URLSearchParams({ fieldSelector: 'x=1,y!=2', labelSelector: 'a=1,b notin (1,2),c,!d,e>1' });
  t.same(selectorsToReview(parseSelectors(query)), {
    fieldSelector: {
      requirements: [
        { key: 'x', operator: 'In', values: ['1'] },
        { key: 'y', operator: 'NotIn', values: ['2'] },
      ],
    },
    labelSelector: {
      requirements: [
        { key: 'a', operator: 'In', values: ['1'] },
        { key: 'b', operator: 'NotIn', values: ['1', '2'] },
        { key: 'c', operator: 'Exists' },
        { key: 'd', operator: 'DoesNotExist' },
      ],
    },
  });
  t.same(parseSelectors(new URLSearchParams({ labelSelector: 'a in (' })), {}, 'an invalid selector is dropped');
});

await t.test('unsupported and invalid requirements of a SubjectAccessReview are dropped', async (t) => {
  const supported = { key: 'a', operator: 'In', values: ['1'] };
  const dropped = [
    { key: 'b', operator: 'Future', values: ['1'] },
    { key: 'c', operator: 'In', values: [] },
  ];
  const reviewed = reviewedSelectors({
    fieldSelector: { requirements: [supported, ...dropped, { key: 'd', operator: 'In', values: ['1', '2'] }] },
    labelSelector: { requirements: [supported, ...dropped] },
  });
  t.same(reviewed.fieldSelector, [{ field: 'a', operator: '=', value: '1' }]);
  const negated = { fieldSelector: [{ field: 'a', operator: '!=', value: '1' }] };
  t.same(reviewedSelectors({ fieldSelector: { requirements: [{ ...supported, operator: 'NotIn' }] } }), negated);
  t.match(reviewedSelectors({ fieldSelector: { rawSelector: 'a!=1' }, labelSelector: { rawSelector: 'b' } }), {
    ...negated,
    labelSelector: [{ key: 'b', operator: 'exists' }],
  });
  t.match(reviewed.labelSelector, [{ key: 'a', operator: 'in', values: ['1'] }]);
});

await t.test('a node loses access to an object once nothing relates it to the node', async (t) => {
  const authorizer = new NodeAuthorizer();
  const change = (type: 'MODIFIED' | 'DELETED', resource: Resource, name: string, spec: object): void => {
    const metadata = resource.namespaced ? { name, namespace: 'ns' } : { name };
    authorizer.observe({ type, resource, object: asStored({ apiVersion: '', kind: '', metadata, spec }) });
  };
  const targets = ['pods ns/a', 'secrets ns/s', 'persistentvolumes /v', 'resource.k8s.io:resourceslices /s'];
  const readable = (): string[] =>
    targets
      .filter(
        (each) =>
          authorizer.authorize(request(user('system:node:n1', 'system:nodes'), `get ${each}`)).decision === 'allow',
      )
      .map((each) => each.replace(/^.*:| .*$/gu, ''));
  const volumes = [{ persistentVolumeClaim: { claimName: 'c' } }];
  const pod = { nodeName: 'n1', containers: [], imagePullSecrets: [{ name: 's' }], volumes };
  const bound = { claimRef: { namespace: 'ns', name: 'c' } };
  const slice = { nodeName: 'n1' };
  for (const [type, resource, name, spec, wanted] of [
    ['MODIFIED', pods, 'a', pod, ['pods', 'secrets']],
    ['MODIFIED', pods, 'b', pod, ['pods', 'secrets']],
    ['DELETED', pods, 'a', pod, ['secrets']],
    ['MODIFIED', persistentVolumes, 'v', bound, ['secrets', 'persistentvolumes']],
    ['MODIFIED', persistentVolumes, 'v', {}, ['secrets']],
    ['MODIFIED', persistentVolumes, 'v', bound, ['secrets', 'persistentvolumes']],
    ['DELETED', persistentVolumes, 'v', bound, ['secrets']],
    ['MODIFIED', pods, 'b', { ...pod, nodeName: 'n2' }, []],
    ['MODIFIED', resourceSlices, 's', slice, ['resourceslices']],
    ['DELETED', resourceSlices, 's', slice, []],
  ] as const) {
    change(type, resource, name, spec);
    t.same(readable(), wanted, `${type} ${resource.resource} ${name}`);
  }
});

await t.test("deleting a binding keeps the subject's other bindings", async (t) => {
  const authorizer = bootstrapped();
  const binding = (name: string) => ({
    apiVersion: '',
    kind: 'ClusterRoleBinding',
    metadata: { name },
    roleRef: { kind: 'ClusterRole', name },
    subjects: [{ kind: 'User', name: 'bob' }],
  });
  tell(authorizer, binding('view'));
  tell(authorizer, binding('edit'));
  tell(authorizer, binding('edit'), 'DELETED');
  t.equal(authorizer.authorize(request(user('bob'), 'create pods ns')).decision, 'no-opinion');
  t.equal(
    authorizer.authorize(request(user('bob'), 'list pods')).reason,
    'RBAC: allowed by ClusterRoleBinding "view" of ClusterRole "view" to User "bob"',
  );
});

await t.test("a namespace with a slash does not select another subject's RoleBinding", async (t) => {
  const authorizer = bootstrapped();
  const binding = {
    apiVersion: '',
    kind: 'RoleBinding',
    metadata: { name: 'b', namespace: 'ns' },
    roleRef: { kind: 'ClusterRole', name: 'view' },
    subjects: [{ kind: 'User', name: 'a/User alice' }],
  };
  tell(authorizer, binding);
  t.equal(authorizer.authorize(attributes({ namespace: 'ns/User a' })).decision, 'no-opinion');
});

await t.test('a webhook allows a request only with allowed and without denied, and each has its own TTL', async (t) => {
  const clock = new VirtualClock();
  await using authorizer = new WebhookAuthorizer(await parseWebhook({}), { clock, logger: silentLogger() });
  const decisions = async (): Promise<string[]> =>
    await Promise.all(
      ['allowed', 'silent', 'both'].map(
        async (name) => (await authorizer.decide(attributes({ user: user(name) }))).decision,
      ),
    );
  statuses.set('allowed', { allowed: true }).set('silent', {}).set('both', { allowed: true, denied: true });
  const first = await authorizer.decide(attributes({ user: user('both') }));
  t.match(first, { decision: 'deny', error: /returned both allow and deny/u });
  t.same(await decisions(), ['allow', 'no-opinion', 'deny']);
  statuses.set('allowed', { denied: true }).set('silent', { allowed: true });
  await clock.advance(30_000);
  t.same(await decisions(), ['allow', 'allow', 'deny']);
  await clock.advance(270_000);
  t.same(await decisions(), ['deny', 'allow', 'deny']);
});

await t.test("a webhook gets the user's attributes and the path, if its match conditions hold", async (t) => {
  const options = await parseWebhook({
    subjectAccessReviewVersion: 'v1beta1',
    matchConditions: [
      { expression: "has(request.nonResourceAttributes) || request.resourceAttributes.resource == 'jobs'" },
    ],
  });
  await using authorizer = new WebhookAuthorizer(options, { clock: new VirtualClock(), logger: silentLogger() });
  statuses.set('bob', { allowed: true });
  reviewedSpecs.length = 0;
  const bob = { name: 'bob', groups: ['g'], extra: { scopes: ['read'] } };
  t.same(await authorizer.decide(request(bob, 'list pods')), { decision: 'no-opinion', reason: '' });
  t.equal((await authorizer.decide(request(bob, 'get /metrics'))).decision, 'allow');
  t.same(reviewedSpecs, [
    { nonResourceAttributes: { path: '/metrics', verb: 'get' }, user: 'bob', group: ['g'], extra: bob.extra },
  ]);
});

/** An authorizer that decides asynchronously, like a webhook. */
const remote = (decide: NonNullable<Authorizer['decide']>): Authorizer => ({
  authorize: () => ({ decision: 'no-opinion', reason: '' }),
  decide,
});

await t.test(
  "a webhook's error is kept unless a later authorizer decides, and masters need no authorizer",
  async (t) => {
    const failing = remote(() => ({ decision: 'no-opinion', reason: '', error: 'down' }));
    t.same(await createAuthorizer({ modes: [failing, 'AlwaysDeny'] }).decide?.(attributes()), {
      decision: 'no-opinion',
      reason: 'Everything is forbidden.',
      error: 'down',
    });
    const allowed = { decision: 'allow', reason: '' };
    t.same(await createAuthorizer({ modes: [failing, 'AlwaysAllow'] }).decide?.(attributes()), allowed);
    t.same(createAuthorizer({ modes: [] }).authorize(attributes({ user: user('a', 'system:masters') })), allowed);
  },
);

await t.test(
  "CEL's authorizer reports a webhook's decisions, and fails for a check that was not rehearsed",
  async (t) => {
    const webhook = remote(({ path }) => ({ decision: path === '/denied' ? 'deny' : 'allow', reason: '' }));
    const evaluate = (authorizer: Authorizer | undefined, expression: string): unknown =>
      compileCel(celEnvironment(['authorizer']), expression).evaluate({
        authorizer: authorizer && expressionAuthorizer(authorizer, user('alice'), {}),
      });
    const check = (path: string): string => `authorizer.path('${path}').check('get').allowed()`;
    for (const [expression, wanted] of [
      [`${check('/a')} ? ${check('/b')} : false`, true],
      [check('/denied'), false],
    ] as const) {
      const decided = await withWebhookDecisions(createAuthorizer({ modes: [webhook, 'AlwaysAllow'] }), (rehearsal) =>
        evaluate(rehearsal, expression),
      );
      t.equal(evaluate(decided, expression), wanted, expression);
      t.throws(() => evaluate(decided, check('/other')), /depends on too many other checks/u);
    }
  },
);

await t.test('an AuthorizationConfiguration needs authorizers whose fields fit their types', async (t) => {
  for (const [authorizers, message] of [
    [[], /authorizers: Required value/u],
    [[{ type: 'Webhook', name: 'a' }], /authorizers\[0\]\.webhook: Required value/u],
    [
      [
        { type: 'RBAC', name: 'a' },
        { type: 'RBAC', name: 'b' },
      ],
      /authorizers\[1\]\.type: Duplicate value: "RBAC"/u,
    ],
  ] as const) {
    const config = { apiVersion: 'apiserver.config.k8s.io/v1', kind: 'AuthorizationConfiguration', authorizers };
    await t.rejects(parseAuthorizationConfig(JSON.stringify(config)), { message });
  }
  await t.rejects(parseWebhook({}, 'AlwaysAllow'), { message: /may only be specified when type=Webhook/u });
});
