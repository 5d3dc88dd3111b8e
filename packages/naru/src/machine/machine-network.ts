import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { promisify } from 'node:util';
import type { HostPort } from '@naru/component';
import { removeRoutes, setRoute } from '@naru/node';
import { closeEgress, openEgress } from './egress.ts';
import { restoreSettings } from './kernel-settings.ts';
import { closeToMachines, openToMachines } from './neighbours.ts';
import { namespaceFile, type ContainerNetwork, type ContainerNode } from './container-network.ts';

const run = promisify(execFile);

async function ip(...args: readonly string[]): Promise<void> {
  await run('ip', args);
}

async function sysctl(namespace: string, setting: string): Promise<void> {
  // Not `ip netns exec`, which mounts /sys anew.
  await run('nsenter', [`--net=${namespaceFile(namespace)}`, 'sysctl', '-qw', setting]);
}

/** Ranges whose addresses belong to Services. */
export const serviceRanges = (
  network: Pick<ContainerNetwork, 'serviceCidr' | 'loadBalancerCidr'>,
): readonly string[] => [network.serviceCidr, network.loadBalancerCidr];

interface WaysOut {
  /** Where the machine's processes in nodes ask for names, when these have a way out; undefined: they have none. */
  readonly dns: HostPort | undefined;
  /** Where this machine listens for others that are nodes, too; undefined: there are none. */
  readonly machines: string | undefined;
}

/** Makes what of the network is not there yet. Rejects with the words of the command that failed. */
export async function createNetwork(network: ContainerNetwork, { dns, machines }: WaysOut): Promise<void> {
  await createSwitch(network);
  for (const node of network.nodes) await createNode(network, node);
  if (dns !== undefined) await openEgress(network, dns);
  if (machines !== undefined) await openToMachines(network, machines);
  // Whoever a Service's address belongs to, it never leaves the machine.
  for (const cidr of serviceRanges(network)) await setRoute({ cidr, src: network.hostAddress });
}

async function createSwitch({ switchNamespace, hostInterface, hostAddress }: ContainerNetwork): Promise<void> {
  if (existsSync(namespaceFile(switchNamespace))) return;
  await ip('netns', 'add', switchNamespace);
  await ip('-n', switchNamespace, 'link', 'add', 'br0', 'type', 'bridge');
  await ip('-n', switchNamespace, 'link', 'set', 'br0', 'up');
  // What passes the bridge is the nodes' business alone, not this machine's firewall's. Without br_netfilter it is anyway.
  await sysctl(switchNamespace, 'net.bridge.bridge-nf-call-iptables=0').catch(() => undefined);
  await connect(switchNamespace, { port: 'host', link: hostInterface, namespace: undefined });
  await ip('addr', 'add', `${hostAddress}/24`, 'dev', hostInterface);
  await ip('link', 'set', hostInterface, 'up');
}

/** A cable from the bridge to an interface `link` of a namespace, or of the machine. */
async function connect(
  switchNamespace: string,
  { port, link, namespace }: { readonly port: string; readonly link: string; readonly namespace: string | undefined },
): Promise<void> {
  const there = namespace === undefined ? [] : ['netns', namespace];
  await ip('link', 'add', link, ...there, 'type', 'veth', 'peer', 'name', port, 'netns', switchNamespace);
  await ip('-n', switchNamespace, 'link', 'set', port, 'master', 'br0', 'up');
}

async function createNode(network: ContainerNetwork, node: ContainerNode): Promise<void> {
  const { namespace, name, address } = node;
  const inNode = async (...args: readonly string[]): Promise<void> => await ip('-n', namespace, ...args);
  if (!existsSync(namespaceFile(namespace))) {
    await ip('netns', 'add', namespace);
    await inNode('link', 'set', 'lo', 'up');
    await connect(network.switchNamespace, { port: name, link: 'eth0', namespace });
    await inNode('addr', 'add', `${address}/24`, 'dev', 'eth0');
    await inNode('link', 'set', 'eth0', 'up');
    await sysctl(namespace, 'net.ipv4.ip_forward=1');
    // Between pods of one node, answers of a Service pass the bridge alone: they need the rules that gave it its address.
    await run('modprobe', ['br_netfilter']).catch(() => undefined);
    await sysctl(namespace, 'net.bridge.bridge-nf-call-iptables=1');
    for (const cidr of serviceRanges(network))
      await inNode('route', 'replace', 'local', cidr, 'dev', 'lo', 'src', address);
  }
}

/** Removes all that `createNetwork` makes, as far as it is there. */
export async function removeNetwork(network: ContainerNetwork): Promise<void> {
  const ignore = (): void => undefined;
  // kube-proxy leaves its routes to pods when it stops.
  for (const cidr of [...serviceRanges(network), network.podCidr]) await removeRoutes(cidr);
  await closeEgress(network);
  await closeToMachines(network);
  await restoreSettings(network.runFolder);
  // The other end of its cable goes with it, and the routes by it.
  await ip('link', 'del', network.hostInterface).catch(ignore);
  for (const name of [...network.nodes.map(({ namespace }) => namespace), network.switchNamespace])
    if (existsSync(namespaceFile(name))) await ip('netns', 'del', name);
}
