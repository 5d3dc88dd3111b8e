import t, { containing } from '@naru/testkit/tap';
import { familyOf, splitDualStack } from '@naru/api';
import { describeCluster, describeWorker } from '../src/machine/describe-machine.ts';
import { resolveOptions, saveOptions, type SavedOptions } from '../src/machine/saved-options.ts';
import { validateOptions } from '../src/machine/validate-options.ts';
import { describeCompose } from '../src/places/compose/compose-cluster.ts';
import { sharedNetwork } from '../src/spec/container-network.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { flagValue, type ProcessSpec } from '../src/spec/process-spec.ts';

const optionsOf = (more: Partial<SavedOptions>): SavedOptions => ({ ...defaultOptions, dataDir: '/d', ...more });
const given = { kv: false, endpoint: false, registryFlag: undefined };
const modes = { ipv4: ['IPv4'], ipv6: ['IPv6'], dual: ['IPv4', 'IPv6'] } as const;

await t.test(
  'in every placement, ranges and node IPs have all families, and single addresses the primary one',
  async (t) => {
    const lists = ['cluster-cidr', 'service-cluster-ip-range', 'load-balancer-cidr', 'pod-network-address'];
    const singles = ['advertise-address', 'cluster-ip', 'cluster-dns', 'address'];
    const lan = { address: '192.0.2.1', ipv6: '2001:db8::1' };
    for (const ipFamily of ['ipv4', 'ipv6', 'dual'] as const) {
      const ipv6 = ipFamily === 'ipv4' ? undefined : lan.ipv6;
      const machine = { name: 'm', address: lan.address, labels: [] };
      const hostRuntime = { socket: '/s', cniConfDir: '/c', name: 'containerd' };
      const network = sharedNetwork({ portBase: 6440, ipFamily });
      const joined = {
        dataDir: '/d',
        server: '',
        nodeName: 'n',
        nodeIp: lan.address,
        nodeIpv6: ipv6,
        labels: [],
        network,
      };
      const placements: Record<string, { readonly processes: readonly ProcessSpec[] }> = {
        containerd: describeCluster(optionsOf({ ipFamily, runtime: 'containerd' })),
        hollow: describeCluster(optionsOf({ ipFamily, runtime: 'hollow' })),
        remote: describeCluster(optionsOf({ ipFamily, runtime: 'remote', hostRuntime })),
        machine: describeCluster(
          optionsOf({ ipFamily, runtime: 'containerd', machine, listen: lan.address, listenIpv6: ipv6 }),
        ),
        joined: describeWorker(joined),
        compose: describeCompose({ dataDir: '/d', nodes: 'images', address: lan.address, ipv6Address: ipv6, ipFamily }),
      };
      const wrong = Object.entries(placements).flatMap(([placement, { processes }]) =>
        processes.flatMap(({ name, role, args }) =>
          [...lists, ...singles, ...(role === 'kubelet' ? ['node-ip'] : [])].flatMap((flag) => {
            const value = flagValue(args, flag);
            const expected = modes[ipFamily].slice(0, singles.includes(flag) ? 1 : 2).join();
            const isRight = value === undefined || splitDualStack(value).map(familyOf).join() === expected;
            return isRight ? [] : `${placement} ${name} --${flag}=${value}`;
          }),
        ),
      );
      t.same(wrong, [], ipFamily);
    }
  },
);

await t.test('process nodes refuse IPv6, and name the runtimes that take it', async (t) => {
  for (const ipFamily of ['ipv6', 'dual'] as const)
    t.throws(() => validateOptions(optionsOf({ ipFamily }), given), /use --runtime containerd, docker or hollow/u);
  t.doesNotThrow(() => validateOptions(optionsOf({ ipFamily: 'ipv4' }), given));
});

await t.test('the only change of family is from ipv4 to dual', async (t) => {
  const dataDir = t.testdir();
  const all = ['ipv4', 'ipv6', 'dual'] as const;
  const allowed: string[] = [];
  for (const from of all) {
    await saveOptions(optionsOf({ dataDir, runtime: 'hollow', ipFamily: from }));
    t.equal((await resolveOptions(dataDir, {})).ipFamily ?? 'ipv4', from, 'the option is saved');
    for (const ipFamily of all.filter((each) => each !== from))
      await resolveOptions(dataDir, { ipFamily }).then(
        () => allowed.push(`${from} to ${ipFamily}`),
        (error: Error) => t.match(error.message, containing(`created with --ip-family ${from};`)),
      );
  }
  t.same(allowed, ['ipv4 to dual']);
});
