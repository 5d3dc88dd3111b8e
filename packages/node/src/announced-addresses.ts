/**
 * The load balancer addresses that kube-proxy puts on a host's interfaces, and the names of their firewall rules. Both carry a
 * tag, so that they can be told from the host's own, and from those of another cluster on the host.
 */
import { runProgram } from './run-program.ts';

/** A tag is an address metric with this top byte, which is also the protocol number of naru's routes. */
const TAG_PREFIX = 110;

async function output(program: string, ...args: readonly string[]): Promise<string> {
  return (await runProgram(program, args)).stdout;
}

/** The tag of the kube-proxy with this node IP. */
export function announcementTag(nodeIP: string | undefined): number {
  const octets = /^\d+\.(\d+)\.(\d+)\.(\d+)$/u.exec(nodeIP ?? '')?.slice(1) ?? ['0', '0', '0'];
  return octets.reduce((tag, octet) => tag * 256 + Number(octet), TAG_PREFIX);
}

const FILTER_PREFIX = 'naru-announced-';
/** The name of a tag's nftables table, or of its iptables chains. */
export const announcementFilterName = (tag: number): string => `${FILTER_PREFIX}${tag.toString(16)}`;

export interface InterfaceAddress {
  readonly device: string;
  readonly address: string;
  readonly prefixLength: number;
}

interface ListedInterface {
  readonly ifname: string;
  readonly addr_info?: readonly { readonly local: string; readonly prefixlen: number; readonly metric?: number }[];
}

/** The addresses with this tag, or with any tag if it is undefined. */
export async function listAnnouncedAddresses(tag: number | undefined): Promise<readonly InterfaceAddress[]> {
  const interfaces = JSON.parse(await output('ip', '-json', '-4', 'address', 'show')) as readonly ListedInterface[];
  return interfaces.flatMap(({ ifname: device, addr_info: addresses = [] }) =>
    addresses
      .filter(({ metric = 0 }) => (tag === undefined ? metric >>> 24 === TAG_PREFIX : metric === tag))
      .map(({ local: address, prefixlen: prefixLength }) => ({ device, address, prefixLength })),
  );
}

export async function removeAnnouncedAddresses(addresses: readonly InterfaceAddress[]): Promise<void> {
  if (addresses.length === 0) return;
  const commands = addresses.map((each) => `address del ${each.address}/${each.prefixLength} dev ${each.device}\n`);
  await runProgram('ip', ['-force', '-batch', '-'], { input: commands.join('') }).catch(async (error: unknown) => {
    // An address may have expired since it was listed.
    const left = new Set((await listAnnouncedAddresses(undefined)).map(({ address }) => address));
    if (addresses.some(({ address }) => left.has(address))) throw error;
  });
}

/** Removes the addresses and the firewall rules with this tag, or with any tag. A program that cannot list them made none. */
export async function removeAnnouncements(tag?: number): Promise<void> {
  await removeAnnouncedAddresses(await listAnnouncedAddresses(tag).catch(() => []));
  await removeAnnouncementFilter('nftables', tag);
  await removeAnnouncementFilter('iptables', tag);
}

export async function removeAnnouncementFilter(firewall: 'nftables' | 'iptables', tag?: number): Promise<void> {
  const name = tag === undefined ? `${FILTER_PREFIX}[0-9a-f]{8}` : announcementFilterName(tag);
  if (firewall === 'nftables') await removeTables(name);
  else for (const program of ['iptables', 'iptables-legacy']) await removeChains(program, name);
}

async function removeTables(pattern: string): Promise<void> {
  const tables = await output('nft', 'list', 'tables', 'ip').catch(() => '');
  // Safe regex: the pattern has a fixed length.
  for (const [table] of tables.matchAll(new RegExp(`(?<=^table ip )${pattern}$`, 'gmu')))
    await output('nft', 'delete', 'table', 'ip', table);
}

async function removeChains(program: string, pattern: string): Promise<void> {
  // Without -t, this creates no legacy table.
  const saved = await output(`${program}-save`).catch(() => '');
  for (const section of saved.split(/^\*/mu)) {
    const iptables = async (...args: readonly string[]): Promise<string> =>
      await output(program, '-w', '-t', section.slice(0, section.indexOf('\n')), ...args);
    // Safe regex: the pattern has a fixed length.
    for (const [, from = '', chain = ''] of section.matchAll(new RegExp(`^-A (\\w+) -j (${pattern})$`, 'gmu')))
      await iptables('-D', from, '-j', chain);
    // Safe regex: the pattern has a fixed length.
    for (const [chain] of section.matchAll(new RegExp(`(?<=^:)${pattern}(?= )`, 'gmu')))
      for (const command of ['-F', '-X']) await iptables(command, chain);
  }
}
