import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import t from '@naru/testkit/tap';
import { reservePortBase } from '@naru/testkit';
import { describePortConflict } from '../src/host/port-conflict.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { resolveOptions, saveOptions, type SavedOptions } from '../src/machine/saved-options.ts';
import { parseExtraConfig } from '../src/spec/process-spec.ts';

const options: SavedOptions = {
  dataDir: '/data',
  portBase: 6440,
  kv: 3,
  apiservers: 2,
  nodes: 2,
  runtime: 'process',
};

await t.test('the default cluster has 14 processes, and serves the API on port 6443', async (t) => {
  const topology = describeCluster(options);
  t.same(
    topology.processes.map(({ name }) => name),
    'kv-1 kv-2 kv-3 apiserver-1 apiserver-2 controller-manager scheduler metrics-server cluster-dns ingress kubelet-1 kube-proxy-1 kubelet-2 kube-proxy-2'.split(
      ' ',
    ),
  );
  t.equal(topology.server, 'https://127.0.0.1:6443');
  t.equal(new Set(topology.processes.map(({ healthUrl }) => healthUrl)).size, 13, 'only the apiservers share a port');
  t.same(describeCluster(options).processes, topology.processes, 'the same options describe the same processes');
});

await t.test('--extra-config adds or overrides the flags of a component', async (t) => {
  const extraConfig = ['kubelet.max-pods=7', 'kv.election-timeout=2000', 'kv.snapshot-count=9'];
  const { processes } = describeCluster({ ...options, extraConfig });
  const argsOf = (name: string): readonly string[] => processes.find((each) => each.name === name)?.args ?? [];
  for (const kubelet of ['kubelet-1', 'kubelet-2']) t.equal(argsOf(kubelet).at(-1), '--max-pods=7');
  t.same(
    argsOf('kv-2').filter((each) => /election-timeout|snapshot-count/u.test(each)),
    ['--election-timeout=2000', '--snapshot-count=9'],
  );
  t.same(argsOf('scheduler'), describeCluster(options).processes.find(({ name }) => name === 'scheduler')?.args);
  for (const wrong of ['max-pods=7', 'kubelet.max-pods', 'containerd.x=1', 'nobody.x=1'])
    t.equal(parseExtraConfig(wrong), undefined, wrong);
});

await t.test('a list in --extra-config keeps the entries that naru needs, unless it names them', async (t) => {
  const cases = [
    ['cluster-dns.hosts=git.example=10.0.0.5', 'host.naru.internal=127.0.0.1,git.example=10.0.0.5'],
    ['cluster-dns.hosts=host.naru.internal=10.0.0.5', 'host.naru.internal=10.0.0.5'],
    ['cluster-dns.hosts=', ''],
    ['controller-manager.controllers=job', 'bootstrapsigner,tokencleaner,job'],
    ['apiserver.enable-admission-plugins=AlwaysPullImages', 'NodeRestriction,AlwaysPullImages'],
    [
      'apiserver.enable-admission-plugins=AlwaysPullImages',
      'AlwaysPullImages',
      'apiserver.disable-admission-plugins=NodeRestriction',
    ],
    ['apiserver.requestheader-allowed-names=gateway', 'front-proxy-client,gateway'],
    ['kube-proxy.nodeport-addresses=10.0.0.0/8', '10.0.0.0/8'],
  ] as const;
  for (const [setting, expected, ...others] of cases) {
    const { role, flag } = parseExtraConfig(setting) ?? { flag: '' };
    const { processes } = describeCluster({ ...options, extraConfig: [setting, ...others] });
    const args = processes.find((each) => each.role === role)?.args ?? [];
    const values = args.filter((each) => each.startsWith(`--${flag}=`)).map((each) => each.slice(flag.length + 3));
    t.equal(values.join(), expected, setting);
  }
});

await t.test('--extra-config for kube-proxy applies to the nodes, but not to the host', async (t) => {
  const extraConfig = ['kube-proxy.proxy-mode=iptables'];
  const { processes } = describeCluster({ ...options, runtime: 'containerd', extraConfig });
  const proxies = processes.filter(({ role }) => role === 'kube-proxy');
  t.same(
    proxies.map(({ name, args }) => [name, args.filter((each) => each.startsWith('--proxy-mode='))]),
    [
      ['kube-proxy-host', []],
      ['kube-proxy-1', ['--proxy-mode=iptables']],
      ['kube-proxy-2', ['--proxy-mode=iptables']],
    ],
  );
});

await t.test('the kube-proxies on the host keep Services off the ports of the control plane', async (t) => {
  for (const runtime of ['process', 'containerd'] as const) {
    const { processes } = describeCluster({ ...options, portBase: 7000, runtime });
    const reserved = processes
      .find(({ role }) => role === 'kube-proxy')
      ?.args.find((each) => each.startsWith('--reserved'));
    t.equal(reserved, '--reserved-ports=7000-7047,10248,10250,10256', runtime);
  }
});

