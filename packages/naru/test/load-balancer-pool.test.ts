import t from '@naru/testkit/tap';
import { parseCidr, type Cidr } from '@naru/api';
import { poolRules } from '../src/host/network/own-ports.ts';
import { describeCluster, placeCluster } from '../src/machine/describe-machine.ts';
import { checkedPool } from '../src/machine/load-balancer-pool.ts';
import type { SavedOptions } from '../src/machine/saved-options.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { flagValue } from '../src/spec/process-spec.ts';

const base: SavedOptions = { ...defaultOptions, dataDir: '/data', runtime: 'containerd', listen: '192.0.2.10' };
const networksOf = (address: string): readonly Cidr[] =>
  address === base.listen ? [parseCidr(`${address}/24`) as Cidr] : [];
const check = (loadBalancerPool: string, more: Partial<SavedOptions> = {}): string | undefined =>
  checkedPool(placeCluster({ ...base, loadBalancerPool, ...more }), networksOf);

await t.test('a valid pool is saved without the network and broadcast addresses', (t) => {
  t.equal(check('192.0.2.64/28, 192.0.2.100-192.0.2.110,192.0.2.7'), '192.0.2.64/28,192.0.2.100-192.0.2.110,192.0.2.7');
  t.equal(check('192.0.2.0/29,192.0.2.240/28'), '192.0.2.1-192.0.2.7,192.0.2.240-192.0.2.254');
  t.equal(check('', { runtime: 'process' }), undefined, 'an empty value removes the pool');
  t.end();
});

await t.test('the firewall rules of a pool cover exactly its addresses', (t) => {
  t.same(
    poolRules('192.0.2.199-192.0.2.219,192.0.2.64/28').map(
      ({ text }) => /--ctorigdst 192\.0\.2\.(\S+)/u.exec(text)?.[1],
    ),
    ['199/32', '200/29', '208/29', '216/30', '64/28'],
  );
  t.same(poolRules(undefined), []);
  t.end();
});

await t.test('an invalid pool is refused with the reason', (t) => {
  const machine = (address: string) => ({ name: address, address, server: '', members: [] });
  const pool = '192.0.2.64/28';
  const cases: readonly [string, Partial<SavedOptions>, RegExp][] = [
    ...[
      'lan',
      '192.0.2.65/28',
      '192.0.2.9-192.0.2.8',
      '192.0.2.20-30',
      '2001:db8::/120',
      '192.0.2.1-192.0.2.2-192.0.2.3',
    ].map((text): [string, Partial<SavedOptions>, RegExp] => [text, {}, /must be an IPv4 CIDR/u]),
    ['192.0.2.250-192.0.3.5', {}, /must be within 192\.0\.2\.0\/24/u],
    ['192.0.2.8/29', {}, /must not contain 192\.0\.2\.10,/u],
    [
      pool,
      { machines: { self: machine('192.0.2.10'), others: [machine('192.0.2.70')] } },
      /must not contain 192\.0\.2\.70,/u,
    ],
    ['192.0.2.250-192.0.2.255', {}, /broadcast address/u],
    ['192.0.2.0/32', {}, /broadcast address/u],
    [pool, { listen: undefined }, /requires --listen/u],
    [pool, { listen: '0.0.0.0' }, /requires --listen/u],
    [pool, { listen: '192.0.2.11' }, /no interface/u],
    [pool, { runtime: 'process' }, /requires --runtime containerd/u],
    [pool, { rootless: { cgroups: 'none' } }, /as root/u],
  ];
  for (const [text, more, message] of cases)
    t.throws(() => check(text, more), message, `${text} ${JSON.stringify(more)}`);
  t.end();
});

await t.test("the host's kube-proxy announces for the nodes, and the pool is not a local range", (t) => {
  const { processes } = describeCluster({ ...base, loadBalancerPool: '192.0.2.64/28' });
  const flag = (process: string, name: string): string | undefined =>
    flagValue(processes.find((each) => each.name === process)?.args ?? [], name);
  t.equal(flag('controller-manager', 'load-balancer-pool'), '192.0.2.64/28');
  t.equal(flag('controller-manager', 'load-balancer-cidr'), '10.160.0.0/22');
  t.equal(flag('kube-proxy-host', 'announce-for-nodes'), 'node-1,node-2');
  t.equal(flag('kube-proxy-1', 'announce-load-balancers'), undefined);
  t.end();
});

await t.test("only a --host-node cluster has load balancers on its nodes, and keeps the ingress's ports", (t) => {
  const flagsOf = (more: Partial<SavedOptions>): readonly unknown[] => {
    const machine = { name: 'server', address: '192.0.2.10', labels: [] };
    const args = describeCluster({ ...base, nodes: 1, machine, ...more }).processes.flatMap((each) => each.args);
    return [flagValue(args, 'load-balancer-on-nodes'), flagValue(args, 'reserved-ports')?.endsWith(',80,443')];
  };
  t.same(flagsOf({ hostNode: true }), ['true', true]);
  t.same(flagsOf({ hostNode: true, disabledAddons: 'ingress' }), ['true', false]);
  t.same(flagsOf({ hostNode: true, disabledAddons: 'load-balancer' }), [undefined, false]);
  t.same(flagsOf({}), [undefined, false], 'a machine that has joined namespace nodes');
  t.end();
});
