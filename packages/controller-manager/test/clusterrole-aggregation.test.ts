import t from '@naru/testkit/tap';
import type { ClusterRole, Stored } from '@naru/api';
import { planRules } from '../src/clusterrole-aggregation/plan.ts';

await t.test('an aggregated ClusterRole gets the distinct rules of the roles that it selects', async (t) => {
  const role = (name: string, labels: Record<string, string>, resource: string): Stored<ClusterRole> => ({
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'ClusterRole',
    metadata: { name, uid: name, labels },
    rules: [{ apiGroups: [''], resources: [resource], verbs: ['get'] }],
  });
  const aggregated: Stored<ClusterRole> = {
    ...role('all', { agg: 'yes' }, 'x'),
    rules: [],
    aggregationRule: { clusterRoleSelectors: [{ matchLabels: { agg: 'yes' } }] },
  };
  const all = [
    aggregated,
    role('b', { agg: 'yes' }, 'pods'),
    role('a', { agg: 'yes' }, 'nodes'),
    role('c', { agg: 'yes' }, 'pods'),
    role('d', {}, 'secrets'),
  ];
  const rules = planRules(aggregated, all) ?? [];
  t.same(
    rules.map(({ resources }) => resources),
    [['nodes'], ['pods']],
  );
  t.equal(planRules({ ...aggregated, rules }, all), undefined);
  t.equal(planRules(role('plain', {}, 'x'), all), undefined);
});
