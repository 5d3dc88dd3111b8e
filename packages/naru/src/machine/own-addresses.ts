import { networkInterfaces } from 'node:os';
import { formatIp, parseCidr, type Cidr } from '@naru/api';
import { ANY_ADDRESS } from '../placement.ts';

/** This machine's addresses at which others reach it, with their networks. `listen`: one of them, or 0.0.0.0 for all. */
export function networksOf(listen: string): readonly Cidr[] {
  return Object.entries(networkInterfaces())
    .filter(([name]) => !name.startsWith('naru-'))
    .flatMap(([, addresses = []]) => addresses)
    .filter(({ family, internal }) => family === 'IPv4' && !internal)
    .filter(({ address }) => listen === ANY_ADDRESS || address === listen)
    .flatMap(({ cidr }) => parseCidr(cidr ?? '') ?? []);
}

/** By which addresses of this machine others know the API. */
export function addressesOf(listen: string | undefined): readonly string[] {
  if (listen === undefined) return [];
  return listen === ANY_ADDRESS ? networksOf(listen).map((each) => formatIp(each)) : [listen];
}
