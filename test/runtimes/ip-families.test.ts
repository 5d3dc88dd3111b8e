// Container nodes with IPv6.
import t from '@naru/testkit/tap';
import { eventually, runProgram, type ProcessCluster } from '@naru/testkit';
import { BUSYBOX_IMAGE } from '../containers/busybox-image.ts';
import { field, networkOf, requireContainerd, startContainerCluster } from '../containers/container-cluster.ts';
import { testIpFamilies, type FamilyCluster } from '../containers/ip-families.ts';

await requireContainerd(t);

const accessTo = (cluster: ProcessCluster): Pick<FamilyCluster, 'nodes' | 'kubectl'> => ({
  nodes: ['node-1', 'node-2'],
  kubectl: async (...args) => await cluster.kubectl(...args),
});

await t.test('an IPv4 cluster becomes dual-stack, and keeps its addresses', async (t) => {
  const cluster = await startContainerCluster(t);
  await cluster.kubectl('create', 'service', 'clusterip', 'old', '--tcp=80');
  await cluster.kubectl(
    'run',
    'old',
    `--image=${BUSYBOX_IMAGE}`,
    '--overrides={"spec":{"terminationGracePeriodSeconds":0}}',
    '--',
    'sleep',
    '3600',
  );
  await cluster.kubectl('wait', '--for=condition=Ready', 'pod/old', '--timeout=100s');
  const addresses = async (): Promise<readonly string[]> => [
    await field(cluster, 'services', '.items[*].spec.clusterIPs'),
    await field(cluster, 'nodes', ".items[*]['metadata.uid','spec.podCIDR']"),
  ];
  const before = await addresses();
  await cluster.naru('down');
  await t.rejects(cluster.up(['--ip-family=ipv6']), { message: /--ip-family cannot be changed/u });
  await cluster.up(['--ip-family=dual']);
  t.same(await addresses(), before);
  t.match(await field(cluster, 'servicecidr kubernetes', '.spec.cidrs[*]'), /^10\.\S+ fd00:\S+$/u);
  const isDualStack = async (): Promise<boolean> =>
    /^10\.\S+ fd00:/u.test(await field(cluster, 'pod old', '.status.podIPs[*].ip'));
  await t.resolves(eventually(isDualStack, { deadlineMs: 90_000 }), 'an existing pod gets an IPv6 address');
  await testIpFamilies(t, { ...accessTo(cluster), families: ['IPv4', 'IPv6'] });

  await cluster.naru('down');
  const { stdout: routes } = await runProgram('ip', ['-6', 'route', 'show', 'table', 'all']);
  const [, block] = networkOf(cluster).serviceCidr.split('.');
  t.notMatch(routes, `fd00:10:${block}:`, 'naru down removes the routes');
});

await t.test('pods, Services and policies work in an IPv6-only cluster', async (t) => {
  const cluster = await startContainerCluster(t, { flags: ['--ip-family=ipv6'] });
  await testIpFamilies(t, { ...accessTo(cluster), families: ['IPv6'] });
});
