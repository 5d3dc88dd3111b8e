import { networkInterfaces } from 'node:os';
import { formatIp, parseCidr, type Cidr } from '@naru/api';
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
