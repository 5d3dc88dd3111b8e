/** The addresses and routes that container nodes and a node in the host's network have in common. */
import { familyOf, findOfFamily, splitDualStack } from '@naru/api';
import { missingRoutes, runProgram, setRoute, type ProgramError, type Route } from '@naru/node';
import type { ContainerNetwork, Link } from '../../spec/container-network.ts';

/** The CIDRs of ClusterIPs and LoadBalancer IPs. */
export const serviceRanges = (network: Pick<ContainerNetwork, 'serviceCidr' | 'loadBalancerCidr'>): readonly string[] =>
  [network.serviceCidr, network.loadBalancerCidr].flatMap((list) => splitDualStack(list));

/** Pairs each CIDR with the address of its family, and leaves out those that have none. */
export function withAddressOfFamily(
  cidrs: readonly string[],
  addresses: readonly string[],
): (readonly [string, string])[] {
  return cidrs.flatMap((cidr) => {
    const address = findOfFamily(addresses, familyOf(cidr));
    return address === undefined ? [] : [[cidr, address] as const];
  });
}

/** Adds an address, such as `10.0.0.1/24`. Duplicate address detection would keep an IPv6 address unusable for a second. */
export const addAddress = (address: string, device: string): readonly string[] => [
  'address',
  'replace',
  address,
  'dev',
  device,
  ...(familyOf(address) === 'IPv6' ? ['nodad'] : []),
];

interface Interface {
  readonly isUp: boolean;
  readonly addresses: readonly string[];
}

/** Undefined if the host has no such interface. */
export async function readInterface(device: string): Promise<Interface | undefined> {
  const shown = await runProgram('ip', ['-json', 'address', 'show', 'dev', device]).catch((error: ProgramError) => {
    if (error.code !== 1) throw error;
  });
  if (shown === undefined) return undefined;
  type Listed = { readonly flags: readonly string[]; readonly addr_info: readonly { readonly local: string }[] };
  const [{ flags, addr_info: addresses }] = JSON.parse(shown.stdout) as [Listed];
  return { isUp: flags.includes('UP'), addresses: addresses.map(({ local }) => local) };
}

interface HostInterface {
  readonly name: string;
  readonly links: readonly Link[];
  readonly create: () => Promise<unknown>;
  readonly toCidr: (address: string, link: Link) => string;
}

/**
 * Brings up an interface with the host's addresses of the links. Only `hostAddress` may be the default source address: in IPv4 that
 * is the first one, and in IPv6 one that is not deprecated.
 * @returns whether something was missing
 */
export async function setUpInterface({ name, links, create, toCidr }: HostInterface): Promise<boolean> {
  const found = await readInterface(name);
  if (found === undefined) await create();
  const commands = links.flatMap((link) =>
    [link.hostAddress, link.ingressAddress, ...link.apiserverAddresses]
      .filter((address) => found?.addresses.includes(address) !== true)
      .map((address) => {
        const isDeprecated = link.family === 'IPv6' && address !== link.hostAddress;
        return [...addAddress(toCidr(address, link), name), ...(isDeprecated ? ['preferred_lft', '0'] : [])];
      }),
  );
  if (found?.isUp !== true) commands.unshift(['link', 'set', name, 'up']);
  for (const args of commands) await runProgram('ip', args);
  return commands.length > 0;
}

/** Local routes for the Service ranges, so that packets for them never leave the host. */
export const serviceRoutes = (network: Parameters<typeof serviceRanges>[0], own: readonly string[]): readonly Route[] =>
  withAddressOfFamily(serviceRanges(network), own).map(([cidr, src]) => ({ cidr, src }));

/** @returns whether any route was missing */
export async function addRoutes(routes: readonly Route[]): Promise<boolean> {
  const missing = await missingRoutes(routes);
  for (const route of missing) await setRoute(route);
  return missing.length > 0;
}
