import { namespaces, pods, type Resource } from '@naru/api';
import t from '@naru/testkit/tap';
import { deletableResources, planConditions, withoutAliases, type DeletionProgress } from '../src/namespace/plan.ts';

const [now, later] = ['2026-01-01T00:00:00Z', '2026-01-01T00:01:00Z'];
const finished: DeletionProgress = { discoveryFailures: [], deletionFailures: [], remaining: [] };

const remaining = (group: string, resource: string, count: number, finalizers: Record<string, number> = {}) => ({
  resource: { group, resource },
  count,
  finalizers: new Map(Object.entries(finalizers)),
});

function trueConditions(progress: Partial<DeletionProgress>): string[] {
  return planConditions(undefined, { ...finished, ...progress }, now)
    .filter(({ status }) => status === 'True')
    .map(({ type, reason, message }) => `${type} ${reason}: ${message}`);
}

await t.test('all five deletion conditions of an emptied namespace are False', async (t) => {
  t.same(
    planConditions(undefined, finished, now).map(({ type, status, reason }) => `${type} ${status} ${reason}`),
    [
      'NamespaceDeletionDiscoveryFailure False ResourcesDiscovered',
      'NamespaceDeletionGroupVersionParsingFailure False ParsedGroupVersions',
      'NamespaceDeletionContentFailure False ContentDeleted',
      'NamespaceContentRemaining False ContentRemoved',
      'NamespaceFinalizersRemaining False ContentHasNoFinalizers',
    ],
  );
});

await t.test('discovery failures and deletion failures each set their own condition', async (t) => {
  t.same(trueConditions({ discoveryFailures: ['a/v1: down', 'b/v1: down'] }), [
    'NamespaceDeletionDiscoveryFailure DiscoveryFailed: Discovery failed for some groups, 2 failing: a/v1: down, b/v1: down',
  ]);
  t.same(trueConditions({ deletionFailures: ['denied'] }), [
    'NamespaceDeletionContentFailure ContentDeletionFailed: Failed to delete all resource types, 1 remaining: denied',
  ]);
});

await t.test('remaining objects are counted by resource, and their finalizers across resources', async (t) => {
  t.same(trueConditions({ remaining: [remaining('', 'pods', 1)] }), [
    'NamespaceContentRemaining SomeResourcesRemain: Some resources are remaining: pods. has 1 resource instances',
  ]);
  const both = [remaining('', 'pods', 3, { 'x/b': 2, 'x/a': 1 }), remaining('batch', 'jobs', 4, { 'x/b': 4 })];
  t.same(trueConditions({ remaining: both }), [
    'NamespaceContentRemaining SomeResourcesRemain: Some resources are remaining: jobs.batch has 4 resource instances, pods. has 3 resource instances',
    'NamespaceFinalizersRemaining SomeFinalizersRemain: Some content in the namespace has finalizers remaining: x/a in 1 resource instances, x/b in 6 resource instances',
  ]);
});

await t.test('only a condition whose status changes gets a new transition time', async (t) => {
  const progress = { ...finished, remaining: [remaining('', 'pods', 1)] };
  const present = planConditions(undefined, progress, now);
  t.equal(planConditions(present, progress, later), present, 'unchanged conditions are the same array');
  t.same(
    planConditions(present, finished, later)
      .filter(({ lastTransitionTime }) => lastTransitionTime === later)
      .map(({ type }) => type),
    ['NamespaceContentRemaining'],
  );
});

await t.test('namespace deletion covers the namespaced resources that support list and delete', async (t) => {
  const partial: Resource[] = [
    { ...pods, verbs: ['list'] },
    { ...pods, verbs: ['delete'] },
  ];
  t.same(deletableResources([namespaces, ...partial, pods]), [pods]);
});

await t.test('Events are deleted through the core group only', async (t) => {
  const resources = [
    { ...pods, resource: 'events' },
    { ...pods, group: 'events.k8s.io', resource: 'events' },
    { ...pods, group: 'events.k8s.io', resource: 'others' },
  ];
  t.same(
    withoutAliases(resources).map(({ group, resource }) => `${group}/${resource}`),
    ['/events', 'events.k8s.io/others'],
  );
});
