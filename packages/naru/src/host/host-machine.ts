/**
 * Sets up and releases the host resources of a node that runs directly in the host's network namespace: a joined node, or the node
 * of `naru up --container-runtime-endpoint`.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { removeCgroupOrSlice, removeRoutes, removeTree, restorePropagation, setRoute, unmountTree } from '@naru/node';
import { findLeftovers } from '../process/process-table.ts';
import type { HostNode } from '../spec/host-node.ts';
import { ContainerRuntimes, requireContainers } from './containerd/container-runtimes.ts';
import { killStrayContainers } from './containerd/stray-containers.ts';
import { claimMachine, isFromEarlierRelease, ownsMachine } from './machine-claim.ts';
import { addRules, removeRules, type Rule } from './network/firewall.ts';
import { enableSysctl, FORWARDING, restoreSysctls } from './network/kernel-settings.ts';
import { serviceRanges } from './network/machine-network.ts';
import { markRoutes } from './network/unmarked-routes.ts';
import { prepareHostRuntime } from './remote-runtime/node-resources.ts';

const run = promisify(execFile);
const BRIDGED = 'net.bridge.bridge-nf-call-iptables';

/**
 * Accepts forwarded pod traffic, and masquerades it when it leaves the pod CIDR, since outside hosts have no route to pod IPs.
 */
function rulesOf({ bridge, options: { network } }: HostNode): readonly Rule[] {
  const { podCidr } = network;
  return [
    `FORWARD -i ${bridge} -j ACCEPT`,
    `FORWARD -o ${bridge} -j ACCEPT`,
    `POSTROUTING -t nat -s ${podCidr} ! -d ${podCidr} ! -o ${bridge} -j MASQUERADE`,
  ];
}

export class JoinedMachine implements AsyncDisposable {
  readonly #node: HostNode;
  readonly #runtimes: ContainerRuntimes | undefined;
  readonly #kubeProxy: readonly string[];

  private constructor(node: HostNode, runtimes: ContainerRuntimes | undefined, kubeProxy: readonly string[]) {
    this.#node = node;
    this.#runtimes = runtimes;
    this.#kubeProxy = kubeProxy;
  }

  /**
   * Sets up routing to the cluster's other nodes, and prepares the container runtime.
   * @throws UsageError that lists all unmet host requirements
   */
  static async prepare(
    node: HostNode,
    options: {
      /** The address of the control-plane host, which is the gateway to its container nodes. Undefined on that host. */
      readonly gateway?: string | undefined;
      /** The command that runs kube-proxy. It is run with --cleanup to remove kube-proxy's rules. */
      readonly kubeProxy: readonly string[];
      readonly env: NodeJS.ProcessEnv;
      readonly print: (line: string) => void;
    },
  ): Promise<JoinedMachine> {
    const { gateway, kubeProxy, env, print } = options;
    const { runFolder, localInterface } = node;
    const { network, nodeIp, dataDir, hostRuntime } = node.options;
    const plugins = hostRuntime === undefined ? requireContainers(env, '`naru join`') : '';
    if (ownsMachine({ runFolder, dataDir })) await markRoutesOfEarlierRelease(node);
    await claimMachine({ runFolder, dataDir }, async () => await removeAll(node, kubeProxy));
    await enableSysctl(FORWARDING, runFolder);
    await run('modprobe', ['br_netfilter']).catch(() => undefined);
    // Service replies between pods on one node cross only the bridge, and must pass through netfilter to have their DNAT
    // reversed.
    await enableSysctl(BRIDGED, runFolder);
    // NetworkPolicies must also see IPv6 between pods, which have link-local addresses.
    await enableSysctl('net.bridge.bridge-nf-call-ip6tables', runFolder);
    if (localInterface !== undefined) await createInterface(localInterface);
    if (network.nodeCidr !== undefined && gateway !== undefined)
      await setRoute({ cidr: network.nodeCidr, via: gateway });
    // Route the Service ranges locally, so that packets for them never leave the host.
    for (const cidr of serviceRanges(network)) await setRoute({ cidr, src: nodeIp });
    await addRules(rulesOf(node), node.bridge);
    if (hostRuntime !== undefined) {
      await prepareHostRuntime(hostRuntime, node, print);
      return new JoinedMachine(node, undefined, kubeProxy);
    }
    const runtimes = await ContainerRuntimes.prepare([node], { plugins, registries: node.options.registries, print });
    return new JoinedMachine(node, runtimes, kubeProxy);
  }

