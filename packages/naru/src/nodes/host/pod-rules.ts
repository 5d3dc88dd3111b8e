/**
 * Restores the firewall rules that the CNI plugins write only when a pod starts: its source address filter and its hostPorts. On a node
 * that is the host itself, `nft flush ruleset` deletes them. The plugins' inputs come from the cache of libcni, which containerd keeps.
 */
import { existsSync, lstatSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { familyOf } from '@naru/api';
import { readOrEmpty, runProgram } from '@naru/node';
import { pluginDirOf } from '../../host/containerd/cni-plugins.ts';
import { chainOf, listSourceAddressFilters } from '../../host/containerd/source-address-filter.ts';
import { iptablesOf } from '../../host/network/firewall.ts';
import type { HostNode } from './host-node.ts';

const CACHE_DIR = '/var/lib/cni/results';
/** A pod that stops loses its rules shortly before its cache entry, so a rule counts as lost only if it stays away for this long. */
const SETTLE_MS = 3000;

interface Attachment {
  readonly containerId: string;
  /** The network's configuration list, as JSON in base64. */
  readonly config: string;
  readonly capabilityArgs?: { readonly portMappings?: readonly unknown[] };
  readonly result: {
    readonly interfaces: readonly { readonly name: string; readonly sandbox?: string }[];
    readonly ips: readonly { readonly address: string }[];
  };
}

interface Call {
  readonly plugin: 'bridge' | 'portmap';
  readonly pod: Attachment;
}

/** The pods on the bridge. The cache also has those of other nodes on this host, and those from before a reboot. */
async function readAttachments(bridge: string): Promise<readonly Attachment[]> {
  const names = existsSync(CACHE_DIR) ? readdirSync(CACHE_DIR).filter((each) => /^naru-\w+-eth0$/u.test(each)) : [];
  if (names.length === 0) return [];
  const { stdout } = await runProgram('ip', ['-o', 'link', 'show', 'master', bridge]).catch(() => ({ stdout: '' }));
  const ports = new Set(stdout.match(/\bveth\w+/gu));
  return names.flatMap((name) => {
    try {
      const pod = JSON.parse(readOrEmpty(join(CACHE_DIR, name))) as Attachment;
      return pod.result.interfaces.some((each) => ports.has(each.name)) ? [pod] : [];
    } catch {
      // The pod is just starting or stopping.
      return [];
    }
  });
}

async function listHostPorts({ result }: Attachment): Promise<string> {
  const iptables = iptablesOf[familyOf(result.ips[0]?.address ?? '')];
  return (await runProgram(iptables, ['-w', '-t', 'nat', '-S', 'CNI-HOSTPORT-DNAT']).catch(() => ({ stdout: '' })))
    .stdout;
}

async function missingCalls(bridge: string, pluginDir: string): Promise<readonly Call[]> {
  const pods = await readAttachments(bridge);
  // On a host that cannot filter, `bridge` is a link to the plugin itself.
  const isFiltered = pods.length > 0 && lstatSync(join(pluginDir, 'bridge')).isFile();
  const filters = isFiltered ? await listSourceAddressFilters() : undefined;
  const withPorts = pods.filter(({ capabilityArgs }) => (capabilityArgs?.portMappings?.length ?? 0) > 0);
  const ports = withPorts[0] && (await listHostPorts(withPorts[0]));
  return [
    ...pods
      .filter(({ containerId }) => filters?.includes(chainOf(containerId)) === false)
      .map((pod) => ({ plugin: 'bridge', pod }) as const),
    ...withPorts
      .filter(({ containerId }) => ports?.includes(containerId) === false)
      .map((pod) => ({ plugin: 'portmap', pod }) as const),
  ];
}

async function repeat({ plugin, pod }: Call, pluginDir: string): Promise<void> {
  const { containerId, config, capabilityArgs, result } = pod;
  const env = {
    ...process.env,
    CNI_COMMAND: 'ADD',
    CNI_CONTAINERID: containerId,
    CNI_NETNS: result.interfaces.findLast(({ sandbox }) => sandbox !== undefined)?.sandbox,
    CNI_IFNAME: 'eth0',
    CNI_PATH: pluginDir,
  };
  const program = join(pluginDir, plugin);
  if (plugin === 'bridge') {
    await runProgram(program, ['restore'], { env, input: JSON.stringify(result, undefined, 2) });
    return;
  }
  type List = { readonly plugins: readonly { readonly type: string }[] };
  const { plugins, ...network } = JSON.parse(Buffer.from(config, 'base64').toString()) as List;
  const own = plugins.find(({ type }) => type === plugin);
  const input = JSON.stringify({ ...network, ...own, runtimeConfig: capabilityArgs, prevResult: result });
  await runProgram(program, [], { env, input });
}

/** @returns whether any rule was missing */
export async function restorePodRules({ bridge, containerdDir }: HostNode): Promise<boolean> {
  const pluginDir = pluginDirOf(containerdDir);
  const keyOf = ({ plugin, pod }: Call): string => `${plugin} ${pod.containerId}`;
  const suspects = new Set((await missingCalls(bridge, pluginDir)).map(keyOf));
  if (suspects.size === 0) return false;
  await delay(SETTLE_MS);
  const lost = (await missingCalls(bridge, pluginDir)).filter((each) => suspects.has(keyOf(each)));
  const errors: Error[] = [];
  for (const call of lost) await repeat(call, pluginDir).catch((error: Error) => errors.push(error));
  if (errors[0] !== undefined) throw errors[0];
  return lost.length > 0;
}
