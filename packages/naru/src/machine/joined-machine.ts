/** What a node that is this machine itself needs of it, and gives back. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { removeCgroup, removeRoutes, removeTree, setRoute, unmountTree } from '@naru/node';
import type { JoinedNode } from '../joining/joined-node.ts';
import { ContainerRuntimes, requireContainers } from './container-runtimes.ts';
import { addRules, removeRules, type Rule } from './firewall.ts';
import { FORWARDING, restoreSettings, switchOn } from './kernel-settings.ts';
import { claimMachine, isFromEarlierRelease, ownsMachine } from './machine-claim.ts';
import { serviceRanges } from './machine-network.ts';
import { killStrayContainers } from './stray-containers.ts';
import { removeUnmarkedRoutes } from './unmarked-routes.ts';

const run = promisify(execFile);
const BRIDGED = 'net.bridge.bridge-nf-call-iptables';

/** Pods are reached by their addresses, and hidden from all but each other: nobody else knows the way to them. */
function rulesOf({ bridge, options: { network } }: JoinedNode): readonly Rule[] {
  const { podCidr } = network;
  return [
    `FORWARD -i ${bridge} -j ACCEPT`,
    `FORWARD -o ${bridge} -j ACCEPT`,
    `POSTROUTING -t nat -s ${podCidr} ! -d ${podCidr} ! -o ${bridge} -j MASQUERADE`,
  ];
}

export class JoinedMachine implements AsyncDisposable {
  readonly #node: JoinedNode;
  readonly #runtimes: ContainerRuntimes;
  readonly #kubeProxy: readonly string[];

  private constructor(node: JoinedNode, runtimes: ContainerRuntimes, kubeProxy: readonly string[]) {
    this.#node = node;
    this.#runtimes = runtimes;
    this.#kubeProxy = kubeProxy;
  }

  /**
   * Makes the ways to the cluster's other nodes, and the runtime's configuration.
   * @throws UsageError that names all that the machine lacks
   */
  static async prepare(
    node: JoinedNode,
    options: {
      /** Address of the machine that the cluster's own nodes are behind. */
      readonly gateway: string;
      /** How kube-proxy is run, which takes its rules back itself. */
      readonly kubeProxy: readonly string[];
      readonly env: NodeJS.ProcessEnv;
    },
  ): Promise<JoinedMachine> {
    const { gateway, kubeProxy, env } = options;
    const plugins = requireContainers(env, '`naru join`');
    const { runFolder } = node;
    const { network, nodeIp, dataDir } = node.options;
    if (ownsMachine({ runFolder, dataDir })) await removeRoutesOfEarlierRelease(node);
    await claimMachine({ runFolder, dataDir }, async () => await removeAll(node, kubeProxy));
    await switchOn(FORWARDING, runFolder);
    await run('modprobe', ['br_netfilter']).catch(() => undefined);
    // Between pods of one node, answers of a Service pass the bridge alone: they need the rules that gave it its address.
    await switchOn(BRIDGED, runFolder);
    if (network.nodeCidr !== undefined) await setRoute({ cidr: network.nodeCidr, via: gateway });
    // Whoever a Service's address belongs to, it never leaves the machine.
    for (const cidr of serviceRanges(network)) await setRoute({ cidr, src: nodeIp });
    await addRules(rulesOf(node), node.bridge);
    return new JoinedMachine(node, await ContainerRuntimes.prepare([node], { plugins }), kubeProxy);
  }

  /** After the node's processes have ended. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#runtimes[Symbol.asyncDispose]();
    await releaseJoinedMachine(this.#node, this.#kubeProxy);
  }
}

/**
 * Removes what the node has on this machine, except its images. Does nothing if another data directory owns it.
 * @returns whether there was something to remove
 */
export async function releaseJoinedMachine(node: JoinedNode, kubeProxy: readonly string[]): Promise<boolean> {
  if (!ownsMachine({ runFolder: node.runFolder, dataDir: node.options.dataDir })) return false;
  await removeAll(node, kubeProxy);
  return true;
}

async function removeRoutesOfEarlierRelease(node: JoinedNode): Promise<void> {
  const { network, nodeIp } = node.options;
  if (isFromEarlierRelease(node))
    await removeUnmarkedRoutes({ ...network, localCidrs: serviceRanges(network), address: nodeIp });
}

async function removeAll(node: JoinedNode, kubeProxy: readonly string[]): Promise<void> {
  const { bridge, runFolder, cgroup, options } = node;
  const ignore = (): void => undefined;
  const { network } = options;
  await killStrayContainers(node);
  await removeRoutesOfEarlierRelease(node);
  for (const cidr of [...serviceRanges(network), network.podCidr, network.nodeCidr])
    if (cidr !== undefined) await removeRoutes(cidr);
  await removeRules(rulesOf(node), bridge);
  const [program = '', ...first] = kubeProxy;
  await run(program, [...first, '--cleanup']).catch(ignore);
  await run('ip', ['link', 'del', bridge]).catch(ignore);
  await removeHostPortChains();
  await restoreSettings(runFolder);
  removeCgroup(cgroup);
  await unmountTree(runFolder);
  await removeTree(runFolder);
}

/** The plugin for ports of the machine leaves its chains when the last of them has gone. */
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
