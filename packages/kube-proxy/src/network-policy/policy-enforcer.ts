import { existsSync } from 'node:fs';
import {
  endpointSlices,
  equalJson,
  getOrInsert,
  ipFamilyNames,
  namespaces,
  networkPolicies,
  nodes,
  podCIDRsOf,
  pods,
  type EndpointSlice,
  type KubeObject,
  type Namespace,
  type NetworkPolicy,
  type Node,
  type Pod,
  type IpFamilyName,
} from '@naru/api';
import type { EventRecorder, Informer, InformerFactory, InformerHandlers } from '@naru/client';
import type { Cancel, Clock, Logger } from '@naru/component';
import {
  readNetworkPolicyState,
  readSandboxAddresses,
  watchSandboxAddresses,
  writeNetworkPolicyState,
} from '@naru/node';
import { hashName } from '../hash-name.ts';
import type { ProxyMetrics } from '../metrics.ts';
import type { Nft } from '../nftables/nft.ts';
import { checkPolicy } from '../plan/checked-policy.ts';
import { checkedRange } from '../plan/checked-values.ts';
import { planNetworkPolicies, type PolicyInput } from '../plan/network-policy.ts';
import {
  dnsEndpoints,
  peerEndpoints,
  podEndpoints,
  withoutContested,
  type PolicyEndpoint,
} from '../plan/policy-endpoints.ts';
import { removePolicyTable, replacePolicyTable, updatePolicyTable, type PolicyTable } from '../plan/policy-table.ts';
import type { SyncStatus } from '../proxy-health.ts';
import { RuleWriter } from '../rule-writer.ts';
import { warnOfInvalidPolicies } from './policy-warnings.ts';
import { ReleasedAddresses } from './released-addresses.ts';

/** The delay that batches changes is `factor` times the last sync's duration, within bounds, because new pods wait for it. */
const DEBOUNCE = { minMs: 10, maxMs: 1000, factor: 3 } as const;

interface PolicyEnforcerOptions {
  readonly informers: InformerFactory;
  readonly nodeName: string;
  /** The interface to which this node's pods attach. */
  readonly bridge: string | undefined;
  /** Where to list the pods that the rules cover, for the kubelet. */
  readonly stateFile: string | undefined;
  /** Interval between full rewrites of the rules, which repair whatever another program has flushed or changed. */
  readonly syncPeriodMs: number;
  readonly nft: Pick<Nft, 'run'>;
  readonly deleteFlows: (addresses: ReadonlySet<string>) => Promise<void>;
  readonly recorder: Pick<EventRecorder, 'event'>;
  readonly status: SyncStatus;
  readonly metrics: ProxyMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Caches a function of informer objects, which are immutable. */
function memoize<T extends object, R>(compute: (object: T) => R): (object: T) => R {
  const results = new WeakMap<T, R>();
  return (object) => getOrInsert(results, object, () => compute(object));
}

/** Maintains the nftables rules that enforce NetworkPolicies for this node's pods. */
export class PolicyEnforcer implements AsyncDisposable {
  readonly #options: PolicyEnforcerOptions;
  readonly #policies: Informer<NetworkPolicy>;
  readonly #pods: Informer<Pod>;
  readonly #namespaces: Informer<Namespace>;
  readonly #slices: Informer<EndpointSlice>;
  readonly #nodes: Informer<Node>;
  readonly #writer: RuleWriter;
  readonly #released: ReleasedAddresses;
  readonly #checkPolicy = memoize(checkPolicy);
  readonly #podEndpoints = memoize((pod: Pod) => podEndpoints(pod));
  /** The addresses that the kubelet has recorded, by pod UID, as of the last sync. */
  #sandboxAddresses: ReadonlyMap<string, readonly string[]> = new Map();
  /** The table last applied for each IP family; a missing entry means that the kernel's state is unknown. */
  readonly #applied = new Map<IpFamilyName, PolicyTable | undefined>();
  /** Pod UIDs by address, as of the last write; undefined before the first. */
  #owners: ReadonlyMap<string, string> | undefined;
  /** The content last written to the state file. */
  #published: string | undefined;
  #isResyncDue = false;
  #isStopped = false;
  /** Set while a sync is scheduled. */
  #cancelSync: Cancel | undefined;
  #cancelResync: Cancel | undefined;
  #debounceMs: number = DEBOUNCE.minMs;

