import { once } from 'node:events';
import { createServer } from 'node:net';
import t from '@naru/testkit/tap';
import { silentLogger } from '@naru/component';
import { reservePortBase } from '../src/library/port-base.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { resolveOptions, saveOptions } from '../src/machine/saved-options.ts';
import { validateOptions } from '../src/machine/validate-options.ts';
import { autoscaledNodes } from '../src/nodes/shared-nodes.ts';
import type { ChosenOptions } from '../src/spec/options.ts';
import { KUBELET_HEALTH_PORT } from '../src/spec/ports.ts';
import { flagValue, registeredNodes } from '../src/spec/process-spec.ts';
import { Supervisor } from '../src/supervisor/supervisor.ts';

const given = { kv: false, endpoint: false, registryFlag: undefined };

await t.test('hollow nodes share a process if there are groups or more than 500', async (t) => {
  const dataDir = t.testdir();
  const nodeProcesses = async (chosen: ChosenOptions) =>
    describeCluster(await resolveOptions(dataDir, { runtime: 'hollow', ...chosen })).processes.filter(({ role }) =>
      ['kubelet', 'kube-proxy'].includes(role),
    );
  t.equal((await nodeProcesses({ nodes: 500 })).length, 1001);
  const many = await nodeProcesses({ nodes: 1000 });
  t.same(
    many.map(({ name, args }) => [name, flagValue(args, 'max-pods')]),
    [['hollow-nodes', '254']],
  );
  t.equal(many.flatMap(registeredNodes).length, 1000);
  const rotating = await nodeProcesses({ nodes: 1, extraConfig: ['kubelet.rotate-certificates=true'] });
  t.same(
    rotating.filter(({ args }) => args.includes('--rotate-certificates=true')).map(({ name }) => name),
    ['kubelet-1'],
  );
  const nodeGroups = 'count=1,name=gpu;count=1';
  t.same((await nodeProcesses({ nodeGroups })).map(registeredNodes), [['gpu-1', 'node-1']]);
  t.same((await nodeProcesses({ nodeGroups, nodes: 1 })).map(registeredNodes), [['node-1', 'gpu-1', 'node-2']]);
  t.same(
    (await nodeProcesses({ runtime: 'containerd', nodeGroups: 'count=0' }))
      .filter(({ role }) => role === 'kubelet')
      .map((spec) => [spec.name, ...registeredNodes(spec)]),
    [['kubelet-1', 'node-1'], ['kubelet-2', 'node-2'], ['hollow-nodes']],
    'container nodes keep their own kubelets',
  );
});

await t.test('options that cannot work are refused', async (t) => {
  const dataDir = t.testdir();
  for (const [chosen, problem] of [
    [{ nodeGroups: 'count=0' }, /^--node-group requires --runtime hollow;/u],
    [{ runtime: 'containerd', nodeGroups: 'count=1' }, /containerd accepts only count=0/u],
    [{ nodes: 501 }, /more than 500 nodes require --runtime hollow$/u],
    [{ runtime: 'hollow', nodes: 1, nodeGroups: 'count=5000' }, /at most 5000 nodes, not 5001$/u],
    [{ runtime: 'hollow', nodeGroups: 'size=1' }, /^--node-group: must be count=N/u],
  ] as const) {
    const options = await resolveOptions(dataDir, chosen);
    t.throws(() => validateOptions(options, given), problem);
  }
});

await t.test('a saved cluster can grow to the largest size', async (t) => {
  const dataDir = t.testdir();
  for (const nodes of [8, 9, 5000]) {
    await saveOptions(await resolveOptions(dataDir, { runtime: 'hollow', nodes }));
    const { processes } = describeCluster(await resolveOptions(dataDir, {}));
    t.equal(processes.flatMap(registeredNodes).length, nodes);
    t.same(
      processes.flatMap(({ args }) => flagValue(args, 'overflow-cluster-cidr') ?? []),
      ['127.192.0.0/10'],
    );
  }
});

await t.test('a node does not hide a process of the same name', async (t) => {
  const common = { package: 'none', args: [], healthUrl: 'http://127.0.0.1:1' };
  await using supervisor = new Supervisor({
    dataDir: t.testdir(),
    processes: [
      { ...common, name: 'kv-1', role: 'kv' },
      { ...common, name: 'hollow-nodes', role: 'kubelet', sharedNodes: ['kv-1', 'node-1'] },
    ],
    command: () => ['true'],
    env: process.env,
    logger: silentLogger(),
  });
  t.same(await supervisor.control.kill('kv-1'), ['kv-1']);
  await t.rejects(supervisor.control.kill('node-1'), /node-1 shares the process hollow-nodes/u);
});

await t.test("startCluster skips a port base whose shared nodes' address is in use", async (t) => {
  const nodes = { nodes: 0, nodeGroups: 'count=1' };
  await using other = createServer();
  let taken: number;
  {
    using first = await reservePortBase(nodes);
    taken = first.portBase;
    await once(other.listen(KUBELET_HEALTH_PORT, autoscaledNodes({ portBase: taken }).address), 'listening');
  }
  using second = await reservePortBase(nodes);
  t.not(second.portBase, taken);
});
