/**
 * Tags the routes of an earlier release as naru's, so that they can be updated and removed. They are matched by their exact form.
 */
import { BlockList } from 'node:net';
import { findOfFamily, formatIp, splitDualStack } from '@naru/api';
import { runProgram, setRoute } from '@naru/node';
import { networksOf } from '../host-addresses.ts';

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
  (await runProgram('ip', ['-4', 'route', ...args, 'proto', 'boot'])).stdout;

/** Adds each tagged route before it deletes the old one, since pods may be using it. A route that is no longer valid is just deleted. */
export async function markRoutes({ localCidrs, podCidr, nodeCidr, address }: Ranges): Promise<void> {
  const ignore = (): void => undefined;
  for (const cidr of localCidrs) {
    const [, src] = / src (\S+)/u.exec(await ipRoute('show', 'table', 'local', 'exact', cidr).catch(() => '')) ?? [];
    if (src !== undefined) await setRoute({ cidr, src }).catch(ignore);
    await ipRoute('del', 'local', cidr, 'dev', 'lo').catch(ignore);
  }
  if (address === undefined) return;
  const machines = new BlockList();
  for (const network of networksOf(address)) machines.addSubnet(formatIp(network), network.prefixLength);
  const ranges = [podCidr, nodeCidr].flatMap((list) => findOfFamily(splitDualStack(list), 'IPv4') ?? []);
  const listed = await Promise.all(ranges.map(async (range) => await ipRoute('show', 'root', range)));
  // Match only a per-node /24 through another host, with no metric or other attribute.
  for (const [, cidr = '', via = ''] of listed.join('').matchAll(/^(\S+\/24) via (\S+) dev \S+ (?:linkdown )?$/gmu))
    if (machines.check(via)) {
      await setRoute({ cidr, via }).catch(ignore);
      await ipRoute('del', cidr, 'via', via);
    }
}
