import t from '@naru/testkit/tap';
import { cidrsOverlap, parseCidrs } from '@naru/api';
import { slow } from '@naru/testkit/scale';
import { messageOf } from '@naru/component';
import { overlapsCluster } from '../src/places/docker/network.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { withFixedRanges } from '../src/machine/resolve-cluster.ts';
import type { SavedOptions } from '../src/machine/saved-options.ts';
import { validateOptions } from '../src/machine/validate-options.ts';
import { listRanges, rangesOf, withFreeRanges } from '../src/spec/address-ranges.ts';
import { defaultOptions, type ClusterOptions } from '../src/spec/options.ts';

const base: SavedOptions = { ...defaultOptions, runtime: 'containerd', dataDir: '/data' };
const chosen = {
  podCidr: '10.42.0.0/16',
  serviceCidr: '10.43.0.0/16',
  loadBalancerCidr: '10.44.0.0/24',
  nodeCidr: '10.45.0.0/24',
};

function problemsOf(options: SavedOptions): readonly string[] {
  try {
    validateOptions(options, { kv: false, endpoint: false, registryFlag: undefined });
    return [];
  } catch (error) {
    return [messageOf(error)];
  }
}

const keepRanges = (before: SavedOptions, now: SavedOptions): ClusterOptions =>
  withFixedRanges(describeCluster(before), describeCluster(now)).options;

await t.test('chosen ranges replace the default ones in the flags of every process', async (t) => {
  for (const runtime of ['containerd', 'remote'] as const) {
    const { processes, dnsServiceIp } = describeCluster({ ...base, ...chosen, runtime, ipFamily: 'dual' });
    const flags = JSON.stringify(processes);
    t.notMatch(flags, /10\.(?:244|96|160)\.|172\.30\./u);
    t.match(flags, /--cluster-cidr=10\.42\.0\.0\/16,fd00:10:244::\/56/u);
    t.equal(dnsServiceIp, '10.43.0.10');
  }
  t.ok(overlapsCluster('10.42.7.0/24', base.portBase, chosen), "Docker's subnet avoids them too");
});

await t.test('a range that cannot work is refused', async (t) => {
  t.same(problemsOf({ ...base, ...chosen }), []);
  for (const [options, message] of [
    [{ podCidr: '10.42.0.0' }, /^--cluster-cidr 10\.42\.0\.0: must be a CIDR$/u],
    [{ podCidr: '10.42.0.0/16,10.43.0.0/16' }, /at most one CIDR per IP family/u],
    [{ podCidr: '10.42.0.0/24' }, /too small for 2 nodes/u],
    [{ podCidr: 'fd01::/56' }, /requires --ip-family ipv6 or dual/u],
    [{ podCidr: 'fd01::/56,10.42.0.0/16', ipFamily: 'dual' }, /IPv4 range must come first/u],
    [{ podCidr: '10.96.0.0/12' }, /overlaps the Service range 10\.96\.0\.0\/16 \(--service-cidr\)/u],
    [{ serviceCidr: '10.43.0.0/29' }, /from 12 to 28/u],
    [{ serviceCidr: '127.1.0.0/16' }, /reserved range 127/u],
    [{ serviceCidr: '10.0.0.0/16', rootless: { cgroups: 'none' } }, /reserved range 10\.0\.2\.0/u],
    [{ nodeCidr: '10.45.0.0/25' }, /from 16 to 24/u],
    [{ nodeCidr: '10.45.0.0/24', runtime: 'process' }, /requires a runtime that runs images/u],
  ] as const)
    t.match(problemsOf({ ...base, ...options }), [message]);
});

await t.test('an existing cluster keeps its ranges, and can gain those of IPv6', async (t) => {
  const before = { ...base, ...chosen };
  t.throws(() => keepRanges(base, before), /created with --cluster-cidr 10\.244\.0\.0\/16/u);
  t.throws(() => keepRanges(before, { ...before, nodeCidr: undefined }), /--node-cidr cannot be changed/u);
  t.equal(keepRanges(base, { ...base, podCidr: '10.244.0.0/16' }).podCidr, undefined);
  const dual = { ...before, ipFamily: 'dual', podCidr: '10.42.0.0/16,fd01::/56' } as const;
  t.same(keepRanges(before, dual), dual);
});

await t.test('free ranges avoid the routes, each other and the defaults of all port bases', slow, async (t) => {
  const clusters = Array.from(
    { length: 62 },
    (_, i) => ({ ...base, portBase: 6440 + 100 * i, ipFamily: 'dual' }) as const,
  );
  const defaults = clusters.flatMap((each) => listRanges(rangesOf(each))).map(({ cidr }) => cidr);
  for (const routes of ['10.96.3.4/32', '10.0.0.0/8', '10.0.0.0/8,172.16.0.0/12,fd00::/16']) {
    const used = parseCidrs(routes);
    const wrong = clusters
      .map((each) => withFreeRanges(each, used))
      .filter(
        (each) =>
          problemsOf(each).length > 0 ||
          listRanges(rangesOf(each)).some(({ cidr }) => used.some((route) => cidrsOverlap(route, cidr))) ||
          listRanges(each).some(({ cidr }) => defaults.some((other) => cidrsOverlap(other, cidr))),
      );
    t.same(wrong, [], routes);
  }
  t.same(withFreeRanges(base, parseCidrs('192.168.0.0/16')), base);
  t.same(withFreeRanges(base, parseCidrs('10.0.0.0/8,172.16.0.0/12,100.64.0.0/10')), base, 'none is free');
  t.match(withFreeRanges({ ...base, ...chosen }, parseCidrs('10.0.0.0/8')), chosen);
});
