/** Decides which load balancer addresses a node may announce on its LAN, and which of them it claims. */
import {
  cidrContains,
  cidrSize,
  isJsonObject,
  LOAD_BALANCER_POOL_ANNOTATION,
  maskedCidr,
  parseIp,
  parsePoolRange,
  wellKnownLabels,
  type Cidr,
  type IpRange,
  type Lease,
  type Node,
} from '@naru/api';

export const HOLDERS_ANNOTATION = 'naru.dev/announcers';
/** The taint with which the cluster autoscaler announces that it will delete a node. */
const TO_BE_DELETED_TAINT = 'ToBeDeletedByClusterAutoscaler';

/** One node's entry in the Lease. */
export interface Holder {
  readonly addresses: readonly string[];
  /** Differs for each renewal. It is not a time, so the nodes' clocks need not agree. */
  readonly renewal: string;
  /** How long other nodes wait, after they last saw `renewal` change, before they take the addresses. */
  readonly leaseDurationSeconds: number;
}

/** The entries by holder identity. Invariant: no address is in two of them. */
export type Holders = ReadonlyMap<string, Holder>;

export function poolOf(lease: Lease | undefined): readonly IpRange[] {
  const text = lease?.metadata.annotations?.[LOAD_BALANCER_POOL_ANNOTATION] ?? '';
  return text.split(',').flatMap((each) => parsePoolRange(each) ?? []);
}

/** Malformed entries are left out, and so disappear with the next write. */
export function holdersOf(lease: Lease | undefined): Holders {
  let parsed: unknown;
  try {
    parsed = JSON.parse(lease?.metadata.annotations?.[HOLDERS_ANNOTATION] ?? '{}');
  } catch {
    return new Map();
  }
  const entries = Object.entries(isJsonObject(parsed) ? parsed : {});
  return new Map(entries.filter((entry): entry is [string, Holder] => isHolder(entry[1])));
}

function isHolder(value: unknown): value is Holder {
  if (!isJsonObject(value)) return false;
  const { addresses, renewal, leaseDurationSeconds } = value;
  const isList = Array.isArray(addresses) && addresses.every((each) => typeof each === 'string');
  return isList && typeof renewal === 'string' && typeof leaseDurationSeconds === 'number';
}

/** Measures on one monotonic clock how long each entry has gone without a renewal. */
export class RenewalTracker {
  #seen = new Map<string, { readonly renewal: string; readonly expiresMs: number }>();

  observe(holders: Holders, nowMs: number): void {
    const before = this.#seen;
    this.#seen = new Map();
    for (const [identity, { renewal, leaseDurationSeconds }] of holders) {
      const seen = before.get(identity);
      const expiresMs = seen?.renewal === renewal ? seen.expiresMs : nowMs + leaseDurationSeconds * 1000;
      this.#seen.set(identity, { renewal, expiresMs });
    }
  }

  isExpired(identity: string, nowMs: number): boolean {
    return (this.#seen.get(identity)?.expiresMs ?? Infinity) <= nowMs;
  }

  /** The first expiry after `nowMs`; Infinity if there is none. */
  nextExpiryMs(nowMs: number): number {
    return Math.min(...this.#seen.values().map(({ expiresMs }) => (expiresMs > nowMs ? expiresMs : Infinity)));
  }
}

/**
 * The addresses that `self` should hold: those of `wanted` that no live holder has. An address never moves while its holder
 * renews it, because a move breaks connections. `others` are the entries that stay.
 */
export function planClaim(input: {
  readonly self: string;
  readonly holders: Holders;
  readonly wanted: Iterable<string>;
  readonly isExpired: (identity: string) => boolean;
}): { readonly addresses: readonly string[]; readonly others: Holders } {
  const others = new Map([...input.holders].filter(([each]) => each !== input.self && !input.isExpired(each)));
  const taken = new Set(others.values().flatMap(({ addresses }) => addresses));
  return { addresses: [...input.wanted].filter((each) => !taken.has(each)).toSorted(), others };
}

/** Whether a Node is about to go away, so that load balancers should stop using it. */
export function isBeingDeleted({ metadata, spec }: Node): boolean {
  return (
    metadata.deletionTimestamp !== undefined || (spec?.taints ?? []).some(({ key }) => key === TO_BE_DELETED_TAINT)
  );
}

/** Whether a kube-proxy that stands for `names` may announce a Service. With no names it is a machine without nodes. */
export function isEligible(input: {
  readonly names: readonly string[];
  readonly nodeOf: (name: string) => Node | undefined;
  /** With externalTrafficPolicy Local, the nodes that have a ready endpoint. */
  readonly endpointNodes: ReadonlySet<string> | undefined;
}): boolean {
  const { names, nodeOf, endpointNodes } = input;
  if (names.length === 0) return endpointNodes === undefined;
  return names.some((name) => {
    const node = nodeOf(name);
    if (node === undefined || isBeingDeleted(node)) return false;
    if (node.metadata.labels?.[wellKnownLabels.excludeFromLoadBalancers] !== undefined) return false;
    return endpointNodes?.has(name) ?? true;
  });
}

/** An address of an interface that is up, with the prefix length of its network. */
export interface HostNetwork extends Cidr {
  readonly device: string;
}

/** The network on which `address` is a host address: not that of the network itself, nor its broadcast address. */
export function networkOf(address: string, networks: readonly HostNetwork[]): HostNetwork | undefined {
  const ip = parseIp(address);
  if (ip === undefined) return undefined;
  return networks.find((network) => {
    const offset = ip.number - maskedCidr(network).number;
    return cidrContains(network, ip) && offset > 0n && offset < cidrSize(network) - 1n;
  });
}
