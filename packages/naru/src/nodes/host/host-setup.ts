/**
 * Sets up and releases the host resources of a node that runs directly in the host's network namespace: a joined node, or the node
 * of `naru up --host-node` or `--container-runtime-endpoint`.
 */
import { existsSync } from 'node:fs';
import { familyOf, formatCidr, hostCidrOf, splitDualStack } from '@naru/api';
import { messageOf } from '@naru/component';
import { removeRoutes, runProgram } from '@naru/node';
import type { HostContext } from '../../base/terminal.ts';
import { ContainerRuntimes, requireContainers } from '../../host/containerd/container-runtimes.ts';
import { containerdImages } from '../../host/containerd/containerd-images.ts';
import { removeSourceAddressFilter } from '../../host/containerd/source-address-filter.ts';
import { killStrayContainers } from '../../host/containerd/stray-containers.ts';
import { addressOf } from '../../host/host-addresses.ts';
import { setUpHost, type HostParts } from '../../host/host-keeper.ts';
import { claimedRanges, claimMachine, refuseOtherOwner } from '../../host/machine-claim.ts';
import {
  addRoutes,
  readInterface,
  serviceRoutes,
  setUpInterface,
  withAddressOfFamily,
} from '../../host/network/addresses.ts';
import { addRules, iptablesOf, removeRules, rulesIn, type Rule } from '../../host/network/firewall.ts';
import { enableForwarding, restoreSysctls, setSysctl } from '../../host/network/kernel-settings.ts';
import { describeFirewalls } from '../../host/network/other-firewalls.ts';
import { controlPlanePorts, gatewayRules, inputRules, poolRules } from '../../host/network/own-ports.ts';
import { componentCommand } from '../../host/processes/component-command.ts';
import { missingAsRoot, missingForHostRuntime, missingForImagesIn, refuseMissing } from '../../host/requirements.ts';
import { listRanges } from '../../spec/address-ranges.ts';
import type { ClusterNetwork } from '../../spec/container-network.ts';
import { containerdSocket } from '../../spec/host-runtime.ts';
import type { AddressRanges } from '../../spec/options.ts';
import { KUBELET_PORT } from '../../spec/ports.ts';
import { adoptVolumes } from '../../state/volume-directories.ts';
import { keepHost, releasedAtExit, releaseResources, removeRunDir, type NodeHost } from '../node-host.ts';
import { nodeIpsOf, type HostNode } from './host-node.ts';
import { imageStoreOf, prepareHostRuntime, removeFromHostRuntime } from './node-resources.ts';
import { restorePodRules } from './pod-rules.ts';

/**
 * Accepts forwarded pod traffic, and masquerades it when it leaves the pod CIDR, since outside hosts have no route to pod IPs. Pods
 * may also reach the kubelet and the control plane on this host.
 */
function rulesOf(node: HostNode, network: AddressRanges & Pick<ClusterNetwork, 'cni'>): readonly Rule[] {
  const { bridge, portBase, loadBalancerPool } = node;
  const withIngress = portBase === undefined ? [] : splitDualStack(nodeIpsOf(node));
  const ofBalancers = [...poolRules(loadBalancerPool), ...gatewayRules(withIngress)];
  if (network.cni === 'none') return ofBalancers;
  const ports = [`${KUBELET_PORT}/tcp`, ...(portBase === undefined ? [] : controlPlanePorts(portBase))];
  const ofPods = splitDualStack(network.podCidr).flatMap((podCidr) => [
    ...inputRules(familyOf(podCidr), bridge, ports),
    ...rulesIn(familyOf(podCidr), [
      `FORWARD -i ${bridge} -j ACCEPT`,
      `FORWARD -o ${bridge} -j ACCEPT`,
      // A NodePort's traffic for a pod on another machine does not cross the bridge.
      `FORWARD -d ${podCidr} -m conntrack --ctstate DNAT -j ACCEPT`,
      `FORWARD -s ${podCidr} -m conntrack --ctstate DNAT -j ACCEPT`,
      `POSTROUTING -t nat -s ${podCidr} ! -d ${podCidr} ! -o ${bridge} -j MASQUERADE`,
    ]),
  ]);
  return [...ofBalancers, ...ofPods];
}

function hostParts(node: HostNode): HostParts {
  const { runFolder, localInterface, gateway, bridge, network } = node;
  return {
    async sysctls() {
      const written: boolean[] = [];
      for (const cidr of splitDualStack(network.podCidr))
        written.push(await enableForwarding(familyOf(cidr), runFolder));
      if (!existsSync('/proc/sys/net/bridge')) await runProgram('modprobe', ['br_netfilter']).catch(() => undefined);
      // Service replies between pods on one node cross only the bridge, and must pass through netfilter to have their DNAT reversed.
      written.push(await setSysctl('net.bridge.bridge-nf-call-iptables', runFolder));
      // NetworkPolicies must also see IPv6 between pods, which have link-local addresses.
      written.push(await setSysctl('net.bridge.bridge-nf-call-ip6tables', runFolder));
      return written.includes(true);
    },
    interface: async () =>
      localInterface !== undefined &&
      (await setUpInterface({
        ...localInterface,
        // A bridge without ports, because not every kernel has the dummy driver.
        create: async () => await runProgram('ip', ['link', 'add', localInterface.name, 'type', 'bridge']),
        toCidr: (address) => hostCidrOf(address),
      })),
    async routes() {
      const toNodes = withAddressOfFamily(splitDualStack(network.nodeCidr), splitDualStack(gateway));
      const own = splitDualStack(nodeIpsOf(node));
      return await addRoutes([...toNodes.map(([cidr, via]) => ({ cidr, via })), ...serviceRoutes(network, own)]);
    },
    'firewall rules': async () => await addRules(rulesOf(node, network), bridge),
  };
}

