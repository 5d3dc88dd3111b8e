import { lookup, Resolver } from 'node:dns/promises';
import { isIPv4 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { formatIp, parseCidr, type Cidr } from '@naru/api';
import { UsageError } from '@naru/component';
import { defaultRoute, readOrEmpty } from '@naru/node';
import { DOCKER_HOST_NAME } from '../spec/host-name.ts';
import { ANY_ADDRESS } from '../spec/ports.ts';

/** The host's external IPv4 addresses, with their prefix lengths. `listen` selects one of them, or all if it is 0.0.0.0. */
export function networksOf(listen: string): readonly Cidr[] {
  return Object.entries(networkInterfaces())
    .filter(([name]) => !name.startsWith('naru-'))
    .flatMap(([, addresses = []]) => addresses)
    .filter(({ family, internal }) => family === 'IPv4' && !internal)
    .filter(({ address }) => listen === ANY_ADDRESS || address === listen)
    .flatMap(({ cidr }) => parseCidr(cidr ?? '') ?? []);
}

/** The addresses at which other hosts reach the API server, given `--listen`. */
export function addressesOf(listen: string | undefined): readonly string[] {
  if (listen === undefined) return [];
  return listen === ANY_ADDRESS ? networksOf(listen).map((each) => formatIp(each)) : [listen];
}

/** The IPv4 address of the default route's interface, or else an external one: `preferred`, if the host has it. */
export function mainAddress(preferred?: string): string | undefined {
  const all = addressesOf(ANY_ADDRESS);
  return defaultRoute()?.address ?? all.find((each) => each === preferred) ?? all[0];
}

/** The user's machine, as a Docker container reaches it. An engine in a virtual machine has a name for it; otherwise it is the gateway. */
export async function dockerHostAddress(): Promise<string | undefined> {
  const [named] = await new Resolver({ timeout: 1000, tries: 1 }).resolve4(DOCKER_HOST_NAME).catch(() => []);
  return named ?? defaultRoute()?.gateway;
}

/** IFA_F_TEMPORARY, IFA_F_DADFAILED and IFA_F_DEPRECATED: such an address does not last. */
const UNSTABLE_FLAGS = 0x01 | 0x08 | 0x20;

/** The stable, global IPv6 addresses of the interface that has an IPv4 address, with their prefix lengths. */
export function ipv6NetworksBeside(address: string | undefined): readonly Cidr[] {
  const [name] =
    Object.entries(networkInterfaces()).find(([, all]) => all?.some((each) => each.address === address)) ?? [];
  return readOrEmpty('/proc/net/if_inet6')
    .split('\n')
    .flatMap((line) => {
      const [digits, , prefix, scope, flags, device] = line.split(/ +/u);
      const isUsable =
        device !== undefined && device === name && scope === '00' && (Number(`0x${flags}`) & UNSTABLE_FLAGS) === 0;
      return isUsable
        ? [{ family: 6, number: BigInt(`0x${digits}`), prefixLength: Number(`0x${prefix}`) } as const]
        : [];
    });
}

/** The IPv6 address of the interface that has an IPv4 address: `preferred`, if the interface still has it. */
export function ipv6Beside(address: string | undefined, preferred?: string): string | undefined {
  const found = ipv6NetworksBeside(address).map(formatIp);
  return found.find((each) => each === preferred) ?? found[0];
}

export const missingIpv6 = (address: string): UsageError =>
  new UsageError(
    `the cluster has IPv6, but the interface of ${address} has no global or unique local IPv6 address; add one from a network that all machines share`,
  );

/** Resolves the API server's URL to an IPv4 address. @throws UsageError */
export async function addressOf(server: string): Promise<string> {
  const { hostname: host } = new URL(server);
  if (isIPv4(host)) return host;
  const found = await lookup(host, 4).catch(() => undefined);
  if (found === undefined) throw new UsageError(`${server}: failed to resolve ${host} to an IPv4 address`);
  return found.address;
}
