import { cidrSize, formatIp, maskedCidr, parseCidr } from '@naru/api';
import { RuntimeError } from '../errors.ts';

/** The inclusive range of pod IPs, as numbers: the podCIDR without its network and broadcast addresses. */
export interface PodAddresses {
  readonly first: number;
  readonly last: number;
}

/** @throws RuntimeError if `podCIDR` is not an IPv4 CIDR, or is too small for any pod */
export function podAddressesOf(podCIDR: string): PodAddresses {
  const cidr = parseCidr(podCIDR);
  if (cidr?.family !== 4 || cidrSize(cidr) < 4n)
    throw new RuntimeError('invalid-argument', `invalid pod CIDR ${JSON.stringify(podCIDR)}`);
  const base = Number(maskedCidr(cidr).number);
  return { first: base + 1, last: base + Number(cidrSize(cidr)) - 2 };
}

export const ipv4Text = (number: number): string => formatIp({ family: 4, number: BigInt(number) });
