/** A user cannot gain permissions by writing roles and bindings. */
import { clusterRoleBindings, clusterRoles, roleBindings, roles, type PolicyRule, type Resource } from '@naru/api';
import t from '@naru/testkit/tap';
import { rbacEscalation } from '../src/admission/rbac-escalation.ts';
import { createAuthorizer } from '../src/authorization/cluster-authorizer.ts';
import { compactRules, formatRule, uncoveredRules } from '../src/authorization/rbac-rules.ts';
import { admit, cluster, type AdmissionRequest } from './admission-fixture.ts';
import { ApiFixture, startVirtualStore } from './api-fixture.ts';
import { asStored } from './object-fixture.ts';

const group = 'rbac.authorization.k8s.io';
const read = (resource: string, more: object = {}) => ({
  verbs: ['get'],
  apiGroups: [''],
  resources: [resource],
  ...more,
});
const may = (verb: string, resource: string, name: string): PolicyRule => ({
  verbs: [verb],
  apiGroups: [group],
  resources: [resource],
  resourceNames: [name],
});
const allResources = { verbs: ['*'], apiGroups: ['*'], resources: ['*'] };
const NOT_HELD = /is attempting to grant RBAC permissions not currently held/u;
const ADMITTED = /^admitted$/u;

/** The outcome of a request by alice, who has these rules in a namespace or in the cluster. Each role `secrets` reads Secrets. */
async function outcomeOf(held: readonly PolicyRule[], request: AdmissionRequest, heldIn?: string): Promise<string> {
  const authorizer = createAuthorizer();
  const add = (resource: Resource, name: string, namespace: string | undefined, fields: object): void => {
    const metadata = namespace === undefined ? { name } : { name, namespace };
    authorizer.observe({
      type: 'ADDED',
      resource,
      object: asStored({ apiVersion: '', kind: '', metadata, ...fields }),
    });
  };
  add(clusterRoles, 'held', undefined, { rules: held });
  add(clusterRoles, 'secrets', undefined, { rules: [read('secrets')] });
  add(roles, 'secrets', 'ns', { rules: [read('secrets')] });
  add(heldIn === undefined ? clusterRoleBindings : roleBindings, 'held', heldIn, {
    roleRef: { kind: 'ClusterRole', name: 'held' },
    subjects: [{ kind: 'User', name: 'alice' }],
  });
  return await admit([rbacEscalation(authorizer)], cluster(), request).then(
    () => 'admitted',
    ({ message }: Error) => message,
  );
}

await t.test("writing a role requires its permissions in the role's scope, or the escalate verb", async (t) => {
  const role = { resource: roles, object: { metadata: { name: 'r', namespace: 'ns' }, rules: [read('secrets')] } };
  const clusterRole = { resource: clusterRoles, object: { metadata: { name: 'r' }, rules: [read('secrets')] } };
  const update = { ...role, operation: 'UPDATE', oldObject: { ...role.object, rules: [] } } as const;
  for (const [request, held, heldIn, outcome] of [
    [role, read('secrets'), 'ns', ADMITTED],
    [role, read('secrets'), 'other', NOT_HELD],
    [role, read('pods'), 'ns', NOT_HELD],
    [clusterRole, read('secrets'), 'ns', NOT_HELD],
    [update, read('pods'), 'ns', NOT_HELD],
    [update, may('escalate', 'roles', 'r'), 'ns', ADMITTED],
    [update, may('escalate', 'roles', 'other'), 'ns', NOT_HELD],
    [update, may('escalate', 'clusterroles', 'r'), 'ns', NOT_HELD],
    [update, may('bind', 'roles', 'r'), 'ns', NOT_HELD],
    [{ resource: roles, operation: 'DELETE', oldObject: role.object }, read('pods'), 'ns', ADMITTED],
  ] as const)
    t.match(await outcomeOf([held], request, heldIn), outcome, `${formatRule(held)} in ${heldIn}`);
});

await t.test("writing a binding requires the role's permissions, or the bind verb on that role", async (t) => {
  for (const [kind, held, heldIn, outcome] of [
    ['Role', read('secrets'), 'ns', ADMITTED],
    ['Role', read('secrets'), 'other', NOT_HELD],
    ['Role', may('bind', 'roles', 'secrets'), 'ns', ADMITTED],
    ['Role', may('bind', 'clusterroles', 'secrets'), 'ns', NOT_HELD],
    ['Role', may('escalate', 'roles', 'secrets'), 'ns', NOT_HELD],
    ['ClusterRole', may('bind', 'clusterroles', 'secrets'), 'ns', ADMITTED],
    ['ClusterRole', may('bind', 'clusterroles', 'secrets'), 'other', NOT_HELD],
    ['ClusterRole', may('bind', 'clusterroles', 'other'), 'ns', NOT_HELD],
    ['ClusterRole', may('bind', 'roles', 'secrets'), 'ns', NOT_HELD],
  ] as const) {
    const oldObject = { metadata: { name: 'b', namespace: 'ns' }, roleRef: { kind, name: 'secrets' } };
    const object = { ...oldObject, subjects: [{ kind: 'User', name: 'alice' }] };
    for (const request of [{ object }, { operation: 'UPDATE', object, oldObject }] as const)
      t.match(
        await outcomeOf([held], { resource: roleBindings, ...request }, heldIn),
        outcome,
        `a ${kind}, with ${formatRule(held)} in ${heldIn}`,
      );
  }
});

