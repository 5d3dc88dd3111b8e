import {
  findCondition,
  formatTime,
  isNotFound,
  leases,
  nodes,
  parseTime,
  pods,
  type Lease,
  type Node,
  type Stored,
} from '@naru/api';
import { listAll, unlessGone } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { NODE_WORKERS } from '../node-patcher.ts';
import {
  isFullyDisrupted,
  observeHealth,
  planConditions,
  planEvictionRates,
  readyOf,
  zoneOf,
  type NodeHealth,
} from './plan.ts';
import { planLabels } from './plan/labels.ts';
import { evictionTaintKey, isManagedEvictionTaint, planTaints } from './plan/taints.ts';

const LEASE_NAMESPACE = 'kube-node-lease';
const BY_NODE = 'node';

/** Detects nodes that miss their heartbeats, and taints nodes according to their conditions. */
export class NodeLifecycleController extends KeyedLoop {
  readonly #nodes = this.context.informers.informer(nodes);
  readonly #leases = this.context.informers.informer(leases, { namespace: LEASE_NAMESPACE });
  readonly #pods = this.context.informers.informer(pods, {
    indexers: { [BY_NODE]: ({ spec }) => [spec?.nodeName ?? ''] },
  });
  readonly #recorder = this.context.recorder('node-controller');
  readonly #health = new Map<string, NodeHealth>();
  /** Lease renew times read directly from the API server, by node name. */
  readonly #renewTimes = new Map<string, string>();
  /** When each zone last admitted a node for eviction, in monotonic time. */
  readonly #lastEvictionMs = new Map<string, number>();
  /** Nodes that passed the eviction rate limiter and have not been ready since. */
  readonly #evict = new Set<string>();
  /** Whether no node was ready at the last poll. */
  #isFullyDisrupted = false;
  readonly #stop = new AbortController();
  #monitoring: Promise<void> | undefined;

  constructor(context: ControllerContext) {
    super(context, { name: 'node_lifecycle_controller', workers: NODE_WORKERS });
    const enqueue = (node: Stored<Node>): void => {
      this.#observe(node);
      this.queue.add(node.metadata.name);
    };
    this.#nodes.addHandlers({
      added: (node) => {
        enqueue(node);
        this.#recordEvent(node, 'RegisteredNode', `Registered Node ${node.metadata.name} in Controller`);
      },
      updated: enqueue,
      deleted: (node) => {
        const { metadata } = node;
        this.#recordEvent(node, 'RemovingNode', `Removing Node ${metadata.name} from Controller`);
        this.#health.delete(metadata.name);
        this.#renewTimes.delete(metadata.name);
        this.#evict.delete(metadata.name);
      },
    });
    // Observe renewals immediately, so that the grace period counts from the heartbeat rather than from the next poll.
    const renewed = ({ metadata }: Stored<Lease>): void => {
      const node = this.#nodes.get('', metadata.name);
      if (node !== undefined) this.#observe(node);
    };
    this.#leases.addHandlers({ added: renewed, updated: renewed });
  }

  override start(signal: AbortSignal): void {
    super.start(signal);
    this.#monitoring = this.#monitor(AbortSignal.any([signal, this.#stop.signal]));
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the node lifecycle controller is disposed'));
    await this.#monitoring;
    await super[Symbol.asyncDispose]();
  }

  #recordEvent(node: Node, reason: string, what: string): void {
    this.#recorder.event(node, { type: 'Normal', reason, message: `Node ${node.metadata.name} event: ${what}` });
  }

  #observe(node: Stored<Node>): void {
    const name = node.metadata.name;
    const cached = this.#leases.get(LEASE_NAMESPACE, name)?.spec?.renewTime ?? '';
    const fetched = this.#renewTimes.get(name) ?? '';
    const renewTime = fetched > cached ? fetched : cached;
    const { clock } = this.context;
    const old = this.#health.get(name);
    // A node that has never reported has been silent since its creation.
    const isSilent = old === undefined && renewTime === '' && readyOf(node) === undefined;
    const silentMs = isSilent ? Math.max(0, clock.now() - parseTime(node.metadata.creationTimestamp)) || 0 : 0;
    this.#health.set(name, observeHealth(old, node, renewTime, clock.monotonic() - silentMs));
  }

  /** Polls node health, because a missed heartbeat produces no watch event. */
  async #monitor(signal: AbortSignal): Promise<void> {
    const { clock, logger, options } = this.context;
    while (!signal.aborted) {
      let fetched: Promise<void> | undefined;
      const fetchLeases = async (): Promise<void> => await (fetched ??= this.#fetchLeases(signal));
      for (const node of this.#nodes.list()) {
        try {
          await this.#checkHealth(node, fetchLeases, signal);
        } catch (error) {
          if (!signal.aborted) logger.warn({ err: error, node: node.metadata.name }, 'failed to update node health');
        }
      }
      // The eviction rate can exceed one node per poll.
      const waitMs = this.#clearForEviction();
      if (waitMs < options.nodeMonitorPeriodMs) await clock.sleep(waitMs, { signal }).catch(() => {});
      else await clock.sleep(options.nodeMonitorPeriodMs, { signal, kind: 'periodic' }).catch(() => {});
    }
  }

  async #checkHealth(node: Stored<Node>, fetchLeases: () => Promise<void>, signal: AbortSignal): Promise<void> {
    const { clock, client, options } = this.context;
    const name = node.metadata.name;
    this.#observe(node);
    const health = this.#health.get(name);
    if (health === undefined) return;
    const conditions = planConditions(node, health, {
      graceMs: options.nodeMonitorGracePeriodMs,
      startupGraceMs: options.nodeStartupGracePeriodMs,
      nowMs: clock.monotonic(),
      now: formatTime(clock.now()),
    });
    if (conditions === undefined) return;
    await fetchLeases();
    this.#observe(node);
    if (this.#health.get(name) !== health) return;
    const status = { ...node.status, conditions: [...conditions] };
    await client.update(nodes, { ...node, status }, { subresource: 'status', signal });
    if (readyOf(node)?.status !== 'True') return;
    const message = `Node ${name} status is now: NodeNotReady`;
    this.#recorder.event(node, { type: 'Normal', reason: 'NodeNotReady', message });
  }

  /** Lists Leases from the API server. If the watch has stalled, the cache makes every node appear to miss heartbeats. */
  async #fetchLeases(signal: AbortSignal): Promise<void> {
    const { items } = await listAll(this.context.client, leases, { namespace: LEASE_NAMESPACE, signal });
    for (const { metadata, spec } of items) this.#renewTimes.set(metadata.name, spec?.renewTime ?? '');
  }

  /**
   * Admits unready nodes for NoExecute tainting, oldest failure first, as far as each zone's eviction rate allows. A full disruption
   * undoes this. Returns the time until the next node is due.
   */
  #clearForEviction(): number {
    const nowMs = this.context.clock.monotonic();
    const all = this.#nodes.list();
    const wasFullyDisrupted = this.#isFullyDisrupted;
    this.#isFullyDisrupted = isFullyDisrupted(all);
    // After a partition, every node gets a whole grace period to report again.
    if (wasFullyDisrupted && !this.#isFullyDisrupted)
      for (const [name, health] of this.#health) this.#health.set(name, { ...health, probedMs: nowMs });
    if (this.#isFullyDisrupted) {
      this.#evict.clear();
      for (const { metadata, spec } of all)
        if (spec?.taints?.some(isManagedEvictionTaint) === true) this.queue.add(metadata.name);
    }
    const rates = planEvictionRates(all, this.context.options);
    const waiting = all
      .filter((node) => evictionTaintKey(node) !== undefined && !this.#evict.has(node.metadata.name))
      .filter(({ spec }) => spec?.taints?.some(isManagedEvictionTaint) !== true)
      .toSorted((a, b) => parseTime(readyOf(a)?.lastTransitionTime) - parseTime(readyOf(b)?.lastTransitionTime));
    let waitMs = Infinity;
    for (const node of waiting) {
      const zone = zoneOf(node);
      const rate = rates.get(zone) ?? 0;
      if (rate === 0) continue;
      const leftMs = (this.#lastEvictionMs.get(zone) ?? -Infinity) + 1000 / rate - nowMs;
      if (leftMs > 0) {
        waitMs = Math.min(waitMs, Math.ceil(leftMs));
        continue;
      }
      this.#lastEvictionMs.set(zone, nowMs);
      this.#evict.add(node.metadata.name);
      this.queue.add(node.metadata.name);
    }
    return waitMs;
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<void> {
    const node = this.#nodes.get('', name);
    if (node === undefined) return;
    const ready = readyOf(node)?.status;
    if (ready === 'True') this.#evict.delete(name);
    try {
      await this.#patchNode(node, signal);
    } finally {
      // A kubelet that reports NotReady, for example while its runtime restarts, still reports its pods' readiness.
      if (ready === 'Unknown') await this.#markPodsNotReady(name, signal);
    }
  }

  async #patchNode(node: Stored<Node>, signal: AbortSignal): Promise<void> {
    const { clock, nodePatcher } = this.context;
    const { name } = node.metadata;
    const taints = planTaints(node, {
      evict: this.#evict.has(name),
      isFullyDisrupted: this.#isFullyDisrupted,
      now: formatTime(clock.now()),
    });
    const isTainted =
      taints !== (node.spec?.taints ?? taints) || (node.spec?.taints === undefined && taints.length > 0);
    const labels = planLabels(node);
    if (isTainted || labels !== undefined) {
      const { uid, resourceVersion } = node.metadata;
      const patch = {
        metadata: { uid, resourceVersion, ...(labels === undefined ? {} : { labels }) },
        ...(isTainted ? { spec: { taints: taints.length === 0 ? null : taints } } : {}),
      };
      await unlessGone(nodePatcher.patch(name, patch, signal));
    }
  }

  /** Sets Ready=False on the node's pods, which its kubelet cannot do, so that Services stop routing to them. */
  async #markPodsNotReady(node: string, signal: AbortSignal): Promise<void> {
    const { clock, client } = this.context;
    const errors: unknown[] = [];
    for (const pod of this.#pods.byIndex(BY_NODE, node)) {
      if ((findCondition(pod.status?.conditions, 'Ready')?.status ?? 'False') === 'False') continue;
      const { name, namespace, uid } = pod.metadata;
      const condition = { type: 'Ready', status: 'False', lastTransitionTime: formatTime(clock.now()) };
      const patch = { metadata: { uid }, status: { conditions: [condition] } };
      try {
        await client.patch(pods, name, 'strategic', patch, { namespace, subresource: 'status', signal });
      } catch (error) {
        signal.throwIfAborted();
        if (!isNotFound(error)) errors.push(error);
        continue;
      }
      this.#recorder.event(pod, { type: 'Warning', reason: 'NodeNotReady', message: 'Node is not ready' });
    }
    if (errors.length > 0) throw errors[0];
  }
}
