import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { eventually, runProgram, type ProcessCluster } from '@naru/testkit';
import { field, networkOf } from '../container-cluster.ts';

export async function testApiEndpoints(t: Test, cluster: ProcessCluster): Promise<void> {
  const { nodes, kubernetesServiceIp } = networkOf(cluster);
  const pem = join(cluster.dataDir, 'monitoring.pem');
  /** The start times of the servers that answer ten connections from a node. */
  async function serversAt(address: string): Promise<readonly string[]> {
    const curl = [
      'curl',
      '-sSf',
      '--noproxy',
      '*',
      '--http1.1',
      '-H',
      'connection: close',
      '--cacert',
      pem,
      '--cert',
      pem,
    ];
    const urls = Array.from({ length: 10 }, () => `https://${address}/metrics`);
    const { stdout } = await runProgram('nsenter', [
      `--net=/run/netns/${nodes[0]?.namespace}`,
      ...curl,
      '--fail-early',
      ...urls,
    ]);
    return [...new Set(stdout.match(/^process_start_time_seconds .*/gmu))];
  }
  const untilListed = async (count: number): Promise<readonly string[]> =>
    await eventually(async () => {
      const addresses = (await field(cluster, 'endpointslice/kubernetes', '.endpoints[*].addresses[0]')).split(' ');
      assert.equal(addresses.length, count);
      return addresses;
    });

  for (const name of ['apiserver-1', 'apiserver-2'])
    await t.test(`the ClusterIP survives the loss of ${name}`, async (t) => {
      await cluster.naru('kill', name);
      await untilListed(1);
      t.equal((await eventually(async () => await serversAt(kubernetesServiceIp))).length, 1);
      await cluster.naru('restart', name);
      await untilListed(2);
    });

  await t.test('each endpoint is one server, whose certificate has its address', async (t) => {
    const servers = await Promise.all(
      (await untilListed(2)).map(async (each) => await serversAt(`${each}:${cluster.portBase + 3}`)),
    );
    t.strictSame(
      servers.map(({ length }) => length),
      [1, 1],
    );
  });
}
