// Lists that are matched against each other. test/robustness/controller-growth.test.ts grows every single field.
import t from '@naru/testkit/tap';
import { pods } from '@naru/api';
import { listOf, mapOf, superlinearSteps } from '@naru/testkit';
import { planRules } from '../../src/clusterrole-aggregation/plan.ts';
import { placementOn } from '../../src/daemonset/plan/placement.ts';
import { endpointPorts } from '../../src/endpointslice/plan.ts';
import { planMirroring } from '../../src/endpointslicemirroring/plan.ts';
import { ObjectGraph } from '../../src/garbage-collector/plan/graph.ts';
import { tolerationSeconds } from '../../src/node-lifecycle/plan/taints.ts';
import { entriesWithoutClaim } from '../../src/resourceclaim/plan.ts';
import { countedKinds } from '../../src/resourcequota/plan.ts';

const object = { apiVersion: 'v1', kind: 'Any', metadata: { name: 'a', uid: 'a' } };
const taintsOf = (size: number) => listOf(size, (i) => ({ key: `k${i}`, effect: 'NoExecute' }));

const cases: Readonly<Record<string, (size: number) => unknown>> = {
  'taint eviction': (size) => tolerationSeconds(taintsOf(size), taintsOf(size)),
  'DaemonSet placement'(size) {
    const template = { spec: { containers: [], tolerations: taintsOf(size) } };
    return placementOn(
      { ...object, spec: { selector: {}, template } },
      { ...object, spec: { taints: taintsOf(size) } },
    );
  },
  'named target ports': (size) =>
    endpointPorts(
      { ...object, spec: { ports: listOf(size, (i) => ({ port: i + 1, targetPort: `p${i}` })) } },
      {
        ...object,
        spec: { containers: [{ name: 'c', ports: listOf(size, (i) => ({ name: `p${i}`, containerPort: i + 1 })) }] },
      },
    ),
  'mirrored addresses and ports'(size) {
    const addresses = listOf(size / 10, (i) => ({ ip: `10.0.${i >> 8}.${i & 255}` }));
    return planMirroring(
      { ...object, subsets: [{ addresses, ports: listOf(size / 10, (i) => ({ port: i + 1 })) }] },
      [],
      1000,
    );
  },
  'owner references with one UID'(size) {
    const ownerReferences = listOf(size / 5, (i) => ({ apiVersion: 'v1', kind: 'Pod', name: `p${i}`, uid: 'owner' }));
    return new ObjectGraph().observe({ resource: pods, metadata: { ...object.metadata, ownerReferences } });
  },
  'object count quotas': (size) =>
    countedKinds({ ...object, spec: { hard: mapOf(size, (i) => `count/r${i}.example.com`, '1') } }),
  'aggregation selectors and rules': (size) =>
    planRules({ ...object, aggregationRule: { clusterRoleSelectors: listOf(size / 10, () => ({})) } }, [
      { ...object, metadata: { name: 'b', uid: 'b' }, rules: listOf(size / 10, (i) => ({ verbs: [`v${i}`] })) },
    ]),
  'resource claims and their statuses'(size) {
    const resourceClaims = listOf(size, (i) => ({ name: `c${i}`, resourceClaimTemplateName: 't' }));
    const status = { resourceClaimStatuses: resourceClaims.map(({ name }) => ({ name })) };
    return entriesWithoutClaim({ ...object, spec: { containers: [], resourceClaims }, status }, () => undefined);
  },
};

await t.test('planning takes linear time', async (t) => {
  for (const [title, plan] of Object.entries(cases))
    t.strictSame(
      await superlinearSteps(5000, async (size, measure) => await measure('plan', () => plan(size))),
      [],
      title,
    );
});