  constructor(options: PolicyEnforcerOptions) {
    this.#options = options;
    const { informers, nodeName } = options;
    this.#policies = informers.informer(networkPolicies);
    this.#pods = informers.informer(pods);
    this.#namespaces = informers.informer(namespaces);
    this.#slices = informers.informer(endpointSlices);
    this.#nodes = informers.informer(nodes, { fieldSelector: `metadata.name=${nodeName}` });
    this.#released = new ReleasedAddresses({ ...options, onCleared: () => this.#changed() });
    this.#writer = new RuleWriter({
      ...options,
      write: async () => await this.#write(),
      reset: () => this.#applied.clear(),
    });
  }

  get #informers(): readonly Pick<Informer<KubeObject>, 'hasSynced' | 'synced'>[] {
    return [this.#policies, this.#pods, this.#namespaces, this.#slices, this.#nodes];
  }

  /** Keeps the rules in sync with the informers until `signal` aborts. */
  attach(signal: AbortSignal): void {
    signal.addEventListener('abort', () => this.#stop(), { once: true });
    const changed = (): void => this.#changed();
    /** Handlers that sync only when a policy-relevant field changes, because pods are updated often for other reasons. */
    const when = <T extends KubeObject>(facts: (object: T) => unknown): InformerHandlers<T> => ({
      added: changed,
      updated: (object, old) => {
        if (!equalJson(facts(object), facts(old))) changed();
      },
      deleted: changed,
    });
    this.#policies.addHandlers(when(({ spec }) => spec));
    this.#pods.addHandlers(when((pod) => this.#endpointsOf(pod)));
    this.#namespaces.addHandlers(when(({ metadata }) => metadata.labels));
    this.#slices.addHandlers(when((slice) => [dnsEndpoints(slice), peerEndpoints(slice)]));
    this.#nodes.addHandlers(when(podCIDRsOf));
    this.#watchSandboxAddresses(signal);
    warnOfInvalidPolicies({ ...this.#options, signal });
    for (const informer of this.#informers) informer.synced({ signal }).then(changed, () => undefined);
    this.#resyncLater();
  }

  /** Leaves the rules in place, so that policies stay enforced while kube-proxy restarts. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop();
    await this.#writer[Symbol.asyncDispose]();
    await this.#released[Symbol.asyncDispose]();
  }

  #watchSandboxAddresses(signal: AbortSignal): void {
    const { stateFile, logger } = this.#options;
    if (stateFile === undefined) return;
    const failed = (error: unknown): void =>
      logger.warn({ err: error }, 'failed to watch sandbox addresses; new pods wait until their status has an address');
    try {
      // A pod is waiting, so there is no delay while syncs are cheap.
      watchSandboxAddresses(stateFile, () => this.#changed(this.#debounceMs - DEBOUNCE.minMs), signal).on(
        'error',
        failed,
      );
    } catch (error) {
      failed(error);
    }
  }

  #endpointsOf(pod: Pod): readonly PolicyEndpoint[] {
    const isLocal = pod.spec?.nodeName === this.#options.nodeName;
    const addresses = isLocal ? this.#sandboxAddresses.get(pod.metadata.uid ?? '') : undefined;
    return addresses === undefined ? this.#podEndpoints(pod) : podEndpoints(pod, addresses);
  }

  #stop(): void {
    this.#isStopped = true;
    this.#cancelSync?.();
    this.#cancelResync?.();
  }

  /** The only way to a write. Before the informers have synced, the caches would say that there are no policies. */
  #changed(delayMs = this.#debounceMs): void {
    if (this.#isStopped || this.#cancelSync !== undefined || !this.#informers.every((each) => each.hasSynced)) return;
    this.#cancelSync = this.#options.clock.after(delayMs, () => {
      this.#cancelSync = undefined;
      void this.#writer.commit();
    });
  }

  #resyncLater(): void {
    this.#cancelResync = this.#options.clock.after(this.#options.syncPeriodMs, () => {
      this.#isResyncDue = true;
      this.#changed();
      this.#resyncLater();
    });
  }

  async #write(): Promise<void> {
    const { clock, stateFile } = this.#options;
    const startMs = clock.monotonic();
    if (this.#isResyncDue) {
      this.#isResyncDue = false;
      this.#published = undefined;
      for (const [family, table] of this.#applied) if (table !== undefined) this.#applied.delete(family);
    }
    if (stateFile !== undefined) this.#sandboxAddresses = readSandboxAddresses(stateFile);
    const input = this.#input();
    for (const family of ipFamilyNames)
      await this.#apply(family, input.policies.length === 0 ? undefined : planNetworkPolicies(input, family));
    await this.#trackOwners(input);
    await this.#publish(input);
    const { minMs, maxMs, factor } = DEBOUNCE;
    this.#debounceMs = Math.min(maxMs, Math.max(minMs, (clock.monotonic() - startMs) * factor));
  }

  #input(): PolicyInput {
    const { nodeName, bridge } = this.#options;
    const slices = this.#slices.list('kube-system');
    const ofPods = this.#pods.list().flatMap((pod) => this.#endpointsOf(pod));
    return {
      nodeName,
      bridge,
      podCIDRs: podCIDRsOf(this.#nodes.get('', nodeName)).flatMap((text) => checkedRange(text) ?? []),
      policies: this.#policies.list().map(this.#checkPolicy),
      endpoints: [...withoutContested(ofPods), ...slices.flatMap(peerEndpoints)],
      namespaces: new Map(this.#namespaces.list().map(({ metadata }) => [metadata.name, metadata.labels ?? {}])),
      dns: slices.flatMap(dnsEndpoints),
      hash: hashName,
    };
  }

  async #apply(family: IpFamilyName, to: PolicyTable | undefined): Promise<void> {
    const from = this.#applied.get(family);
    if (to === undefined && from === undefined && this.#applied.has(family)) return;
    let commands = removePolicyTable(family);
    if (to !== undefined)
      commands = from === undefined ? replacePolicyTable(family, to) : updatePolicyTable(family, { from, to });
    try {
      await this.#options.nft.run(commands);
      this.#applied.set(family, to);
    } catch (error) {
      // A kernel without IPv6 has no such traffic to filter.
      if (family === 'IPv4' || existsSync('/proc/net/if_inet6')) throw error;
    }
  }

  /** Finds the addresses that have changed hands. Those of other nodes count too: a local pod may have had flows with them. */
  async #trackOwners({ endpoints, policies }: PolicyInput): Promise<void> {
    const before = this.#owners ?? (await this.#ownersBeforeStart());
    const owners = new Map<string, string>(
      endpoints.flatMap(({ address, pod }) => (pod === undefined ? [] : [[address, pod.uid]])),
    );
    this.#owners = owners;
    if (policies.length > 0)
      this.#released.add([...before.keys()].filter((address) => owners.get(address) !== before.get(address)));
  }

  async #ownersBeforeStart(): Promise<ReadonlyMap<string, string>> {
    const { stateFile } = this.#options;
    const state = stateFile === undefined ? undefined : await readNetworkPolicyState(stateFile);
    return new Map(state?.enforces === true ? Object.entries(state.pods) : []);
  }

  async #publish({ endpoints, policies }: PolicyInput): Promise<void> {
    const { stateFile, nodeName } = this.#options;
    if (stateFile === undefined) return;
    const covered = endpoints.flatMap(({ address, pod }) =>
      pod?.nodeName === nodeName && !this.#released.isPending(address) ? [[address, pod.uid] as const] : [],
    );
    const state = { enforces: true, hasPolicies: policies.length > 0, pods: Object.fromEntries(covered) };
    const text = JSON.stringify(state);
    if (text !== this.#published) await writeNetworkPolicyState(stateFile, state);
    this.#published = text;
  }
}