await t.test('--node-capacity is passed to every kubelet', async (t) => {
  const { processes } = describeCluster({ ...options, runtime: 'hollow', nodeCapacity: 'cpu=2,example.com/gpu=1' });
  const kubelets = processes.filter(({ role }) => role === 'kubelet');
  t.same(
    kubelets.map(({ name }) => name),
    ['kubelet-1', 'kubelet-2', 'hollow-nodes'],
  );
  for (const { args } of kubelets) t.ok(args.includes('--node-capacity=cpu=2,example.com/gpu=1'));
});

await t.test('clusters side by side share neither ports nor addresses', async (t) => {
  const clusters = [6440, 6540, 17_100].map((portBase) => describeCluster({ ...options, portBase, kv: 9, nodes: 300 }));
  for (const pick of [
    (each: (typeof clusters)[number]) => each.storeEndpoints,
    (each: (typeof clusters)[number]) => each.nodeAddresses,
    (each: (typeof clusters)[number]) => [each.server],
    (each: (typeof clusters)[number]) => [each.serviceCidr],
    (each: (typeof clusters)[number]) => [each.podCidr],
  ]) {
    const all = clusters.flatMap(pick);
    t.equal(new Set(all).size, all.length);
  }
});

await t.test('a port conflict names the port and the remedy', async (t) => {
  using ports = await reservePortBase();
  const mine = { ...options, portBase: ports.portBase };
  t.equal(await describePortConflict(describeCluster(mine).processes, mine.portBase), undefined);
  const listen = async (host: string, port: number): Promise<Server> => {
    const server = createServer().listen({ host, port });
    t.teardown(() => server.close());
    await once(server, 'listening');
    return server;
  };
  const [node = ''] = describeCluster(mine).nodeAddresses;
  const kubelet = await listen(node, 10_250);
  const shared = `cannot start kubelet-1: ${node}:10250 is already in use; clusters share their node addresses if their port bases are in the same hundred, or a multiple of 6200 apart. Stop the other cluster`;
  const neighbor = describeCluster({ ...mine, portBase: mine.portBase + 50 }).processes;
  t.equal(
    await describePortConflict(neighbor, mine.portBase + 50),
    `${shared}, or choose another hundred, for example --port-base ${mine.portBase + 1050}`,
  );
  t.equal(await describePortConflict(neighbor, undefined), shared, "an existing cluster's port base is fixed");
  // This stands for a listener on 0.0.0.0, which would disturb other tests.
  await listen(node.replace(/\.0\.2$/u, '.237.1'), 10_250);
  t.equal(
    await describePortConflict(describeCluster(mine).processes, mine.portBase),
    `cannot start kubelet-1: ${node}:10250 is already in use; stop the process that listens on this port, possibly on 0.0.0.0`,
  );
  kubelet.close();
  await once(kubelet, 'close');
  await listen('127.0.0.1', mine.portBase + 13);
  t.equal(
    await describePortConflict(describeCluster(mine).processes, mine.portBase),
    `cannot start kv-2: 127.0.0.1:${mine.portBase + 13} is already in use; choose another port range, for example --port-base ${mine.portBase + 1000}`,
    'peer ports are checked too',
  );
});

await t.test(
  '--kv and --port-base cannot change, and other saved options apply until a flag overrides them',
  async (t) => {
    const dataDir = t.testdir();
    t.equal((await resolveOptions(dataDir, { nodes: 4 })).nodes, 4);
    await saveOptions({ ...options, dataDir, portBase: 7000, nodes: 4 });
    t.same(await resolveOptions(dataDir, { apiservers: 1 }), {
      ...options,
      dataDir,
      portBase: 7000,
      nodes: 4,
      apiservers: 1,
    });
    await t.rejects(
      resolveOptions(dataDir, { kv: 5 }),
      /--kv cannot be changed: the cluster in .* was created with --kv 3/u,
    );
    await t.rejects(resolveOptions(dataDir, { portBase: 1 }), /--port-base/u);
  },
);

await t.test('Leases are renewed rarely, unless another machine or a setting of the user may need more', async (t) => {
  const electionOf = (more: object): string[] =>
    describeCluster({ ...options, ...more })
      .processes.filter(({ role }) => role === 'scheduler')
      .flatMap(({ args }) => args.filter((each) => /^--leader-elect-(?:identity|retry)/u.test(each)));
  t.same(electionOf({}), ['--leader-elect-identity=naru_scheduler', '--leader-elect-retry-period=15s']);
  t.same(electionOf({ listen: '192.0.2.10' }), []);
  t.same(electionOf({ extraConfig: ['scheduler.leader-elect-lease-duration=20s'] }), []);
  t.same(electionOf({ extraConfig: ['scheduler.config=/etc/scheduler.yaml'] }), []);
});
