import { formatMicroTime, leases, LOAD_BALANCER_LEASE, type IpRange, type Lease } from '@naru/api';
import { unlessGone, type Client, type InformerFactory } from '@naru/client';
import type { Clock } from '@naru/component';
import {
  HOLDERS_ANNOTATION,
  holdersOf,
  planClaim,
  poolOf,
  RenewalTracker,
  type Holders,
} from '../plan/announcement.ts';

const { namespace, name } = LOAD_BALANCER_LEASE;

interface AnnouncerLeaseOptions {
  readonly client: Pick<Client, 'get' | 'patch'>;
  readonly informers: InformerFactory;
  /** Unique among the nodes, and the same after a restart. */
  readonly identity: string;
  readonly clock: Clock;
  readonly onChange: () => void;
}

/**
 * One node's view of the Lease that assigns addresses to nodes. All nodes write the same object, conditionally on its
 * resourceVersion, so two of them never claim an address at once, and one write renews all addresses of a node.
 */
export class AnnouncerLease {
  readonly #options: AnnouncerLeaseOptions;
  readonly #renewals = new RenewalTracker();
  #lease: Lease | undefined;
  #holders: Holders = new Map();
  #pool: readonly IpRange[] = [];
  #hasSynced = false;

  constructor(options: AnnouncerLeaseOptions) {
    this.#options = options;
  }

  attach(signal: AbortSignal): void {
    const { informers, onChange } = this.#options;
    const informer = informers.informer(leases, { namespace, fieldSelector: `metadata.name=${name}` });
    const changed = (): void => {
      const lease = informer.get(namespace, name);
      this.#hasSynced = true;
      if (lease === undefined || !this.#isOlder(lease)) this.#observe(lease);
      onChange();
    };
    informer.addHandlers({ added: changed, updated: changed, deleted: changed });
    informer.synced({ signal }).then(changed, () => undefined);
  }

  get hasSynced(): boolean {
    return this.#hasSynced;
  }

  get pool(): readonly IpRange[] {
    return this.#pool;
  }

  /** The addresses that the Lease assigns to this node. */
  get claimed(): readonly string[] {
    return this.#holders.get(this.#options.identity)?.addresses ?? [];
  }

  /** The monotonic time at which the next entry expires. */
  get nextExpiryMs(): number {
    return this.#renewals.nextExpiryMs(this.#options.clock.monotonic());
  }

  /** Those of `wanted` that this node has or may take. */
  available(wanted: Iterable<string>): readonly string[] {
    return this.#plan(wanted).addresses;
  }

  /** Claims the available ones of `wanted`, and releases all others. Rejects with a conflict if this view was outdated. */
  async claim(wanted: Iterable<string>, leaseDurationSeconds: number): Promise<void> {
    const { client, identity, clock } = this.#options;
    if (this.#lease === undefined) return;
    const { addresses, others } = this.#plan(wanted);
    const { resourceVersion = '' } = this.#lease.metadata;
    const holders = new Map(others);
    if (addresses.length > 0) holders.set(identity, { addresses, renewal: resourceVersion, leaseDurationSeconds });
    const annotations = { [HOLDERS_ANNOTATION]: JSON.stringify(Object.fromEntries(holders)) };
    const patch = {
      metadata: { resourceVersion, annotations },
      // For `kubectl get lease`.
      spec: { holderIdentity: [...holders.keys()].toSorted().join(','), renewTime: formatMicroTime(clock.now()) },
    };
    const stored = await client.patch(leases, name, 'merge', patch, { namespace });
    if (!this.#isOlder(stored) || this.#lease.metadata.resourceVersion === resourceVersion) this.#observe(stored);
  }

  /** Reads the Lease, because the watch may be behind or broken. */
  async refresh(): Promise<void> {
    this.#observe(await unlessGone(this.#options.client.get(leases, name, { namespace })));
  }

  #plan(wanted: Iterable<string>): ReturnType<typeof planClaim> {
    const { identity: self, clock } = this.#options;
    const isExpired = (identity: string): boolean => this.#renewals.isExpired(identity, clock.monotonic());
    return planClaim({ self, holders: this.#holders, wanted, isExpired });
  }

  /** Watch events and responses arrive in any order. */
  #isOlder({ metadata }: Lease): boolean {
    const known = this.#lease?.metadata;
    return metadata.uid === known?.uid && Number(metadata.resourceVersion) < Number(known?.resourceVersion);
  }

  #observe(lease: Lease | undefined): void {
    this.#lease = lease;
    this.#pool = poolOf(lease);
    this.#holders = holdersOf(lease);
    this.#renewals.observe(this.#holders, this.#options.clock.monotonic());
  }
}
