import t from '@naru/testkit/tap';
import { planRestore } from '../src/backups/restore-plan.ts';
import { describeWorker } from '../src/machine/describe-machine.ts';
import { resolveOptions, saveOptions, type SavedOptions } from '../src/machine/saved-options.ts';
import { validateOptions } from '../src/machine/validate-options.ts';
import { describeCompose } from '../src/places/compose/compose-cluster.ts';
import { sharedNetwork } from '../src/spec/container-network.ts';
import { defaultOptions, optionFlags } from '../src/spec/options.ts';

const base: SavedOptions = { ...defaultOptions, dataDir: '/srv/data', runtime: 'containerd' };

await t.test('options that would have no effect, or break the nodes, are refused', async (t) => {
  const cases: readonly [Partial<SavedOptions>, RegExp][] = [
    [{ runtime: 'hollow', ingressProxy: 'nginx' }, /needs the ingress, which does not run with hollow nodes/u],
    [{ disabledAddons: 'ingress', ingressProxy: 'haproxy' }, /does not run with --disable ingress/u],
    [{ disabledAddons: 'ingress', trustedProxies: '10.0.0.0/8' }, /--trusted-proxies needs the ingress/u],
    [{ runtime: 'process', cni: 'none' }, /--cni none requires/u],
    [{ runtime: 'hollow', privateHostPaths: '/a' }, /--private-host-path applies only/u],
    [{ privateHostPaths: '/a,/srv/' }, /\/srv overlaps the data directory/u],
    [{ disabledAddons: 'load-balancer', loadBalancerPool: '192.0.2.0/28' }, /cannot be used with a pool/u],
  ];
  const given = { kv: false, endpoint: false, registryFlag: undefined };
  for (const [options, message] of cases) t.throws(() => validateOptions({ ...base, ...options }, given), message);
  const paths = optionFlags['private-host-path'];
  for (const path of ['/', '/var/run/', '/a/../dev/shm', '/usr']) t.match(paths.check(path), /system directory/u, path);
  for (const path of ['data', '/a=b']) t.match(paths.check(path), /absolute path/u, path);
  for (const name of ['traefik', 'constructor'])
    t.match(optionFlags.disable.check(name), /one of cluster-dns, ingress/u);
});

await t.test('--cni is fixed when the cluster is created', async (t) => {
  const dataDir = t.testdir();
  await saveOptions({ ...base, dataDir });
  t.equal((await resolveOptions(dataDir, { cni: 'bridge' })).cni, undefined);
  await t.rejects(resolveOptions(dataDir, { cni: 'none' }), /was created with --cni bridge/u);
  const backup = { options: JSON.stringify({ ...base, cni: 'none' }), keys: new Map(), files: [] };
  await t.rejects(planRestore(backup, { dataDir, replacesKeys: true }), /--cni is fixed .* created with --cni none/u);
});

await t.test("a joined node leaves the pod network to the cluster's plugin, with either kind of runtime", async (t) => {
  for (const hostRuntime of [undefined, { socket: '/run/crio.sock', cniConfDir: '/etc/cni/net.d', name: 'cri-o' }]) {
    const networkFlags = (cni: SavedOptions['cni']): readonly string[] => {
      const network = { ...sharedNetwork(base), cni };
      const node = { dataDir: '/d', server: 'https://s', nodeName: 'n', nodeIp: '192.0.2.2', labels: [] };
      const { processes } = describeWorker({ ...node, hostRuntime, network });
      return processes.flatMap(({ args }) => args).filter((each) => /^--(?:cni-|route-pods|network-polic)/u.test(each));
    };
    t.same([networkFlags(undefined).length, networkFlags('none')], [6, []]);
  }
});

await t.test('NARU_DISABLE removes the services from the topology of Compose', async (t) => {
  const roles = (NARU_DISABLE: string): readonly string[] =>
    describeCompose({ dataDir: '/d', nodes: 'images', address: '192.0.2.1', env: { NARU_DISABLE } }).processes.map(
      ({ role }) => role,
    );
  const remaining = roles('ingress, cluster-dns,');
  t.same(
    roles('').filter((each) => !remaining.includes(each)),
    ['cluster-dns', 'ingress'],
  );
  t.throws(() => roles('coredns'), /NARU_DISABLE: invalid argument "coredns" .* must be one of/u);
});
