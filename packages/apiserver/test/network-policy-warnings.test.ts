import { networkPolicies, nodes } from '@naru/api';
import t from '@naru/testkit/tap';
import { admit, cluster, plugins } from './admission-fixture.ts';

async function warningsOf(...statuses: readonly object[]): Promise<string[]> {
  const store = cluster();
  for (const [i, status] of statuses.entries()) store.set(nodes, { metadata: { name: `node-${i + 1}` }, status });
  const warnings: string[] = [];
  const object = { metadata: { name: 'deny', namespace: 'ns' }, spec: { podSelector: {} } };
  await admit(plugins(), store, { resource: networkPolicies, object, warn: (each) => warnings.push(each) });
  return warnings;
}

const runs = (runtime: string) => ({ nodeInfo: { containerRuntimeVersion: `${runtime}://1` } });
const unavailable = (status: string) => ({
  conditions: [{ type: 'NetworkPolicyUnavailable', status, message: 'nftables is unavailable' }],
});

await t.test('a NetworkPolicy gets one warning for each reason why nodes do not enforce it', async (t) => {
  t.same(await warningsOf(runs('containerd'), runs('hollow'), unavailable('False')), []);
  t.match(await warningsOf(runs('containerd'), runs('process'), unavailable('True'), runs('process')), [
    /^NetworkPolicies are not enforced on node-2 and 1 other node: pods of the process runtime/u,
    'NetworkPolicies are not enforced on node-3: nftables is unavailable',
  ]);
});
