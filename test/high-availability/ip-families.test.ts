// Machines that join a cluster with IPv6. They are network namespaces on one switch; nothing leaves this machine.
import t from '@naru/testkit/tap';
import { loadBusybox } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { testIpFamilies } from '../containers/ip-families.ts';
import { startMachines } from '../containers/machines.ts';

await requireContainerd(t);

const names = ['first', 'second'] as const;
const { machines, portBase } = await startMachines(t, names);
const addIpv6 = async (machine: string): Promise<string> => {
  const address = `2001:db8::${machines.addressOf(machine).split('.')[3]}/64`;
  return await machines.within(machine, 'ip', 'address', 'replace', address, 'dev', 'eth0', 'nodad');
};
const state = async (machine: string): Promise<string> => {
  const ipv6 =
    'ip -6 route show table all proto 110; ip6tables -S; sysctl net.ipv6.conf.all.forwarding net.ipv6.ip_nonlocal_bind';
  return (await machines.networkStateOf(machine)) + (await machines.within(machine, 'sh', '-ec', ipv6));
};
const before = await state('second');

for (const [ipFamily, families, role] of [
  ['dual', ['IPv4', 'IPv6'], []],
  ['ipv6', ['IPv6'], ['--control-plane']],
] as const)
  await t.test(`${ipFamily}: a machine joins ${role.length === 0 ? 'as a node' : 'the control plane'}`, async (t) => {
    await addIpv6('first');
    await machines.within('second', 'ip', '-6', 'address', 'flush', 'dev', 'eth0', 'scope', 'global');
    const flags = ['--kv=1', '--apiservers=1', '--nodes=1', '--runtime=containerd', `--ip-family=${ipFamily}`];
    await machines.naru(
      'first',
      'up',
      '--detach',
      `--port-base=${portBase}`,
      `--listen=${machines.addressOf('first')}`,
      ...flags,
    );
    const [, ...join] = (await machines.naru('first', 'token', 'create', ...role)).trim().split(' ');
    const joinSecond = async (): Promise<string> =>
      await machines.naru('second', ...join, '--detach', '--node-name=second');
    await t.rejects(joinSecond(), { message: /has no global or unique local IPv6 address/u });
    await addIpv6('second');
    await joinSecond();
    for (const each of names) await loadBusybox(async (...args) => await machines.naru(each, ...args));
    await testIpFamilies(t, {
      families,
      // A policy always admits a pod's own node, and a control-plane machine runs an ingress.
      nodes: role.length === 0 ? ['second', 'node-1'] : ['node-1', 'second'],
      isIngressNode: role.length > 0,
      kubectl: async (...args) => await machines.kubectl('first', ...args),
      outside: async (program, ...args) => await machines.within('first', program, ...args),
    });
    for (const each of names.toReversed()) await machines.naru(each, 'reset');
    t.equal(await state('second'), before);
  });