  /** Keeps the resources while supervised processes run, which a supervisor that failed to take over has left. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#runtimes?.[Symbol.asyncDispose]();
    if ((await findLeftovers(this.#node.options.dataDir)).length === 0)
      await releaseJoinedMachine(this.#node, this.#kubeProxy);
  }
}

/**
 * Removes the node's containers, routes, firewall rules, cgroup and run directory, but keeps its images. Does nothing if another
 * data directory owns them.
 * @returns whether there was something to remove
 */
export async function releaseJoinedMachine(node: HostNode, kubeProxy: readonly string[]): Promise<boolean> {
  if (!ownsMachine({ runFolder: node.runFolder, dataDir: node.options.dataDir })) return false;
  await removeAll(node, kubeProxy);
  return true;
}

/** Creates a bridge without ports, because not every kernel has the dummy driver. */
async function createInterface({ name, addresses }: NonNullable<HostNode['localInterface']>): Promise<void> {
  await run('ip', ['link', 'show', name]).catch(async () => await run('ip', ['link', 'add', name, 'type', 'bridge']));
  for (const address of addresses) await run('ip', ['addr', 'replace', `${address}/32`, 'dev', name]);
  await run('ip', ['link', 'set', name, 'up']);
}

async function markRoutesOfEarlierRelease(node: HostNode): Promise<void> {
  const { network, nodeIp } = node.options;
  if (isFromEarlierRelease(node)) await markRoutes({ ...network, localCidrs: serviceRanges(network), address: nodeIp });
}

async function removeAll(node: HostNode, kubeProxy: readonly string[]): Promise<void> {
  const { bridge, runFolder, cgroup, options } = node;
  const ignore = (): void => undefined;
  const { network } = options;
  await killStrayContainers(node);
  await markRoutesOfEarlierRelease(node);
  for (const cidr of [...serviceRanges(network), network.podCidr, network.nodeCidr])
    if (cidr !== undefined) await removeRoutes(cidr);
  await removeRules(rulesOf(node), bridge);
  const [program = '', ...first] = kubeProxy;
  await run(program, [...first, '--cleanup']).catch(ignore);
  await run('ip', ['link', 'del', bridge]).catch(ignore);
  if (node.localInterface !== undefined) await run('ip', ['link', 'del', node.localInterface.name]).catch(ignore);
  await removeHostPortChains();
  await restoreSysctls(runFolder);
  await removeCgroupOrSlice(cgroup);
  await restorePropagation(options.dataDir);
  await unmountTree(runFolder);
  await removeTree(runFolder);
}

/** Removes the iptables chains that the CNI portmap plugin leaves behind after the last hostPort is gone. */
async function removeHostPortChains(): Promise<void> {
  const { stdout } = await run('iptables', ['-w', '-t', 'nat', '-S']).catch(() => ({ stdout: '' }));
  const lines = stdout.split('\n');
  const chains = lines.flatMap((line) => /^-N (CNI-HOSTPORT-\S+)/u.exec(line)?.[1] ?? []);
  const isUsed = lines.some((line) => line.startsWith('-A CNI-HOSTPORT-DNAT '));
  if (chains.length === 0 || isUsed) return;
  const jumps = lines.filter((line) => / -j CNI-HOSTPORT-/u.test(line)).map((line) => line.replace(/^-A/u, '-D'));
  const text = ['*nat', ...jumps, ...chains.map((chain) => `-F ${chain}`), ...chains.map((chain) => `-X ${chain}`)];
  const child = spawn('iptables-restore', ['-w', '5', '--noflush'], { stdio: ['pipe', 'ignore', 'ignore'] });
  child.stdin.on('error', () => undefined);
  child.stdin.end(`${text.join('\n')}\nCOMMIT\n`);
  await once(child, 'close');
}
