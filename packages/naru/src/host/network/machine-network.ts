import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { promisify } from 'node:util';
import type { HostPort } from '@naru/component';
import { announcementTag, removeAnnouncements, removeRoutes, setRoute } from '@naru/node';
import { namespaceFile, type ContainerNetwork, type ContainerNode } from '../../spec/container-network.ts';
import { closeEgress, openEgress } from './egress.ts';
import { closeToJoinedHosts, openToJoinedHosts, routeNodesToLan } from './joined-hosts.ts';
import { restoreSysctls } from './kernel-settings.ts';
import { redirectHostDns, writeResolvConf } from './node-resolver.ts';

const run = promisify(execFile);

async function ip(...args: readonly string[]): Promise<void> {
  await run('ip', args);
}

async function sysctl(namespace: string, setting: string): Promise<void> {
  // Use nsenter, because `ip netns exec` remounts /sys.
  await run('nsenter', [`--net=${namespaceFile(namespace)}`, 'sysctl', '-qw', setting]);
}

/** The CIDRs of ClusterIPs and LoadBalancer IPs. */
export const serviceRanges = (
  network: Pick<ContainerNetwork, 'serviceCidr' | 'loadBalancerCidr'>,
): readonly string[] => [network.serviceCidr, network.loadBalancerCidr];

interface ExternalAccess {
  /** The address of cluster-dns. */
  readonly dns: HostPort;
  readonly hasEgress: boolean;
  /** The address on which this host listens for joined nodes; undefined if the cluster is not joinable. */
  readonly machines: string | undefined;
  /** This host's address on the network of the load balancer pool, if there is a pool. */
  readonly poolHost?: string | undefined;
}

/** Creates the missing parts of the node network. Rejects with the error message of the command that failed. */
export async function createNetwork(network: ContainerNetwork, access: ExternalAccess): Promise<void> {
  const { dns, hasEgress, machines, poolHost } = access;
  await createSwitch(network);
  await ip('addr', 'replace', `${network.ingressAddress}/24`, 'dev', network.hostInterface);
  for (const node of network.nodes) await createNode(network, node, dns);
  await (hasEgress ? openEgress(network, dns) : writeResolvConf(network));
  if (machines !== undefined) await openToJoinedHosts(network, machines);
  // A node's own processes need a route to a load balancer address, before its rules can translate it.
  if (poolHost !== undefined) await routeNodesToLan(network, poolHost);
  // Route the Service ranges locally, so that packets for them never leave the host.
  for (const cidr of serviceRanges(network)) await setRoute({ cidr, src: network.hostAddress });
}

async function createSwitch({ switchNamespace, hostInterface, hostAddress }: ContainerNetwork): Promise<void> {
  if (existsSync(namespaceFile(switchNamespace))) return;
  await ip('netns', 'add', switchNamespace);
  await ip('-n', switchNamespace, 'link', 'add', 'br0', 'type', 'bridge');
  await ip('-n', switchNamespace, 'link', 'set', 'br0', 'up');
  // Keep traffic between nodes out of netfilter. This fails without br_netfilter, where bridged traffic bypasses it anyway.
  await sysctl(switchNamespace, 'net.bridge.bridge-nf-call-iptables=0').catch(() => undefined);
  await connect(switchNamespace, { port: 'host', link: hostInterface, namespace: undefined });
  await ip('addr', 'add', `${hostAddress}/24`, 'dev', hostInterface);
  await ip('link', 'set', hostInterface, 'up');
}

/** Creates a veth pair from the bridge to the interface `link` in `namespace`, or on the host if that is undefined. */
async function connect(
  switchNamespace: string,
  { port, link, namespace }: { readonly port: string; readonly link: string; readonly namespace: string | undefined },
): Promise<void> {
  const there = namespace === undefined ? [] : ['netns', namespace];
  await ip('link', 'add', link, ...there, 'type', 'veth', 'peer', 'name', port, 'netns', switchNamespace);
  await ip('-n', switchNamespace, 'link', 'set', port, 'master', 'br0', 'up');
}

async function createNode(network: ContainerNetwork, node: ContainerNode, dns: HostPort): Promise<void> {
  const { namespace, name, address } = node;
  const inNode = async (...args: readonly string[]): Promise<void> => await ip('-n', namespace, ...args);
  if (!existsSync(namespaceFile(namespace))) {
    await ip('netns', 'add', namespace);
    await inNode('link', 'set', 'lo', 'up');
    await connect(network.switchNamespace, { port: name, link: 'eth0', namespace });
    await inNode('addr', 'add', `${address}/24`, 'dev', 'eth0');
    await inNode('link', 'set', 'eth0', 'up');
    await sysctl(namespace, 'net.ipv4.ip_forward=1');
    // Service replies between pods on one node cross only the bridge, and must pass through netfilter to have their DNAT
    // reversed.
    await run('modprobe', ['br_netfilter']).catch(() => undefined);
    await sysctl(namespace, 'net.bridge.bridge-nf-call-iptables=1');
    // With local routes, traffic to an unassigned address is refused and never leaves the host.
    for (const cidr of serviceRanges(network))
      await inNode('route', 'replace', 'local', cidr, 'dev', 'lo', 'src', address);
  }
  // A namespace that an earlier release created lacks the rest.
  // NetworkPolicies must also see IPv6 between pods, which have link-local addresses.
  await sysctl(namespace, 'net.bridge.bridge-nf-call-ip6tables=1');
  await redirectHostDns(node, dns);
}

/** Removes everything that `createNetwork` creates, skipping parts that do not exist. */
export async function removeNetwork(network: ContainerNetwork): Promise<void> {
  const ignore = (): void => undefined;
  // Include the pod CIDR, because kube-proxy does not remove its pod routes when it stops.
  for (const cidr of [...serviceRanges(network), network.podCidr]) await removeRoutes(cidr);
  // A killed kube-proxy leaves these behind.
  await removeAnnouncements(announcementTag(network.hostAddress));
  await closeEgress(network);
  await closeToJoinedHosts(network);
  await restoreSysctls(network.runFolder);
  // Deleting the veth also deletes its peer and the routes through it.
  await ip('link', 'del', network.hostInterface).catch(ignore);
  for (const name of [...network.nodes.map(({ namespace }) => namespace), network.switchNamespace])
    if (existsSync(namespaceFile(name))) await ip('netns', 'del', name);
}
