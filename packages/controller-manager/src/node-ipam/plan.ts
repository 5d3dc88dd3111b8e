/** Allocates per-node pod CIDRs from the cluster CIDR. */
import { cidrSize, formatCidr, HOLLOW_NODES_MAX, maskedCidr, parseCidr, subnetAt, type Cidr } from '@naru/api';

/** Upstream's limit on how much longer the prefix of an IPv6 node CIDR may be than the cluster's. */
const IPV6_INDEX_BITS_MAX = 16;
/** The shortest prefix that a node gets for its pod capacity. */
const FITTED_MASK_SIZE_MIN = 16;

/** Tracks which node CIDRs within the cluster CIDR are allocated. */
export class CidrSet {
  readonly #cluster: Cidr;
  readonly #maskSize: number;
  readonly #count: number;
  /** The CIDRs in use, by index. Several share one if they were allocated with a longer prefix. */
  readonly #taken = new Map<number, Set<string>>();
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
    for (const index of this.#indexesOf(cidr))
      this.#taken.set(index, (this.#taken.get(index) ?? new Set<string>()).add(cidr));
  }

  release(cidr: string): void {
    const isPart = (parseCidr(cidr)?.prefixLength ?? 0) > this.#maskSize;
    for (const index of this.#indexesOf(cidr)) {
      const users = this.#taken.get(index);
      users?.delete(cidr);
      if (!isPart || users?.size === 0) this.#taken.delete(index);
    }
  }

  /** A lower bound on the number of free node CIDRs. */
  get free(): number {
    return Math.max(0, this.#count - this.#taken.size - this.#excluded.size);
  }

  /**
   * Allocates round-robin, so that a released CIDR is not reused immediately. Returns undefined if none is free.
   * @param extraBits makes the prefix this much shorter
   */
  allocate(extraBits = 0): string | undefined {
    const width = 2 ** extraBits;
    const blocks = Math.floor(this.#count / width);
    for (let tried = 0; tried < blocks && this.#taken.size < this.#count; tried++) {
      const block = (Math.ceil(this.#next / width) + tried) % blocks;
      const indexes = Array.from({ length: width }, (_, i) => block * width + i);
      if (indexes.some((index) => this.#taken.has(index) || this.#excluded.has(index))) continue;
      const cidr = formatCidr(subnetAt(this.#cluster, this.#maskSize - extraBits, block));
      this.occupy(cidr);
      this.#next = ((block + 1) * width) % this.#count;
      return cidr;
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

/** The node CIDRs of one IP family. With an overflow range, which must be IPv4, each is large enough for its node's pods. */
export class NodeCidrs {
  readonly #sets: readonly CidrSet[];
  readonly #maskSize: number;

  /** @throws RangeError as `CidrSet` */
  constructor(options: {
    readonly clusterCidr: string;
    readonly overflowCidr?: string | undefined;
    readonly maskSize: number;
    readonly excluded?: readonly string[] | undefined;
  }) {
    const { clusterCidr, overflowCidr, maskSize, excluded = [] } = options;
    this.#maskSize = maskSize;
    this.#sets = [
      new CidrSet(clusterCidr, maskSize, excluded),
      ...(overflowCidr === undefined ? [] : [new CidrSet(overflowCidr, maskSize, [...excluded, clusterCidr])]),
    ];
  }

  occupy(cidr: string): void {
    for (const set of this.#sets) set.occupy(cidr);
  }

  release(cidr: string): void {
    for (const set of this.#sets) set.release(cidr);
  }

  /** A larger CIDR is granted only while it leaves enough ordinary ones for a cluster of the largest size. */
  allocate(pods: number): string | undefined {
    const [cluster, overflow] = this.#sets;
    if (overflow === undefined) return cluster?.allocate();
    const fitted = Math.max(FITTED_MASK_SIZE_MIN, 32 - Math.ceil(Math.log2(pods + 2)));
    for (let bits = Math.max(0, this.#maskSize - fitted); bits >= 0; bits--) {
      if (bits > 0 && overflow.free - 2 ** bits < HOLLOW_NODES_MAX) continue;
      const cidr = cluster?.allocate(bits) ?? overflow.allocate(bits);
      if (cidr !== undefined) return cidr;
    }
    return undefined;
  }
}
