// Workers in two networks behind a router that knows no pod address. The pod network is VXLAN, directly and inside WireGuard.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { KubeList, Node } from '@naru/api';
import { eventually } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { ensureNetworkProgram } from '../../scripts/programs.ts';
import { loadBusybox } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { startMachines } from '../containers/machines.ts';
import { networkPlugin, webServerOn } from '../containers/network-plugin.ts';
import { documented } from '../high-availability/manual-commands.ts';

const patient = { deadlineMs: 120_000 };
const nodes = ['server', 'east', 'west'] as const;
type Name = (typeof nodes)[number];
const networks = { server: '198.51.100', east: '203.0.113', west: '192.0.2' };
const numberOf = (name: string): number => nodes.indexOf(name as Name) + 1;
const routedAddress = (name: Name): string => `${networks[name]}.1`;
const tunnelAddress = (name: Name): string => `10.10.0.${numberOf(name)}`;

await requireContainerd(t);
for (const name of ['wg', 'wireguard-go'] as const) await ensureNetworkProgram(name);
const { machines, dir } = await startMachines(t, [...nodes, 'router']);
const sh = async (machine: string, script: string): Promise<string> =>
  await machines.within(machine, 'sh', '-ec', script);
const kubectl = async (...args: readonly string[]): Promise<string> => await machines.kubectl('server', ...args);

async function bootBehindRouter(): Promise<void> {
  for (const name of nodes) {
    await machines.wipe(name);
    await machines.boot(name);
    await machines.overlaySystem(name);
    await sh(
      name,
      `ip address flush dev eth0; ip address add ${routedAddress(name)}/24 dev eth0
      ip route add default via ${networks[name]}.254`,
    );
  }
}

/** The server is the hub, and forwards between the workers. */
async function setUpWireGuard(): Promise<void> {
  for (const name of nodes)
    await sh(
      name,
      `(umask 077; wg genkey > ${name}.key); wg pubkey < ${name}.key > ${name}.pub
      wireguard-go wg0 > /dev/null 2>&1
      wg set wg0 private-key ${name}.key listen-port 51820
      ip address add ${tunnelAddress(name)}/24 dev wg0; ip link set wg0 up`,
    );
  for (const name of ['east', 'west'] as const) {
    await sh('server', `wg set wg0 peer $(cat ${name}.pub) allowed-ips ${tunnelAddress(name)}/32`);
    await sh(
      name,
      `wg set wg0 peer $(cat server.pub) allowed-ips 10.10.0.0/24 endpoint ${routedAddress('server')}:51820`,
    );
  }
  await sh('router', 'iptables -P FORWARD DROP; iptables -A FORWARD -p udp --dport 51820 -j ACCEPT');
}

async function joinWorker(name: Name): Promise<string> {
  const [, ...words] = (await machines.naru('server', 'token', 'create')).trim().split(' ');
  return (await machines.naruOutput(name, ...words, '--detach')).stderr;
}

/** Like flannel, it masquerades a host's own traffic to other nodes' pods. */
async function installVxlan(device: string, addressOf: (name: Name) => string): Promise<readonly object[]> {
  for (const name of nodes) {
    const peers = nodes.filter((each) => each !== name).map(addressOf);
    await sh(
      name,
      `ip link add vx0 type vxlan id 1 dstport 8472 dev ${device} local ${addressOf(name)}
      ip address add 172.16.0.${numberOf(name)}/24 dev vx0; ip link set vx0 up
      for peer in ${peers.join(' ')}; do bridge fdb append 00:00:00:00:00:00 dev vx0 dst $peer; done
      iptables -t nat -A POSTROUTING -o vx0 -j MASQUERADE`,
    );
  }
  const list = JSON.parse(await kubectl('get', 'nodes', '--output=json')) as KubeList<Node>;
  return networkPlugin(list, (name) => `172.16.0.${numberOf(name)}`);
}

async function testCluster(t: Test, device: string, addressOf: (name: Name) => string): Promise<void> {
  for (const name of ['east', 'west'] as const) t.equal(await joinWorker(name), '', `${name} joins without a warning`);
  for (const name of nodes) await loadBusybox(async (...args) => await machines.naru(name, ...args));
  t.equal(
    await kubectl('get', 'nodes', ...nodes, '-o', 'jsonpath={..addresses[0].address}'),
    nodes.map(addressOf).join(' '),
  );
  const items = [...(await installVxlan(device, addressOf)), ...nodes.flatMap(webServerOn)];
  writeFileSync(join(dir, 'objects.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
  await kubectl('apply', '-f', 'objects.json');
  await kubectl('create', 'ingress', 'west', '--rule=/*=west:80');
  await kubectl('wait', '--for=condition=Ready', 'nodes,pods', '--all', '--timeout=120s');

  const fetchFrom = async (pod: string, host: string): Promise<string> =>
    await eventually(async () => await kubectl('exec', pod, '--', 'timeout', '3', 'wget', '-qO-', host), patient);
  t.equal(await fetchFrom('east', await kubectl('get', 'pod', 'west', '-o', 'jsonpath={.status.podIP}')), 'west\n');
  t.equal(await fetchFrom('west', 'east.default'), 'east\n', 'Services and DNS work');
  t.equal(await fetchFrom('west', 'server.default'), 'server\n');
  await kubectl('exec', 'west', '--', 'sh', '-c', 'echo logged > /proc/1/fd/1');
  await eventually(async () => (await kubectl('logs', 'west')) === 'logged\n', patient);
  t.equal(
    await kubectl('get', '--raw=/api/v1/namespaces/default/pods/east/proxy/'),
    'east\n',
    'the API server reaches pods',
  );
  const viaIngress = async (): Promise<string> =>
    await sh('router', `curl -sSf -m 3 http://${routedAddress('server')}/`);
  t.equal(await eventually(viaIngress, patient), 'west\n', "the ingress serves the server's own network");
  for (const name of nodes) await machines.naru(name, 'status', '--check');
}

await t.test('a worker behind a router is warned that the built-in pod network cannot reach it', async (t) => {
  const addresses = nodes.map((name) => `ip address add ${networks[name]}.254/24 dev eth0`).join('\n');
  await sh(
    'router',
    `${addresses}\nsysctl -q net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0`,
  );
  await bootBehindRouter();
  await machines.naru('server', 'up', '--host-node', '--compact', '--detach');
  t.match(await joinWorker('east'), /^warning: 198\.51\.100\.1 is behind the router 203\.0\.113\.254, .* --cni none/u);
});

await t.test('VXLAN connects pods in routed networks', async (t) => {
  await bootBehindRouter();
  await machines.naru('server', ...(await documented('up --host-node --cni none --data-dir')));
  await testCluster(t, 'eth0', routedAddress);
});

await t.test('VXLAN connects pods over WireGuard', async (t) => {
  await bootBehindRouter();
  await setUpWireGuard();
  const command = await documented('up --host-node --cni none --listen', { '203.0.113.10': routedAddress('server') });
  await machines.naru('server', ...command);
  await testCluster(t, 'wg0', tunnelAddress);
});
