// --cni none and --private-host-path, on two container nodes.
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, rmdirSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import type { KubeList, Node } from '@naru/api';
import { eventually } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { apply, field, networkOf, startContainerCluster } from '../containers/container-cluster.ts';
import { networkPlugin, nodeAgent, webServerOn } from '../containers/network-plugin.ts';

const nodes = ['node-1', 'node-2'];
const hostName = hostname();
const dir = t.testdir({ own: {}, shared: {} });
const [own, shared] = [join(dir, 'own'), join(dir, 'shared')];
const newMountPoints = ['/opt/cni/bin', '/opt/cni', '/etc/cni/net.d', '/etc/cni', '/run/flannel'].filter(
  (each) => !existsSync(each),
);

await t.test("nodes with the user's network plugin", async (t) => {
  const cluster = await startContainerCluster(t, { flags: ['--compact', '--cni=none', `--private-host-path=${own}`] });
  const stateOf = (node: string): string =>
    readFileSync(join(cluster.dataDir, node, 'host-paths', own, 'state'), 'utf8');
  const fetchFrom = async (pod: string, host: string): Promise<string> =>
    await eventually(async () => await cluster.kubectl('exec', pod, '--', 'timeout', '3', 'wget', '-qO-', host));

  await t.test('nodes wait for the plugin', async (t) => {
    t.equal(await field(cluster, 'nodes', '..conditions[?(@.type=="Ready")].status'), 'False False');
  });

  await t.test(
    "a hostNetwork pod has its node's name and private directory, and is warned of a shared one",
    async (t) => {
      const script = `trap exit TERM; echo $(hostname) $HOSTNAME $(cat /etc/hostname) $(hostname -i) >> ${own}/state; sleep 100000 & wait`;
      await apply(cluster, nodeAgent('writer', script, [own, shared]));
      for (const { name, address } of networkOf(cluster).nodes)
        await eventually(() => assert.equal(stateOf(name), `${name} ${name} ${name} ${address}\n`));
      t.same([readdirSync(own), hostname()], [[], hostName], 'the host is unchanged');
      const warnings = async (): Promise<string> =>
        await field(cluster, 'events --field-selector=reason=SharedHostPath', '..message');
      await eventually(async () => (await warnings()).includes(`--private-host-path ${shared}`));
      t.notMatch(await warnings(), containing(own));
    },
  );

  await t.test("the plugin's DaemonSet connects the pods, and writes nothing to the host", async (t) => {
    const list = JSON.parse(await cluster.kubectl('get', 'nodes', '--output=json')) as KubeList<Node>;
    await apply(cluster, ...nodes.flatMap(webServerOn), ...networkPlugin(list));
    await cluster.kubectl('wait', '--for=condition=Ready', 'nodes,pods', '--all', '--timeout=120s');
    t.equal(await fetchFrom('node-1', await field(cluster, 'pod node-2', '.status.podIP')), 'node-2\n');
    t.equal(await fetchFrom('node-2', 'node-1.default'), 'node-1\n', 'Services and DNS work');
    t.equal(
      await cluster.kubectl('get', '--raw=/api/v1/namespaces/default/pods/node-2/proxy/'),
      'node-2\n',
      'the API server reaches pods',
    );
    const written = ['/opt/cni/bin/test-net', '/etc/cni/net.d/10-test-net.conflist', '/var/lib/cni/networks/test-net'];
    t.same(
      written.filter((each) => existsSync(each)),
      [],
    );
  });

  await t.test('the network and the private directories survive a restart', async (t) => {
    await cluster.naru('down');
    await cluster.up();
    t.equal(await fetchFrom('node-2', 'node-1.default'), 'node-1\n');
    for (const node of nodes) await eventually(() => assert.equal(stateOf(node).trim().split('\n').length, 2));
  });
});

for (const each of newMountPoints) if (existsSync(each)) rmdirSync(each);
