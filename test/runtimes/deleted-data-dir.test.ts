/** `rm -rf` of the data directory of container nodes, on a host whose mounts are shared, as under systemd. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync } from 'node:fs';
import { HELLO_IMAGE, mountsBelow } from '@naru/node';
import { eventually, ProcessCluster, runProgram } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { networkOf, requireContainerd } from '../containers/container-cluster.ts';
import { rerunUnshared } from '../containers/private-namespaces.ts';
import { processesOf } from '../e2e/life-cycle/leftovers.ts';

await requireContainerd(t);
const setUp = [
  'ip link set lo up',
  'mkdir -p /var/lib/cni',
  'mount -t tmpfs cni /var/lib/cni',
  'mount -t tmpfs run /run',
  'mount --make-rshared /',
];
rerunUnshared(['--net', '--mount', 'sh', '-ec', `${setUp.join('; ')}; exec "$@"`, 'sh']);

await t.test('the containers, mounts and network are removed, and a new cluster starts', async (t) => {
  const flags = ['--compact', '--runtime=containerd', '--nodes=1'];
  await using cluster = await ProcessCluster.start({ flags });
  await eventually(async () => await cluster.kubectl('run', 'hello', `--image=${HELLO_IMAGE}:1`));
  await cluster.kubectl('wait', 'pod/hello', '--for=condition=Ready', '--timeout=100s');
  // It cannot delete the mount points.
  await runProgram('rm', ['-rf', cluster.dataDir], { allowFailure: true });
  await eventually(() => assert.deepEqual(processesOf(cluster), []));
  t.strictSame(mountsBelow(cluster.dataDir), []);
  t.strictSame(readdirSync('/run/netns'), []);
  t.notOk(existsSync(networkOf(cluster).runFolder));
  await t.resolves(cluster.up(flags));
});
