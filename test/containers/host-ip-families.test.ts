// Behavior that depends on the host's IP families, in a network namespace without a route out.
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { parseFlags } from '@naru/component';
import { runProgram } from '@naru/testkit';
import { flags, withNodeIP } from '../../packages/kubelet/src/flags.ts';
import { requireContainerd } from './container-cluster.ts';
import { enterPrivateNetwork } from './private-namespaces.ts';

await requireContainerd(t);
enterPrivateNetwork();

const sh = async (script: string): Promise<unknown> => await runProgram('sh', ['-ec', script]);

await t.test('the kubelet replaces an unspecified --node-ip with an address of that family', async (t) => {
  const resolve = async (ip: string): Promise<unknown> =>
    await withNodeIP(parseFlags(flags, ['--hostname-override=localhost', `--node-ip=${ip}`]));
  await t.rejects(resolve('::'), { message: /there is no default route/u });
  await sh(`ip link add eth0 up type veth peer name eth1; ip link set eth1 up
    ip addr add 192.0.2.1/24 dev eth0; ip addr add 2001:db8::1/64 dev eth0 nodad
    ip route add default dev eth0; ip -6 route add default dev eth0`);
  t.match(await resolve('::'), { 'node-ip': '2001:db8::1', address: '::' });
  t.match(await resolve('0.0.0.0'), { 'node-ip': '192.0.2.1', address: '0.0.0.0' });
});

await t.test('a host with IPv6 disabled refuses --ip-family', async (t) => {
  await sh('sysctl -w net.ipv6.conf.all.disable_ipv6=1');
  const main = join(import.meta.dirname, '..', '..', 'packages', 'naru', 'src', 'main.ts');
  const up = [main, 'up', '--runtime=containerd', '--ip-family=dual', `--data-dir=${t.testdir()}`];
  await t.rejects(runProgram(process.execPath, up), { message: /IPv6 is disabled: sudo sysctl -w/u });
});
