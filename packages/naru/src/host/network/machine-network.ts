import { existsSync } from 'node:fs';
import { allAddresses, splitDualStack } from '@naru/api';
import { announcementTag, removeAnnouncements, removeRoutes, runProgram, setRoute } from '@naru/node';
import {
  namespaceFile,
  primaryHostAddress,
  type ContainerNetwork,
  type ContainerNode,
  type Link,
} from '../../spec/container-network.ts';
import { addAddress, addHostAddresses, serviceRanges, withAddressOfFamily } from './addresses.ts';
import { closeEgress, openEgress } from './egress.ts';
import { iptablesOf } from './firewall.ts';
import { closeToJoinedHosts, openToJoinedHosts, routeNodesToLan } from './joined-hosts.ts';
import { forwardingOf, restoreSysctls, setSysctl } from './kernel-settings.ts';
import { redirectHostDns, writeResolvConf } from './node-resolver.ts';

async function ip(...args: readonly string[]): Promise<void> {
  await runProgram('ip', args);
}

async function sysctl(namespace: string, ...settings: readonly string[]): Promise<void> {
  // Use nsenter, because `ip netns exec` remounts /sys.
  await runProgram('nsenter', [`--net=${namespaceFile(namespace)}`, 'sysctl', '-qw', ...settings]);
}

const onLink = ({ nodeCidr }: Link, address: string): string => address + nodeCidr.slice(nodeCidr.indexOf('/'));

interface ExternalAccess {
  /** The port of cluster-dns. */
  readonly dnsPort: number;
  readonly hasEgress: boolean;
  /** Network plugins find a node's interface by its default route. Without egress, that route leads nowhere. */
  readonly needsDefaultRoute?: boolean;
  /** The address on which this host listens for joined nodes; undefined if the cluster is not joinable. */
  readonly machines: string | undefined;
  /** This host's address on the network of the load balancer pool, if there is a pool. */
  readonly poolHost?: string | undefined;
}

/** Creates the missing parts of the node network. Rejects with the error message of the command that failed. */
export async function createNetwork(network: ContainerNetwork, access: ExternalAccess): Promise<void> {
  const { dnsPort, hasEgress, machines, poolHost } = access;
  const { links, hostInterface, runFolder } = network;
  await createSwitch(network);
  for (const link of links) {
    for (const args of addHostAddresses(link, hostInterface, (address) => onLink(link, address))) await ip(...args);
    // The host's kube-proxy binds Service addresses, for which a local route is enough only in IPv4.
    if (link.family === 'IPv6') await setSysctl('net.ipv6.ip_nonlocal_bind', runFolder);
  }
  for (const [i, node] of network.nodes.entries()) {
    await createNode(network, node, i);
    if (access.needsDefaultRoute === true && !hasEgress)
      for (const { family, unusedAddress } of links)
        await ip('-n', node.namespace, 'route', 'replace', allAddresses[family], 'via', unusedAddress);
    await redirectHostDns(node, { host: primaryHostAddress(network), port: dnsPort });
  }
  await writeResolvConf(network);
  if (hasEgress) await openEgress(network, dnsPort);
  if (machines !== undefined) await openToJoinedHosts(network, machines);
  // A node's own processes need a route to a load balancer address, before its rules can translate it.
  if (poolHost !== undefined) await routeNodesToLan(network, poolHost);
  // Route the Service ranges locally, so that packets for them never leave the host.
  const own = links.map(({ hostAddress }) => hostAddress);
  for (const [cidr, src] of withAddressOfFamily(serviceRanges(network), own)) await setRoute({ cidr, src });
}

async function createSwitch({ switchNamespace, hostInterface }: ContainerNetwork): Promise<void> {
  if (existsSync(namespaceFile(switchNamespace))) return;
  await ip('netns', 'add', switchNamespace);
  await ip('-n', switchNamespace, 'link', 'add', 'br0', 'type', 'bridge');
  await ip('-n', switchNamespace, 'link', 'set', 'br0', 'up');
  // Keep traffic between nodes out of netfilter. This fails without br_netfilter, where bridged traffic bypasses it anyway.
  const unfiltered = Object.values(iptablesOf).map((name) => `net.bridge.bridge-nf-call-${name}=0`);
  await sysctl(switchNamespace, ...unfiltered).catch(() => undefined);
  await connect(switchNamespace, { port: 'host', link: hostInterface, namespace: undefined });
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

/** Without duplicate address detection, the first pod can reach its gateway at once. */
const nodeSettings = {
  IPv4: [`${forwardingOf.IPv4}=1`],
  IPv6: [`${forwardingOf.IPv6}=1`, 'net.ipv6.conf.default.accept_dad=0'],
} as const;

async function createNode(network: ContainerNetwork, { namespace, name }: ContainerNode, index: number): Promise<void> {
  const { links } = network;
  const addressIn = (link: Link): string => link.nodeAddresses[index] ?? '';
  const inNode = async (...args: readonly string[]): Promise<void> => await ip('-n', namespace, ...args);
  if (!existsSync(namespaceFile(namespace))) {
    await ip('netns', 'add', namespace);
    await inNode('link', 'set', 'lo', 'up');
    await sysctl(namespace, ...links.flatMap(({ family }) => nodeSettings[family]));
    await connect(network.switchNamespace, { port: name, link: 'eth0', namespace });
    for (const link of links) await inNode(...addAddress(onLink(link, addressIn(link)), 'eth0'));
    await inNode('link', 'set', 'eth0', 'up');
    // Service replies between pods on one node cross only the bridge, and must pass through netfilter to have their DNAT
    // reversed.
    await runProgram('modprobe', ['br_netfilter']).catch(() => undefined);
    await sysctl(namespace, 'net.bridge.bridge-nf-call-iptables=1');
    // With local routes, traffic to an unassigned address is refused and never leaves the host.
    for (const [cidr, src] of withAddressOfFamily(serviceRanges(network), links.map(addressIn)))
      await inNode('route', 'replace', 'local', cidr, 'dev', 'lo', 'src', src);
  }
  // A namespace that an earlier release created lacks the rest.
  // NetworkPolicies must also see IPv6 between pods, which have link-local addresses.
  await sysctl(namespace, 'net.bridge.bridge-nf-call-ip6tables=1');
}

/** Removes everything that `createNetwork` creates, skipping parts that do not exist. */
export async function removeNetwork(network: ContainerNetwork): Promise<void> {
  const ignore = (): void => undefined;
  // Include the pod CIDR, because kube-proxy does not remove its pod routes when it stops.
  for (const cidr of [...serviceRanges(network), ...splitDualStack(network.podCidr)]) await removeRoutes(cidr);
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