await t.test('adding, keeping or removing an aggregationRule requires every permission', async (t) => {
  const plain = { metadata: { name: 'r' }, rules: [read('pods')] };
  const aggregated = { ...plain, aggregationRule: { clusterRoleSelectors: [{ matchLabels: { a: 'b' } }] } };
  for (const change of [
    { object: aggregated },
    { operation: 'UPDATE', oldObject: plain, object: aggregated },
    { operation: 'UPDATE', oldObject: aggregated, object: { ...aggregated, rules: [] } },
    { operation: 'UPDATE', oldObject: aggregated, object: plain },
  ] as const) {
    const request = { resource: clusterRoles, ...change };
    t.match(
      await outcomeOf([read('pods')], request),
      /must have cluster-admin privileges to use the aggregationRule$/u,
    );
    t.equal(await outcomeOf([allResources, { verbs: ['*'], nonResourceURLs: ['*'] }], request), 'admitted');
  }
});

await t.test("without a ClusterRole's permissions, a user can change its finalizers but not its labels", async (t) => {
  await using store = await startVirtualStore();
  await using api = await ApiFixture.start(store);
  const path = `/apis/${group}/v1`;
  const metadata = { name: 'patcher' };
  const rules = [{ verbs: ['patch'], apiGroups: [group], resources: ['clusterroles', 'clusterrolebindings'] }];
  await api.request('POST', `${path}/clusterroles`, { body: { metadata, rules } });
  await api.request('POST', `${path}/clusterrolebindings`, {
    body: { metadata, roleRef: { kind: 'ClusterRole', ...metadata }, subjects: [{ kind: 'User', name: 'joe' }] },
  });
  await api.server.caughtUp();
  const ownerReferences = [{ apiVersion: 'v1', kind: 'Namespace', name: 'default', uid: '1' }];
  for (const resource of ['clusterroles', 'clusterrolebindings']) {
    const patch = async (metadata: object) =>
      await api.request('PATCH', `${path}/${resource}/cluster-admin`, {
        token: 'joe',
        type: 'application/merge-patch+json',
        body: { metadata },
      });
    t.equal((await patch({ finalizers: ['example.com/a'], ownerReferences })).status, 200, resource);
    const { body } = await patch({ labels: { [`${group}/aggregate-to-view`]: 'true' } });
    t.match(body, { code: 403, message: NOT_HELD }, resource);
  }
});

await t.test('a rule is covered only if each of its verbs, groups, resources, names and URLs is', async (t) => {
  const url = (path: string): PolicyRule => ({ verbs: ['get'], nonResourceURLs: [path] });
  const named = (...resourceNames: string[]): PolicyRule => read('pods', { resourceNames });
  for (const [held, wanted, missing] of [
    [[named('a', 'b')], named('a'), []],
    [[named('a')], named('a', 'b'), [named('b')]],
    [[named('a')], read('pods'), [read('pods')]],
    [[named('a')], named(), [read('pods')]],
    [[named('*')], named('a'), [named('a')]],
    [[read('pods')], read('pods/log'), [read('pods/log')]],
    [[read('pods')], read('*'), [read('*')]],
    [[read('*/log')], read('pods/log'), []],
    [[read('*/log')], read('pods/exec'), [read('pods/exec')]],
    [[read('*s')], read('pods'), [read('pods')]],
    [[read('pods')], read('pods', { apiGroups: ['', 'apps'] }), [read('pods', { apiGroups: ['apps'] })]],
    [[read('pods')], read('pods', { verbs: ['*'] }), [read('pods', { verbs: ['*'] })]],
    [
      [read('pods', { apiGroups: ['*'] })],
      read('secrets', { apiGroups: ['', 'apps'] }),
      [read('secrets'), read('secrets', { apiGroups: ['apps'] })],
    ],
    [[allResources], url('/metrics'), [url('/metrics')]],
    [[{ verbs: ['get'], nonResourceURLs: ['/a', '/b'] }], url('/b'), []],
    [[url('/logs')], url('/logs/a'), [url('/logs/a')]],
    [[url('/logs/*')], url('/a/logs/b'), [url('/a/logs/b')]],
    [[url('/logs/*')], url('*'), [url('*')]],
    [[url('/a*b')], url('/a*bc'), [url('/a*bc')]],
    [[url('*')], url('/logs'), []],
  ] as const)
    t.same(uncoveredRules(held, [wanted]), missing, `${held.map(formatRule).join()}: ${formatRule(wanted)}`);
});

await t.test('missing resource rules that differ only in their verbs are reported as one', async (t) => {
  const missing = uncoveredRules(
    [],
    [read('pods', { verbs: ['get', 'list'] }), { verbs: ['get', 'post'], nonResourceURLs: ['/a'] }],
  );
  t.same(compactRules(missing).map(formatRule), [
    '{APIGroups:[""], Resources:["pods"], Verbs:["get" "list"]}',
    '{NonResourceURLs:["/a"], Verbs:["get"]}',
    '{NonResourceURLs:["/a"], Verbs:["post"]}',
  ]);
});