/** A worker's gateway to the first machine's nodes; undefined if it is known only by a name that no longer resolves. */
async function gatewayOf({ gateway, network, server }: HostNode, { print }: HostContext): Promise<string | undefined> {
  try {
    return server === undefined ? gateway : (network.nodeGateway ?? (await addressOf(server)));
  } catch (error) {
    print(`${messageOf(error)}; the nodes on that machine are unreachable until this node restarts`);
    return undefined;
  }
}

async function diagnose(node: HostNode, env: NodeJS.ProcessEnv): Promise<readonly string[]> {
  const { bridge, portBase, hostRuntime, network } = node;
  const missing = hostRuntime === undefined ? missingAsRoot(env) : missingForHostRuntime(env);
  if (network.cni === 'none') return missing;
  const isDown = (await readInterface(bridge))?.isUp === false;
  return [
    ...missing,
    ...(isDown ? [`the pods' bridge ${bridge} is down. To bring it up: sudo ip link set ${bridge} up`] : []),
    ...(await describeFirewalls(bridge, portBase === undefined ? ['forward'] : ['input', 'forward'], { isNode: true })),
  ];
}

export function hostNodeHost(node: HostNode, context: HostContext): NodeHost {
  const { env, print } = context;
  const { name, runFolder, dataDir, hostRuntime, registries, network } = node;
  const { cni } = network;
  const isWorker = node.portBase === undefined;
  const wish = isWorker ? '`naru join`' : '--host-node';
  const claimant = { runDir: runFolder, dataDir, ranges: network };
  const remover = async (): Promise<() => Promise<void>> => {
    const kubeProxy = (await componentCommand(print))('kube-proxy');
    return async () => await removeAll(node, kubeProxy);
  };
  return {
    check() {
      if (hostRuntime === undefined)
        refuseMissing(wish, [...missingAsRoot(env), ...missingForImagesIn(node.containerdDir, registries)]);
      refuseOtherOwner(claimant);
    },
    async prepare() {
      const plugins = hostRuntime === undefined ? requireContainers(env, wish) : undefined;
      const remove = await remover();
      await claimMachine(claimant, remove);
      const parts = hostParts({ ...node, gateway: await gatewayOf(node, context) });
      await setUpHost(parts);
      if (hostRuntime !== undefined) await prepareHostRuntime(hostRuntime, node, print);
      const runtimes = plugins && (await ContainerRuntimes.prepare([node], { plugins, cni, registries, print }));
      // Only now: a failure above must not kill the pods that an earlier supervisor has left running.
      const resources = releasedAtExit(claimant, remove);
      if (runtimes) resources.use(runtimes);
      const ofPods =
        runtimes && cni !== 'none' ? { 'rules for running pods': async () => await restorePodRules(node) } : {};
      return keepHost(
        resources,
        { parts: { ...parts, ...ofPods }, diagnose: async () => await diagnose(node, env) },
        print,
      );
    },
    release: async () => await releaseResources(claimant, await remover()),
    adoptVolumes: async () => await adoptVolumes(dataDir, isWorker ? 'node' : 'node-1'),
    removePods: async (processes) => await removeFromHostRuntime(node, processes, context),
    async imageStores() {
      if (hostRuntime !== undefined) return [imageStoreOf(name, hostRuntime)];
      refuseOtherOwner(claimant);
      return await Promise.resolve([containerdImages(name, containerdSocket(runFolder))]);
    },
  };
}

async function removeAll(node: HostNode, kubeProxy: readonly string[]): Promise<void> {
  const { bridge, runFolder, cgroup, dataDir } = node;
  const ignore = (): void => undefined;
  const network = { ...node.network, ...claimedRanges(runFolder) };
  await killStrayContainers(node);
  const podCidrs = splitDualStack(network.podCidr);
  for (const { cidr } of listRanges(network)) await removeRoutes(formatCidr(cidr));
  await removeRules(rulesOf(node, network), bridge);
  const [program = '', ...first] = kubeProxy;
  await runProgram(program, [...first, '--cleanup']).catch(ignore);
  await runProgram('ip', ['link', 'del', bridge]).catch(ignore);
  await removeSourceAddressFilter();
  if (node.localInterface !== undefined)
    await runProgram('ip', ['link', 'del', node.localInterface.name]).catch(ignore);
  for (const cidr of podCidrs) await removeHostPortChains(iptablesOf[familyOf(cidr)]);
  await restoreSysctls(runFolder);
  await removeRunDir({ runDir: runFolder, dataDir }, cgroup);
}

/** Removes the iptables chains that the CNI portmap plugin leaves behind after the last hostPort is gone. */
async function removeHostPortChains(iptables: string): Promise<void> {
  const { stdout } = await runProgram(iptables, ['-w', '-t', 'nat', '-S']).catch(() => ({ stdout: '' }));
  const lines = stdout.split('\n');
  const chains = lines.flatMap((line) => /^-N (CNI-HOSTPORT-\S+)/u.exec(line)?.[1] ?? []);
  const isUsed = lines.some((line) => line.startsWith('-A CNI-HOSTPORT-DNAT '));
  if (chains.length === 0 || isUsed) return;
  const jumps = lines.filter((line) => / -j CNI-HOSTPORT-/u.test(line)).map((line) => line.replace(/^-A/u, '-D'));
  const text = ['*nat', ...jumps, ...chains.map((chain) => `-F ${chain}`), ...chains.map((chain) => `-X ${chain}`)];
  const input = `${text.join('\n')}\nCOMMIT\n`;
  await runProgram(`${iptables}-restore`, ['-w', '5', '--noflush'], { input }).catch(() => undefined);
}
