// The NetworkPolicy rules against the real nft and conntrack, in a network namespace without interfaces.
import { execFileSync } from 'node:child_process';
import { oddObjects } from '@naru/testkit';
import fc from 'fast-check';
import t, { containing, type Test } from '@naru/testkit/tap';
import { deleteFlowsOf } from '../../packages/kube-proxy/src/network-policy/released-addresses.ts';
import { Nft } from '../../packages/kube-proxy/src/nftables/nft.ts';
import { planNetworkPolicies } from '../../packages/kube-proxy/src/plan/network-policy.ts';
import { replacePolicyTable, updatePolicyTable } from '../../packages/kube-proxy/src/plan/policy-table.ts';
import { inputOf, largeCluster, pod, policy, type Cluster } from '../../packages/kube-proxy/test/policy-fixtures.ts';
import { ensureKernelProxy } from '../../scripts/programs.ts';
import { enterPrivateNetwork } from './private-namespaces.ts';

if (!(await ensureKernelProxy())) {
  t.plan(0, 'network namespaces and kernel rules need root');
  process.exit(0);
}
enterPrivateNetwork();

const nft = new Nft();
const run = (program: string, ...args: readonly string[]): string =>
  execFileSync(program, args, { encoding: 'utf8', stdio: 'pipe', maxBuffer: 2 ** 26 });

/** The sets and chains in the kernel, in an order that does not depend on how they got there. */
const listing = (): readonly string[] => (run('nft', 'list', 'ruleset').match(/^\t\w[^]*?^\t\}/gmu) ?? []).toSorted();

/** Writes each cluster's table as an update of the previous one, and compares the result with a full rewrite. */
async function checkUpdates(t: Test, clusters: readonly Cluster[], family: 'IPv4' | 'IPv6'): Promise<void> {
  const tables = clusters.map((each) => planNetworkPolicies(inputOf(each), family));
  for (const [i, to] of tables.entries()) {
    const from = tables[i - 1];
    if (from !== undefined) await nft.run(updatePolicyTable(family, { from, to }));
    const updated = listing();
    await nft.run(replacePolicyTable(family, to));
    if (from !== undefined) t.same(updated, listing(), `${family} ${i}`);
  }
  await nft.removePolicies();
}

/** Adds a copy of each policy that selects every pod, because only policies that select a pod become rules. */
const withIsolation = (cluster: Cluster): Cluster => ({
  ...cluster,
  networkPolicies: cluster.networkPolicies.flatMap((each) => [
    each,
    {
      ...each,
      metadata: { ...each.metadata, name: `${each.metadata.name}-all` },
      spec: { ...each.spec, podSelector: {} },
    },
  ]),
});

await t.test('nft accepts the rules for unusual objects, and incremental updates equal a full rewrite', async (t) => {
  const odd = fc.sample(oddObjects().cluster, { seed: 1, numRuns: 40 }).map(withIsolation);
  for (const family of ['IPv4', 'IPv6'] as const) await checkUpdates(t, odd, family);
});

await t.test('nft accepts long and overlapping exceptions, and the longest name', async (t) => {
  const many = Array.from({ length: 250 }, (_, i) => `10.${i}.0.0/${16 + (i % 2)}`);
  const blocks = [
    { cidr: '0.0.0.0/0', except: [...many, '10.1.0.0/16', '10.2.3.0/24', '10.2.0.0/16'] },
    { cidr: '0.0.0.0/0', except: ['0.0.0.0/1', '128.0.0.0/1'] },
    { cidr: '::ffff:10.0.0.0/104', except: ['010.0.0.0/8'] },
  ];
  const ports = [{ protocol: 'SCTP' }, { protocol: 'SCTP', port: 'a"b' }, { port: 1, endPort: 65_535 }];
  const ingress = [{ from: blocks.map((ipBlock) => ({ ipBlock })), ports }];
  const extreme = { pods: [pod('a', '10.244.0.2')], networkPolicies: [policy({ ingress }, 'n'.repeat(253))] };
  await checkUpdates(t, [{ ...extreme, pods: [] }, extreme, { ...extreme, networkPolicies: [policy({})] }], 'IPv4');
});

await t.test('nft accepts 1,000 pods with 100 policies, and the removal of a pod', async (t) => {
  const cluster = largeCluster();
  const from = planNetworkPolicies(inputOf(cluster), 'IPv4');
  const to = planNetworkPolicies(inputOf({ ...cluster, pods: cluster.pods.slice(1) }), 'IPv4');
  const pods = (): string => run('nft', 'list', 'map', 'ip', 'naru-network-policies', 'ingress-pods');
  await nft.run(replacePolicyTable('IPv4', from));
  t.match(pods(), containing('10.244.0.2 : goto'));
  await nft.run(updatePolicyTable('IPv4', { from, to }));
  t.notMatch(pods(), '10.244.0.2 : goto');
});

await t.test('only the conntrack entries of a released address are deleted', async (t) => {
  const flows = [
    '-s 10.244.0.2 -d 192.0.2.1',
    '-s 192.0.2.1 -d 10.96.0.7 -r 10.244.0.2 -q 192.0.2.1 --reply-port-src 2 --reply-port-dst 1',
    '-s fd00:244::2 -d fd00:244::3',
    '-s 10.244.0.22 -d 192.0.2.1',
  ];
  for (const flow of flows) run('conntrack', ...`-I -p udp --sport 1 --dport 2 -t 600 ${flow}`.split(' '));
  await deleteFlowsOf(new Set(['10.244.0.2', 'fd00:244::2', '10.244.0.9']));
  const left = ['ipv4', 'ipv6'].map((family) => run('conntrack', '-L', '-f', family)).join('');
  t.match(left, containing('src=10.244.0.22 '));
  t.equal(left.trim().split('\n').length, 1);
});
