// A dual-stack cluster on the runtimes of two machines. Machines are network namespaces on one switch; nothing leaves this machine.
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { importImagesAt } from '../../packages/naru/src/host/containerd/containerd-images.ts';
import { BUSYBOX_IMAGE, writeBusyboxImage } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { testIpFamilies } from '../containers/ip-families.ts';
import { startMachines } from '../containers/machines.ts';
import { HostContainerd } from './cri-proxy/host-containerd.ts';

const { busybox } = await requireContainerd(t);
const { machines, dir, portBase } = await startMachines(t, ['first', 'second']);
const archive = join(dir, 'busybox.tar');
await writeBusyboxImage(archive, { name: BUSYBOX_IMAGE, busybox });

await t.test('--ip-family dual works with --container-runtime-endpoint', async (t) => {
  await using stack = new AsyncDisposableStack();
  /** Returns the flags that select the machine's runtime. */
  async function prepare(machine: string, address: string): Promise<readonly string[]> {
    await machines.within(machine, 'ip', 'address', 'add', address, 'dev', 'eth0', 'nodad');
    const containerdDir = join(dir, `${machine}-containerd`);
    const { socket, cniConfDir } = stack.use(
      await HostContainerd.start(containerdDir, machines.namespaceOf(machine), []),
    );
    stack.defer(async () => {
      await machines.naru(machine, 'reset');
    });
    await importImagesAt(socket, archive);
    return ['--detach', `--container-runtime-endpoint=unix://${socket}`, `--cni-conf-dir=${cniConfDir}`];
  }
  const cluster = [`--port-base=${portBase}`, '--kv=1', '--apiservers=1', `--listen=${machines.addressOf('first')}`];
  await machines.naru('first', 'up', ...(await prepare('first', '2001:db8::1/64')), ...cluster, '--ip-family=dual');
  const [, ...command] = (await machines.naru('first', 'token', 'create')).trim().split(' ');
  await machines.naru('second', ...command, ...(await prepare('second', '2001:db8::2/64')), '--node-name=second');
  await testIpFamilies(t, {
    families: ['IPv4', 'IPv6'],
    nodes: ['second', 'node-1'],
    kubectl: async (...args) => await machines.kubectl('first', ...args),
    outside: async (program, ...args) => await machines.within('first', program, ...args),
  });
});
