import { formatIp, parseCidr, usableRange, type IpRange } from '@naru/api';
import { RuntimeError } from '../errors.ts';

/** Hands out the addresses of one pod CIDR round-robin, so that a freed address is not reused immediately. */
export class PodAddresses {
  readonly #range: IpRange;
  #next: bigint;

  /** @throws RuntimeError if `podCIDR` is not a CIDR, or is too small for any pod */
  constructor(podCIDR: string) {
    const cidr = parseCidr(podCIDR);
    const range = cidr && usableRange(cidr);
    if (range === undefined || range.last <= range.first)
      throw new RuntimeError('invalid-argument', `invalid pod CIDR ${JSON.stringify(podCIDR)}`);
    this.#range = range;
    this.#next = range.first;
  }

  /** @throws RuntimeError if all addresses are in use */
  next(inUse: ReadonlySet<string>): string {
    const { family, first, last } = this.#range;
    for (let tries = last - first; tries >= 0n; tries--) {
      const ip = formatIp({ family, number: this.#next });
      this.#next = this.#next === last ? first : this.#next + 1n;
      if (!inUse.has(ip)) return ip;
    }
    throw new RuntimeError('network', 'no IP addresses available in the podCIDR');
  }
}
