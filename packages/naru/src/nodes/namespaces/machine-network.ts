import { existsSync } from 'node:fs';
import { allAddresses, splitDualStack } from '@naru/api';
import { announcementTag, removeAnnouncements, removeRoutes, runProgram } from '@naru/node';
import type { HostParts } from '../../host/host-keeper.ts';
import {
  addAddress,
  addRoutes,
  serviceRanges,
  serviceRoutes,
  setUpInterface,
  withAddressOfFamily,
} from '../../host/network/addresses.ts';
import { addRules, iptablesOf, removeRules, type Rule } from '../../host/network/firewall.ts';
import { enableForwarding, forwardingOf, restoreSysctls, setSysctl } from '../../host/network/kernel-settings.ts';
import { describeBlockedInput, describeFirewalls, isBlockedFrom } from '../../host/network/other-firewalls.ts';
import { controlPlanePorts, inputRules } from '../../host/network/own-ports.ts';
import {
  namespaceFile,
  primaryHostAddress,
  type ContainerNetwork,
  type ContainerNode,
  type Link,
} from '../../spec/container-network.ts';
import { portOffsets } from '../../spec/ports.ts';
import { egressRules, routeNodesOut } from './egress.ts';
import { joinedHostRules, lanOf, routeNodesTo } from './joined-hosts.ts';
import { redirectHostDns, writeResolvConf } from './node-resolver.ts';

async function ip(...args: readonly string[]): Promise<void> {
  await runProgram('ip', args);
}

async function sysctl(namespace: string, ...settings: readonly string[]): Promise<void> {
  // Use nsenter, because `ip netns exec` remounts /sys.
  await runProgram('nsenter', [`--net=${namespaceFile(namespace)}`, 'sysctl', '-qw', ...settings]);
}

const onLink = ({ nodeCidr }: Link, address: string): string => address + nodeCidr.slice(nodeCidr.indexOf('/'));

export interface ExternalAccess {
  readonly portBase: number;
  /** False if the cluster has a network namespace to itself, without root or in Docker. */
  readonly sharesFirewall: boolean;
  readonly hasEgress: boolean;
  /** Network plugins find a node's interface by its default route. Without egress, that route leads nowhere. */
  readonly needsDefaultRoute?: boolean;
  /** The address on which this host listens for joined nodes; undefined until the cluster's first token makes it joinable. */
  readonly machines: () => Promise<string | undefined>;
  /** This host's address on the network of the load balancer pool, if there is a pool. */
  readonly poolHost?: string | undefined;
}

/** Creates the missing namespaces, which no other program changes. Rejects with the error message of the command that failed. */
export async function createNamespaces(network: ContainerNetwork, access: ExternalAccess): Promise<void> {
  const dnsPort = access.portBase + portOffsets.clusterDns;
  await createSwitch(network);
  for (const [i, node] of network.nodes.entries()) {
    await createNode(network, node, i);
    if (access.needsDefaultRoute === true && !access.hasEgress)
      for (const { family, unusedAddress } of network.links)
        await ip('-n', node.namespace, 'route', 'replace', allAddresses[family], 'via', unusedAddress);
    await redirectHostDns(node, { host: primaryHostAddress(network), port: dnsPort });
  }
  if (access.hasEgress) await routeNodesOut(network, dnsPort);
}

const ownPortRules = ({ links, hostInterface }: ContainerNetwork, portBase: number): readonly Rule[] =>
  links.flatMap(({ family }) => inputRules(family, hostInterface, controlPlanePorts(portBase)));

const forwards = async ({ hasEgress, machines }: ExternalAccess): Promise<boolean> =>
  hasEgress || (await machines()) !== undefined;

