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
/** Changes that come together are carried out together; planning takes at most a tenth of the time. */
const DEBOUNCE_MS = 50;
const DEBOUNCE_FACTOR = 10;
/** How often it is looked whether the rules are still there: others may have flushed all there is. */
const CHECK_MS = 30_000;

interface PolicyEnforcerOptions {
  readonly informers: InformerFactory;
  readonly nodeName: string;
  readonly nft: Nft;
  readonly metrics: ProxyMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Keeps the rules of the kernel by which this node's pods have their NetworkPolicies. */
export class PolicyEnforcer implements AsyncDisposable {
  readonly #options: PolicyEnforcerOptions;
  readonly #policies: Informer<NetworkPolicy>;
  readonly #pods: Informer<Pod>;
  readonly #namespaces: Informer<Namespace>;
  readonly #slices: Informer<EndpointSlice>;
  readonly #writer: RuleWriter;
  /** What the kernel has; undefined: nobody knows. */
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

  /** Follows the policies until `signal` aborts. */
  attach(signal: AbortSignal): void {
    this.#checkLater(signal);
    const { clock } = this.#options;
    const all = [this.#policies, this.#pods, this.#namespaces, this.#slices];
    const changed = (): void => {
      if (this.#cancelSync !== undefined || signal.aborted || !all.every(({ hasSynced }) => hasSynced)) return;
      this.#cancelSync = clock.after(this.#debounceMs, () => void this.#sync());
    };
    /** Only what a policy could be about: pods say much else, all the time. */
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

  /** Leaves the rules as they are: policies hold while this process is replaced. */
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
      // A machine without IPv6 has no table to remove.
      await (text === '' ? made.catch(() => undefined) : made);
      this.#applied.set(family, text);
    }
  }
}

const isTerminal = (phase: string | undefined): boolean => phase === 'Succeeded' || phase === 'Failed';

/** Where the cluster's DNS is, as far as it is no pod. */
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
