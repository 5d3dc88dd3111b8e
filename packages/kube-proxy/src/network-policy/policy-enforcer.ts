import {
  endpointSlices,
  equalJson,
  namespaces,
  networkPolicies,
  pods,
  serviceKeyOf,
  type EndpointSlice,
  type KubeObject,
  type Namespace,
  type NetworkPolicy,
  type Pod,
} from '@naru/api';
import type { Informer, InformerFactory, InformerHandlers } from '@naru/client';
import type { Cancel, Clock, Logger } from '@naru/component';
import type { ProxyMetrics } from '../metrics.ts';
import type { Nft } from '../nftables/nft.ts';
import type { IPFamily } from '../plan/endpoints.ts';
import { planNetworkPolicies, removePolicyTable, type PolicyInput } from '../plan/network-policy.ts';
import { RuleWriter } from '../rule-writer.ts';

const families = ['IPv4', 'IPv6'] as const satisfies readonly IPFamily[];
/**
 * Minimum delay that batches changes. It grows to DEBOUNCE_FACTOR times the last sync's duration, to limit the time spent
 * syncing.
 */
const DEBOUNCE_MS = 50;
const DEBOUNCE_FACTOR = 10;
/** Interval between checks that the rules still exist; another program may have flushed them. */
const CHECK_MS = 30_000;

interface PolicyEnforcerOptions {
  readonly informers: InformerFactory;
  readonly nodeName: string;
  readonly nft: Nft;
  readonly metrics: ProxyMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Maintains the nftables rules that enforce NetworkPolicies for this node's pods. */
export class PolicyEnforcer implements AsyncDisposable {
  readonly #options: PolicyEnforcerOptions;
  readonly #policies: Informer<NetworkPolicy>;
  readonly #pods: Informer<Pod>;
  readonly #namespaces: Informer<Namespace>;
  readonly #slices: Informer<EndpointSlice>;
  readonly #writer: RuleWriter;
  /** The ruleset last applied for each IP family; a missing entry means that the kernel's state is unknown. */
  readonly #applied = new Map<IPFamily, string>();
  /** Set while a sync is scheduled. */
  #cancelSync: Cancel | undefined;
  #cancelCheck: Cancel | undefined;
  #debounceMs = DEBOUNCE_MS;

  constructor(options: PolicyEnforcerOptions) {
    this.#options = options;
    const { informers } = options;
    this.#policies = informers.informer(networkPolicies);
    this.#pods = informers.informer(pods);
    this.#namespaces = informers.informer(namespaces);
    this.#slices = informers.informer(endpointSlices);
    this.#writer = new RuleWriter({
      ...options,
      write: async () => await this.#write(),
      reset: () => this.#applied.clear(),
    });
  }

  /** Keeps the rules in sync with the informers until `signal` aborts. */
  attach(signal: AbortSignal): void {
    this.#checkLater(signal);
    const { clock } = this.#options;
    const all = [this.#policies, this.#pods, this.#namespaces, this.#slices];
    const changed = (): void => {
      if (this.#cancelSync !== undefined || signal.aborted || !all.every(({ hasSynced }) => hasSynced)) return;
      this.#cancelSync = clock.after(this.#debounceMs, () => void this.#sync());
    };
    /** Handlers that sync only when a policy-relevant field changes, because pods are updated often for other reasons. */
    const when = <T extends KubeObject>(facts: (object: T) => unknown): InformerHandlers<T> => ({
      added: changed,
      updated: (object, old) => {
        if (!equalJson(facts(object), facts(old))) changed();
      },
      deleted: changed,
    });
    this.#policies.addHandlers(when(({ spec }) => spec));
    this.#pods.addHandlers(
      when(({ metadata, spec, status }) => [
        metadata.labels,
        spec?.nodeName,
        status?.podIPs,
        isTerminal(status?.phase),
      ]),
    );
    this.#namespaces.addHandlers(when(({ metadata }) => metadata.labels));
    this.#slices.addHandlers(when((slice) => dnsOf([slice])));
    for (const informer of all) informer.synced({ signal }).then(changed, () => undefined);
  }

  #checkLater(signal: AbortSignal): void {
    const { clock, nft, logger } = this.#options;
    if (signal.aborted) return;
    this.#cancelCheck = clock.after(CHECK_MS, () => {
      void (async () => {
        for (const [family, text] of this.#applied)
          if (text !== '' && !(await nft.hasPolicies(family))) {
            logger.warn({ family }, 'network policy rules are missing, restoring them');
            this.#applied.delete(family);
          }
        if (signal.aborted) return;
        await this.#writer.commit();
        this.#checkLater(signal);
      })();
    });
  }

  /** Leaves the rules in place, so that policies stay enforced while kube-proxy restarts. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#cancelSync?.();
    this.#cancelCheck?.();
    await this.#writer[Symbol.asyncDispose]();
  }

  async #sync(): Promise<void> {
    const { clock } = this.#options;
    const startMs = clock.monotonic();
    this.#cancelSync = undefined;
    await this.#writer.commit();
    this.#debounceMs = Math.max(DEBOUNCE_MS, (clock.monotonic() - startMs) * DEBOUNCE_FACTOR);
  }

  async #write(): Promise<void> {
    const input: PolicyInput = {
      nodeName: this.#options.nodeName,
      policies: this.#policies.list(),
      pods: this.#pods.list(),
      namespaces: this.#namespaces.list(),
      dns: dnsOf(this.#slices.list()),
    };
    for (const family of families) {
      const commands = planNetworkPolicies(input, family);
      const text = commands.join('\n');
      if (text === this.#applied.get(family)) continue;
      const made = this.#options.nft.run([...removePolicyTable(family), ...commands]);
      // Ignore a failure to remove the table, because the host may not support IPv6.
      await (text === '' ? made.catch(() => undefined) : made);
      this.#applied.set(family, text);
    }
  }
}

const isTerminal = (phase: string | undefined): boolean => phase === 'Succeeded' || phase === 'Failed';

/** The endpoints of the kube-dns Service that are not pods. */
function dnsOf(slices: readonly EndpointSlice[]): PolicyInput['dns'] {
  return slices
    .filter((slice) => serviceKeyOf(slice) === 'kube-system/kube-dns')
    .flatMap(({ endpoints = [], ports = [] }) =>
      (endpoints ?? [])
        .filter(({ targetRef }) => targetRef?.kind !== 'Pod')
        .flatMap(({ addresses }) =>
          addresses.flatMap((address) =>
            (ports ?? []).map(({ port = 0, protocol = 'TCP' }) => ({ address, protocol, port })),
          ),
        ),
    );
}