/** What the nodes need in the host's own namespace, and what follows from its networks. */
export function hostParts(network: ContainerNetwork, access: ExternalAccess): HostParts {
  const { links, hostInterface: name, runFolder, switchNamespace } = network;
  const routed = new Set<string>();
  return {
    interface: async () =>
      await setUpInterface({
        name,
        links,
        create: async () => await connect(switchNamespace, { port: 'host', link: name, namespace: undefined }),
        toCidr: (address, link) => onLink(link, address),
      }),
    async sysctls() {
      const written: boolean[] = [];
      for (const { family } of links) {
        // The host's kube-proxy binds Service addresses, for which a local route is enough only in IPv4.
        if (family === 'IPv6') written.push(await setSysctl('net.ipv6.ip_nonlocal_bind', runFolder));
        if (await forwards(access)) written.push(await enableForwarding(family, runFolder));
      }
      return written.includes(true);
    },
    async 'firewall rules'() {
      const rules = [
        access.sharesFirewall ? ownPortRules(network, access.portBase) : [],
        access.hasEgress ? egressRules(network) : [],
        (await access.machines()) === undefined ? [] : joinedHostRules(network),
      ];
      return await addRules(rules.flat(), name);
    },
    async routes() {
      // A node's own processes need a route to a load balancer address, before its rules can translate it.
      const listen = (await access.machines()) ?? access.poolHost;
      const unrouted = (listen === undefined ? [] : lanOf(listen)).filter((cidr) => !routed.has(cidr));
      await routeNodesTo(network, unrouted);
      for (const cidr of unrouted) routed.add(cidr);
      const own = links.map(({ hostAddress }) => hostAddress);
      return await addRoutes(serviceRoutes(network, own));
    },
    'resolv.conf': async () => await writeResolvConf(network),
  };
}

/** Describes lost namespaces, and firewalls that keep the nodes from the host or from other networks. */
export async function diagnoseNetwork(network: ContainerNetwork, access: ExternalAccess): Promise<readonly string[]> {
  const { hostInterface, hostAddress, nodes, switchNamespace } = network;
  const namespaces = [switchNamespace, ...nodes.map(({ namespace }) => namespace)];
  const lost = namespaces.filter((each) => !existsSync(namespaceFile(each)));
  if (lost.length > 0)
    return [`the network namespace ${lost.join(', ')} was deleted; run \`naru down\`, then \`naru up\``];
  if (!access.sharesFirewall) return [];
  const api = { host: hostAddress, port: access.portBase + portOffsets.apiserver };
  const isBlocked = nodes[0] !== undefined && (await isBlockedFrom(nodes[0].namespace, api));
  const hooks = [...(isBlocked ? ['input' as const] : []), ...((await forwards(access)) ? ['forward' as const] : [])];
  const firewalls = await describeFirewalls(hostInterface, hooks);
  return isBlocked && firewalls.length === 0 ? [describeBlockedInput(hostInterface, api)] : firewalls;
}

async function createSwitch({ switchNamespace }: ContainerNetwork): Promise<void> {
  if (existsSync(namespaceFile(switchNamespace))) return;
  await ip('netns', 'add', switchNamespace);
  await ip('-n', switchNamespace, 'link', 'add', 'br0', 'type', 'bridge');
  await ip('-n', switchNamespace, 'link', 'set', 'br0', 'up');
  // Keep traffic between nodes out of netfilter. This fails without br_netfilter, where bridged traffic bypasses it anyway.
  const unfiltered = Object.values(iptablesOf).map((name) => `net.bridge.bridge-nf-call-${name}=0`);
  await sysctl(switchNamespace, ...unfiltered).catch(() => undefined);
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
    // NetworkPolicies must also see IPv6 between pods, which have link-local addresses.
    await sysctl(namespace, 'net.bridge.bridge-nf-call-ip6tables=1');
    // With local routes, traffic to an unassigned address is refused and never leaves the host.
    for (const [cidr, src] of withAddressOfFamily(serviceRanges(network), links.map(addressIn)))
      await inNode('route', 'replace', 'local', cidr, 'dev', 'lo', 'src', src);
  }
}

/** Removes everything that `createNamespaces` and `hostParts` create, skipping parts that do not exist. */
export async function removeNetwork(network: ContainerNetwork, portBase: number): Promise<void> {
  const ignore = (): void => undefined;
  // Include the pod CIDR, because kube-proxy does not remove its pod routes when it stops.
  for (const cidr of [...serviceRanges(network), ...splitDualStack(network.podCidr)]) await removeRoutes(cidr);
  // A killed kube-proxy leaves these behind.
  await removeAnnouncements(announcementTag(network.hostAddress));
  const rules = [ownPortRules(network, portBase), egressRules(network), joinedHostRules(network)];
  await removeRules(rules.flat(), network.hostInterface);
  await restoreSysctls(network.runFolder);
  // Deleting the veth also deletes its peer and the routes through it.
  await ip('link', 'del', network.hostInterface).catch(ignore);
  for (const name of [...network.nodes.map(({ namespace }) => namespace), network.switchNamespace])
    if (existsSync(namespaceFile(name))) await ip('netns', 'del', name);
}
