/** Kernel routes that carry naru's protocol number, so that they can be told from those of other programs. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Not assigned in rtnetlink.h or in iproute2's rt_protos. */
const PROTOCOL = ['proto', '110'] as const;

async function ipRoute(cidr: string, ...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)('ip', [cidr.includes(':') ? '-6' : '-4', 'route', ...args, ...PROTOCOL])).stdout;
}

/** A route by a gateway, or one that makes a range local with `src` as source address. */
type Route = { readonly cidr: string } & ({ readonly via: string } | { readonly src: string });

/** Adds or updates naru's route. Another program's route to the same range stays, and applies again once naru's is removed. */
export async function setRoute(wanted: Route): Promise<void> {
  const { cidr } = wanted;
  const verb = (await ipRoute(cidr, 'show', 'table', 'all', 'exact', cidr)) === '' ? 'prepend' : 'replace';
  const target = 'via' in wanted ? [cidr, 'via', wanted.via] : ['local', cidr, 'dev', 'lo', 'src', wanted.src];
  await ipRoute(cidr, verb, ...target);
}

/** Removes naru's routes to a range and to parts of it. */
export async function removeRoutes(cidr: string): Promise<void> {
  await ipRoute(cidr, 'flush', 'table', 'all', 'root', cidr);
}
