import t from '@naru/testkit/tap';
import { parseFlags, UsageError } from '@naru/component';
import { testEnvironment } from '@naru/testkit';
import { selectControllers } from '../src/controllers.ts';
import { controllerManagerFlags, toOptions } from '../src/flags.ts';

const kubeconfig = JSON.stringify({
  clusters: [{ name: 'a', cluster: { server: 'http://127.0.0.1:1' } }],
  contexts: [{ name: 'a', context: { cluster: 'a' } }],
  'current-context': 'a',
});

await t.test('--controllers accepts current and legacy names, and rejects unknown ones', (t) => {
  const all = selectControllers(['*']).length;
  t.ok(all >= 20);
  t.equal(selectControllers(['*', '-garbage-collector-controller']).length, all - 1);
  t.equal(selectControllers(['*', '-garbagecollector']).length, all - 1);
  t.equal(selectControllers(['deployment', 'replicaset-controller']).length, 2);
  t.equal(selectControllers(['*', 'bootstrapsigner', 'token-cleaner-controller']).length, all + 2, 'off by default');
  for (const name of ['route', 'node-route-controller'])
    t.equal(selectControllers(['*', `-${name}`]).length, all, `${name} is known`);
  t.throws(() => selectControllers(['*', '-nonsense']), UsageError);
  t.end();
});

await t.test('a usage error names the flag', async (t) => {
  for (const [args, message] of [
    [[], /required flag: --kubeconfig/u],
    [['--kubeconfig=/nowhere'], /--kubeconfig \/nowhere: ENOENT/u],
    [['--kubeconfig=/nowhere', '--controllers=nonsense'], /"--controllers" flag: "nonsense"/u],
    [['--kubeconfig=/nowhere', '--allocate-node-cidrs'], /--cluster-cidr is required/u],
  ] as const)
    await t.rejects(async () => await toOptions(parseFlags(controllerManagerFlags, args), testEnvironment()), {
      name: 'UsageError',
      message,
    });
});

await t.test('each IP family has its own node CIDR mask size', async (t) => {
  const base = [`--kubeconfig=${t.testdir({ kubeconfig })}/kubeconfig`, '--allocate-node-cidrs'];
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const sizes = async (cidrs: string, ...flags: readonly string[]): Promise<unknown> => {
    const args = [...base, `--cluster-cidr=${cidrs}`, ...flags.map((each) => `--node-cidr-mask-size${each}`)];
    const options = await toOptions(parseFlags(controllerManagerFlags, args), testEnvironment({ signal: stop.signal }));
    return [options.nodeCidrMaskSize, options.nodeCidrMaskSizeIpv6];
  };
  const [ipv4, ipv6, dual] = ['10.0.0.0/16', 'fd00::/56', 'fd00::/56,10.0.0.0/16'];
  t.same(await sizes(dual), [24, 64]);
  t.same(await sizes(dual, '-ipv4=25', '-ipv6=66'), [25, 66]);
  t.same(await sizes(ipv4, '=25'), [25, 64]);
  t.same(await sizes(ipv6, '=66'), [24, 66]);
  await t.rejects(sizes(dual, '=25'), /in a dual-stack cluster/u);
  await t.rejects(sizes(ipv4, '=25', '-ipv4=25'), /cannot be used with --node-cidr-mask-size-ipv4/u);
  await t.rejects(sizes(ipv4, '-ipv6=66'), /requires an IPv6 CIDR/u);
  await t.rejects(sizes(ipv4, '=66'), /at most 30 for IPv4/u);
  await t.rejects(sizes(`${ipv4},10.1.0.0/16`), /at most one CIDR per IP family/u);
});

await t.test('the flags for unhealthy zones and for budgets reach the options', async (t) => {
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const args = [
    `--kubeconfig=${t.testdir({ kubeconfig })}/kubeconfig`,
    '--secondary-node-eviction-rate=0.5',
    '--large-cluster-size-threshold=7',
    '--unhealthy-zone-threshold=0.9',
    '--concurrent-disruption-syncs=3',
  ];
  t.match(await toOptions(parseFlags(controllerManagerFlags, args), testEnvironment({ signal: stop.signal })), {
    secondaryNodeEvictionRatePerSecond: 0.5,
    largeClusterSizeThreshold: 7,
    unhealthyZoneThreshold: 0.9,
    concurrentSyncs: { disruption: 3 },
  });
});
