/** Kernel routes tagged with naru's routing protocol number, which distinguishes them from other programs' routes. */
import { runProgram } from './run-program.ts';

/** This protocol number is unassigned in rtnetlink.h and in iproute2's rt_protos. */
export const ROUTE_PROTOCOL = '110';
const PROTOCOL = ['proto', ROUTE_PROTOCOL] as const;

async function ipRoute(cidr: string, ...args: readonly string[]): Promise<string> {
  return (await runProgram('ip', [cidr.includes(':') ? '-6' : '-4', 'route', ...args, ...PROTOCOL])).stdout;
}

/** A route through the gateway `via`, or a local route with the source address `src`. */
export type Route = { readonly cidr: string } & ({ readonly via: string } | { readonly src: string });

/** Adds or updates naru's route. Another program's route to the same range stays, and applies again once naru's is removed. */
export async function setRoute(wanted: Route): Promise<void> {
  const { cidr } = wanted;
  const verb = (await ipRoute(cidr, 'show', 'table', 'all', 'exact', cidr)) === '' ? 'prepend' : 'replace';
  const target = 'via' in wanted ? [cidr, 'via', wanted.via] : ['local', cidr, 'dev', 'lo', 'src', wanted.src];
  await ipRoute(cidr, verb, ...target);
}

/** Those of the routes that the kernel lacks, or that lead to another gateway. */
export async function missingRoutes<T extends { readonly cidr: string; readonly via?: string }>(
  wanted: readonly T[],
): Promise<readonly T[]> {
  if (wanted.length === 0) return [];
  const { stdout } = await runProgram('ip', ['-json', 'route', 'show', 'table', 'all', ...PROTOCOL]);
  const listed = JSON.parse(stdout || '[]') as readonly { readonly dst: string; readonly gateway?: string }[];
  const gateways = new Map(listed.map(({ dst, gateway }) => [dst, gateway]));
  return wanted.filter(({ cidr, via }) => {
    // `ip` prints a route to one address without a prefix length.
    const dst = gateways.has(cidr) ? cidr : cidr.replace(/\/(?:32|128)$/u, '');
    return !gateways.has(dst) || (via !== undefined && gateways.get(dst) !== via);
  });
}

/** Removes naru's routes to a CIDR and to its subnets. */
export async function removeRoutes(cidr: string): Promise<void> {
  await ipRoute(cidr, 'flush', 'table', 'all', 'root', cidr);
}

/** The next hop toward an address: its gateway, or the address itself if it is directly reachable. */
export async function nextHop(address: string): Promise<string> {
  const { stdout } = await runProgram('ip', ['-o', 'route', 'get', address]);
  return / via (\S+)/u.exec(stdout)?.[1] ?? address;
}
