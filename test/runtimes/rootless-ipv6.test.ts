// Container nodes with IPv6, as a user without root.
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { reservePortBase, runProgram } from '@naru/testkit';
import { ensureRootless } from '../../scripts/programs.ts';
import { BUSYBOX_IMAGE, writeBusyboxImage } from '../containers/busybox-image.ts';
import { testIpFamilies } from '../containers/ip-families.ts';
import { RootlessHost } from './rootless-host.ts';

const programs = await ensureRootless();
if (programs === undefined) {
  t.plan(0, 'creating a user for the test needs root, containerd and RootlessKit');
  process.exit(0);
}
const { portBase } = await reservePortBase();
const host = await RootlessHost.create(2_090_000);
t.teardown(async () => await host[Symbol.asyncDispose]());
await writeBusyboxImage(join(host.home, 'busybox.tar'), { name: BUSYBOX_IMAGE, busybox: programs.busybox });
const kubeconfig = `--kubeconfig=${join(host.dataDir, 'admin.kubeconfig')}`;
const flags = ['--runtime=containerd', `--port-base=${portBase}`, '--kv=1', '--apiservers=1', '--timeout=5m'];

for (const [ipFamily, families] of [
  ['dual', ['IPv4', 'IPv6']],
  ['ipv6', ['IPv6']],
] as const)
  await t.test(`a rootless cluster works with --ip-family=${ipFamily}`, async (t) => {
    await host.naru('up', '--detach', ...flags, `--ip-family=${ipFamily}`);
    await host.naru('load', 'busybox.tar');
    // Only the cluster's own network namespace has routes to the nodes.
    const processes = await host.processes();
    const rootlesskit = processes.find(({ name }) => name === 'rootlesskit');
    const child = processes.find(({ name, parent }) => name === 'exe' && parent === rootlesskit?.pid);
    await testIpFamilies(t, {
      families,
      nodes: ['node-1', 'node-2'],
      kubectl: async (...args) => await host.runAsRoot('kubectl', kubeconfig, ...args),
      outside: async (...command) =>
        (await runProgram('nsenter', [`--target=${child?.pid}`, '--net', ...command])).stdout,
    });
    await host.naru('reset');
  });
