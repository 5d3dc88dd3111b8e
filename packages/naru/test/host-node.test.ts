// --host-node. With real machines: test/runtimes/server-guide.test.ts.
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { ownCluster } from '../src/places/operations/tokens.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { resolveOptions, saveOptions, type SavedOptions } from '../src/machine/saved-options.ts';
import { validateOptions } from '../src/machine/validate-options.ts';
import type { Optional } from '../src/spec/options.ts';
import { flagValue } from '../src/spec/process-spec.ts';

const home = t.testdir();
const machine = { name: 'server', address: '192.0.2.10', labels: [] };
const optionsOf = async (chosen: Optional<SavedOptions> = {}, name = 'new'): Promise<SavedOptions> =>
  await resolveOptions(join(home, name), { hostNode: true, listen: '0.0.0.0', machine, ...chosen });
const validate = (options: SavedOptions): void =>
  validateOptions(options, { kv: false, endpoint: false, registryFlag: undefined });

await t.test('the ingress serves all addresses of both families only if the cluster listens on all', async (t) => {
  const flagsOf = async (chosen: Parameters<typeof optionsOf>[0]): Promise<unknown> => {
    const { args = [] } =
      describeCluster(await optionsOf(chosen)).processes.find(({ role }) => role === 'ingress') ?? {};
    return ['http-bind-address', 'extra-bind-addresses', 'publish-status-address'].map((each) => flagValue(args, each));
  };
  const { address } = machine;
  t.strictSame(await flagsOf({}), ['[::]:6448', '::', address]);
  t.strictSame(await flagsOf({ listen: address }), ['127.0.0.1:6448', address, address]);
  const other = { hostNode: undefined, machine: undefined };
  t.strictSame(await flagsOf({ ...other, runtime: 'containerd' }), ['[::]:6448', '::', '0.0.0.0']);
  t.strictSame(await flagsOf({ ...other, runtime: 'process' }), ['[::]:6448', undefined, '0.0.0.0']);
});

await t.test('the host is the only node, and the kernel carries its Services', async (t) => {
  const options = await optionsOf({ compact: true });
  validate(options);
  const topology = describeCluster(options);
  const flag = (name: string, key: string): string | undefined =>
    flagValue(topology.processes.find((each) => each.name === name)?.args ?? [], key);
  t.same(
    topology.processes.flatMap(({ name, node, networkNamespace }) => (node ? [[name, node, networkNamespace]] : [])),
    ['containerd-1', 'kubelet-1', 'kube-proxy-1'].map((name) => [name, 'server', undefined]),
  );
  t.equal(flag('kube-proxy-host', 'node-ip'), undefined);
  t.equal(flag('kubelet-1', 'node-ip'), machine.address);
  t.equal(flag('cluster-dns', 'forward'), '/etc/resolv.conf');
  t.equal(flag('cluster-dns', 'allowed-clients'), `${topology.podCidr},127.0.0.1/32,${machine.address}/32`);
  t.equal(flag('cluster-dns', 'hosts'), `host.naru.internal=${machine.address}`);
  const { server, network } = ownCluster(topology, { env: {}, print: () => undefined });
  t.equal(server, `https://${machine.address}:6443`);
  t.same([network.nodeCidr, network.nodeGateway], [undefined, undefined], 'workers need no route to container nodes');
});

await t.test('options that contradict it are refused', async (t) => {
  for (const [chosen, message] of [
    [{ nodes: 2 }, /with --host-node, this host is one node/u],
    [{ runtime: 'process' }, /cannot be used with --runtime process/u],
    [{ egress: false }, /--egress=false/u],
    [{ nodeCidr: '172.20.0.0/24' }, /--node-cidr cannot be used/u],
  ] as const) {
    const options = await optionsOf(chosen);
    t.throws(() => validate(options), { name: 'UsageError', message });
  }
});

await t.test('an existing cluster can neither gain nor lose it', async (t) => {
  await saveOptions(await optionsOf({}, 'with'));
  await t.rejects(optionsOf({ hostNode: false }, 'with'), /--host-node cannot be changed: .* was created with it/u);
  await saveOptions(await resolveOptions(join(home, 'without'), { runtime: 'containerd' }));
  await t.rejects(optionsOf({}, 'without'), /was created without it/u);
  t.equal((await resolveOptions(join(home, 'without'), { hostNode: false })).nodes, 2);
});
