/** Allocates per-node pod CIDRs from the cluster CIDR. */
import { formatCidr, maskedCidr, parseCidr } from '@naru/api';

interface Range {
  readonly base: number;
  readonly bits: number;
}

/** Parses an IPv4 CIDR. Returns undefined for anything else. */
function rangeOf(text: string): Range | undefined {
  const cidr = parseCidr(text);
  return cidr?.family === 4 ? { base: Number(maskedCidr(cidr).number), bits: cidr.prefixLength } : undefined;
}

/** Tracks which node CIDRs within the cluster CIDR are allocated. */
export class CidrSet {
  readonly #cluster: Range;
  readonly #maskSize: number;
  readonly #count: number;
  readonly #taken = new Set<number>();
  readonly #excluded: ReadonlySet<number>;
  #next = 0;

  /**
   * Node CIDRs that overlap one of `excluded` are never allocated.
   * @throws RangeError if the cluster CIDR is not IPv4 or is smaller than one node CIDR.
   */
  constructor(clusterCidr: string, maskSize: number, excluded: readonly string[] = []) {
    const cluster = rangeOf(clusterCidr);
    if (cluster === undefined) throw new RangeError(`${JSON.stringify(clusterCidr)} is not an IPv4 CIDR`);
    if (maskSize < cluster.bits)
      throw new RangeError(
        `${clusterCidr} is smaller than one node CIDR (/${maskSize}); widen it or raise --node-cidr-mask-size`,
      );
    this.#cluster = cluster;
    this.#maskSize = maskSize;
    this.#count = 2 ** (maskSize - cluster.bits);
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
      const base = this.#cluster.base + index * 2 ** (32 - this.#maskSize);
      return formatCidr({ family: 4, number: BigInt(base), prefixLength: this.#maskSize });
    }
    return undefined;
  }

  #indexesOf(text: string): number[] {
    const cidr = rangeOf(text);
    if (cidr === undefined) return [];
    const size = 2 ** (32 - this.#maskSize);
    const first = Math.floor((cidr.base - this.#cluster.base) / size);
    const last = Math.floor((cidr.base + 2 ** (32 - cidr.bits) - 1 - this.#cluster.base) / size);
    const from = Math.max(0, first);
    const to = Math.min(this.#count - 1, last);
    return Array.from({ length: Math.max(0, to - from + 1) }, (_, i) => from + i);
  }
}
