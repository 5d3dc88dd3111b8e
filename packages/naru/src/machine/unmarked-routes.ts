/**
 * Removes routes left by a killed cluster of an earlier release. Those routes are untagged, so they are matched by their exact
 * form.
 */
import { execFile } from 'node:child_process';
import { BlockList } from 'node:net';
import { promisify } from 'node:util';
import { formatIp } from '@naru/api';
import { networksOf } from './host-addresses.ts';

interface Ranges {
  /** The CIDRs that have local routes. */
  readonly localCidrs: readonly string[];
  readonly podCidr: string;
  /** On a joined node, the CIDR of the container nodes on the control-plane host. */
  readonly nodeCidr?: string | undefined;
  /** This host's address on the network that it shares with the other hosts; undefined if none can join. */
  readonly address: string | undefined;
}

const ipRoute = async (...args: readonly string[]): Promise<string> =>
  (await promisify(execFile)('ip', ['-4', 'route', ...args, 'proto', 'boot'])).stdout;

export async function removeUnmarkedRoutes({ localCidrs, podCidr, nodeCidr, address }: Ranges): Promise<void> {
  for (const cidr of localCidrs) await ipRoute('del', 'local', cidr, 'dev', 'lo').catch(() => undefined);
  if (address === undefined) return;
  const machines = new BlockList();
  for (const network of networksOf(address)) machines.addSubnet(formatIp(network), network.prefixLength);
  const ranges = nodeCidr === undefined ? [podCidr] : [podCidr, nodeCidr];
  const listed = await Promise.all(ranges.map(async (range) => await ipRoute('show', 'root', range)));
  // Match only a per-node /24 through another host, with no metric or other attribute.
  for (const [, cidr = '', via = ''] of listed.join('').matchAll(/^(\S+\/24) via (\S+) dev \S+ (?:linkdown )?$/gmu))
    if (machines.check(via)) await ipRoute('del', cidr, 'via', via);
}
