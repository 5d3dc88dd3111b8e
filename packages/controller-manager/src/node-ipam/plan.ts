/** Allocates per-node pod CIDRs from the cluster CIDR. */
import { cidrSize, formatCidr, maskedCidr, parseCidr, subnetAt, type Cidr } from '@naru/api';

/** Upstream's limit on how much longer the prefix of an IPv6 node CIDR may be than the cluster's. */
const IPV6_INDEX_BITS_MAX = 16;

/** Tracks which node CIDRs within the cluster CIDR are allocated. */
export class CidrSet {
  readonly #cluster: Cidr;
  readonly #maskSize: number;
  readonly #count: number;
  readonly #taken = new Set<number>();
  readonly #excluded: ReadonlySet<number>;
  #next = 0;

  /**
   * Node CIDRs that overlap one of `excluded` are never allocated.
   * @throws RangeError if the cluster CIDR is invalid, or holds no node CIDR or too many.
   */
  constructor(clusterCidr: string, maskSize: number, excluded: readonly string[] = []) {
    const cluster = parseCidr(clusterCidr);
    if (cluster === undefined) throw new RangeError(`${JSON.stringify(clusterCidr)} is not a CIDR`);
    const bits = maskSize - cluster.prefixLength;
    if (bits < 0)
      throw new RangeError(
        `${clusterCidr} is smaller than one node CIDR (/${maskSize}); widen it or raise --node-cidr-mask-size`,
      );
    if (cluster.family === 6 && bits > IPV6_INDEX_BITS_MAX)
      throw new RangeError(
        `${clusterCidr} holds too many node CIDRs (/${maskSize}); the prefix lengths may differ by at most ${IPV6_INDEX_BITS_MAX}`,
      );
    this.#cluster = maskedCidr(cluster);
    this.#maskSize = maskSize;
    this.#count = 2 ** bits;
    this.#excluded = new Set(excluded.flatMap((cidr) => this.#indexesOf(cidr)));
  }

  /** Marks the node CIDRs that overlap `cidr` as allocated. Any part outside the cluster CIDR is ignored. */
  occupy(cidr: string): void {
    for (const index of this.#indexesOf(cidr)) this.#taken.add(index);
  }

  release(cidr: string): void {
    for (const index of this.#indexesOf(cidr)) this.#taken.delete(index);
  }

  /** Allocates round-robin, so that a released CIDR is not reused immediately. Returns undefined if none is free. */
  allocate(): string | undefined {
    for (let tried = 0; tried < this.#count; tried++) {
      const index = (this.#next + tried) % this.#count;
      if (this.#taken.has(index) || this.#excluded.has(index)) continue;
      this.#taken.add(index);
      this.#next = (index + 1) % this.#count;
      return formatCidr(subnetAt(this.#cluster, this.#maskSize, index));
    }
    return undefined;
  }

  #indexesOf(text: string): number[] {
    const cidr = parseCidr(text);
    if (cidr?.family !== this.#cluster.family) return [];
    const size = cidrSize({ ...cidr, prefixLength: this.#maskSize });
    const indexOf = (number: bigint): number => Number(number / size - this.#cluster.number / size);
    const { number: base } = maskedCidr(cidr);
    const [first, last] = [indexOf(base), indexOf(base + cidrSize(cidr) - 1n)];
    const from = Math.max(0, first);
    const to = Math.min(this.#count - 1, last);
    return Array.from({ length: Math.max(0, to - from + 1) }, (_, i) => from + i);
  }
}
