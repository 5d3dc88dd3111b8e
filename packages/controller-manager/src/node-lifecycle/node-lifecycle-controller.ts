import {
  findCondition,
  formatTime,
  isNotFound,
  leases,
  nodes,
  pods,
  type Lease,
  type Node,
  type Pod,
  type Stored,
} from '@naru/api';
import { listAll, unlessGone, type EventRecorder, type Informer } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { NODE_WORKERS } from '../node-patcher.ts';
import { isPodReady } from '../pod/plan/pod-state.ts';
import { isFullyDisrupted, observeHealth, planConditions, planEvictionRates, zoneOf, type NodeHealth } from './plan.ts';
import { planLabels } from './plan/labels.ts';
import { evictionTaintKey, isManagedEvictionTaint, planTaints } from './plan/taints.ts';

const LEASE_NAMESPACE = 'kube-node-lease';
const BY_NODE = 'node';

/** A token bucket with a burst of 1 that limits a zone's eviction rate. */
interface Bucket {
  readonly tokens: number;
  readonly atMs: number;
}

/** Detects nodes that miss their heartbeats, and taints nodes according to their conditions. */
export class NodeLifecycleController extends KeyedLoop {
  readonly #nodes: Informer<Node>;
  readonly #leases: Informer<Lease>;
  readonly #pods: Informer<Pod>;
  readonly #recorder: EventRecorder;
  readonly #health = new Map<string, NodeHealth>();
  /** Lease renew times read directly from the API server, by node name. */
  readonly #renewTimes = new Map<string, string>();
  readonly #buckets = new Map<string, Bucket>();
  /** Nodes that passed the eviction rate limiter and have not been ready since. */
  readonly #evict = new Set<string>();
  /** Whether no node was ready at the last poll. */
  #isFullyDisrupted = false;
  readonly #stop = new AbortController();
  #monitoring: Promise<void> | undefined;

  constructor(context: ControllerContext) {
    super(context, { name: 'node_lifecycle_controller', workers: NODE_WORKERS });
    this.#recorder = context.recorder('node-controller');
    this.#nodes = context.informers.informer(nodes);
    this.#leases = context.informers.informer(leases, { namespace: LEASE_NAMESPACE });
    this.#pods = context.informers.informer(pods, { indexers: { [BY_NODE]: ({ spec }) => [spec?.nodeName ?? ''] } });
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
    this.#health.set(name, observeHealth(this.#health.get(name), node, renewTime, this.context.clock.monotonic()));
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
      this.#clearForEviction();
      await clock.sleep(options.nodeMonitorPeriodMs, { signal, kind: 'periodic' }).catch(() => {});
    }
  }

  async #checkHealth(node: Stored<Node>, fetchLeases: () => Promise<void>, signal: AbortSignal): Promise<void> {
    const { clock, client, options } = this.context;
    const name = node.metadata.name;
    this.#observe(node);
    const health = this.#health.get(name);
    if (health === undefined || node.metadata.deletionTimestamp !== undefined) return;
    const conditions = planConditions(node, health, {
      graceMs: options.nodeMonitorGracePeriodMs,
      startupGraceMs: options.nodeStartupGracePeriodMs,
      nowMs: clock.monotonic(),
      now: formatTime(clock.now()),
    });
    if (conditions === undefined) return;
    const wasReady = findCondition(node.status?.conditions, 'Ready')?.status === 'True';
    if (wasReady) {
      await fetchLeases();
      this.#observe(node);
      if (this.#health.get(name) !== health) return;
    }
    const status = { ...node.status, conditions: [...conditions] };
    await client.update(nodes, { ...node, status }, { subresource: 'status', signal });
    if (!wasReady) return;
    const message = `Node ${name} status is now: NodeNotReady`;
    this.#recorder.event(node, { type: 'Normal', reason: 'NodeNotReady', message });
  }

  /** Lists Leases from the API server. If the watch has stalled, the cache makes every node appear to miss heartbeats. */
  async #fetchLeases(signal: AbortSignal): Promise<void> {
    const { items } = await listAll(this.context.client, leases, { namespace: LEASE_NAMESPACE, signal });
    for (const { metadata, spec } of items) this.#renewTimes.set(metadata.name, spec?.renewTime ?? '');
  }

  /** Admits unready nodes for NoExecute tainting, as far as each zone's eviction rate allows. A full disruption undoes this. */
  #clearForEviction(): void {
    const nowMs = this.context.clock.monotonic();
    const all = this.#nodes.list();
    this.#isFullyDisrupted = isFullyDisrupted(all);
    if (this.#isFullyDisrupted) {
      this.#evict.clear();
      for (const { metadata, spec } of all)
        if (spec?.taints?.some(isManagedEvictionTaint) === true) this.queue.add(metadata.name);
    }
    const rates = planEvictionRates(all, this.context.options.nodeEvictionRatePerSecond);
    for (const node of all) {
      const name = node.metadata.name;
      if (evictionTaintKey(node) === undefined || this.#evict.has(name)) continue;
      if (node.spec?.taints?.some(isManagedEvictionTaint) === true) continue;
      const zone = zoneOf(node);
      const rate = rates.get(zone) ?? 0;
      const bucket = this.#buckets.get(zone) ?? { tokens: 1, atMs: nowMs };
      const tokens = Math.min(1, bucket.tokens + ((nowMs - bucket.atMs) / 1000) * rate);
      const granted = rate > 0 && tokens >= 1;
      this.#buckets.set(zone, { tokens: granted ? tokens - 1 : tokens, atMs: nowMs });
      if (!granted) continue;
      this.#evict.add(name);
      this.queue.add(name);
    }
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<void> {
    const { clock, nodePatcher } = this.context;
    const node = this.#nodes.get('', name);
    if (node === undefined) return;
    const ready = findCondition(node.status?.conditions, 'Ready')?.status;
    if (ready === 'True') this.#evict.delete(name);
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
    if (ready !== undefined && ready !== 'True') await this.#markPodsNotReady(name, signal);
  }

  /** Sets Ready=False on the node's pods, which its kubelet may be unable to do, so that Services stop routing to them. */
  async #markPodsNotReady(node: string, signal: AbortSignal): Promise<void> {
    const { clock, client } = this.context;
    for (const pod of this.#pods.byIndex(BY_NODE, node)) {
      if (!isPodReady(pod) || pod.metadata.deletionTimestamp !== undefined) continue;
      const { name, namespace, uid } = pod.metadata;
      const condition = { type: 'Ready', status: 'False', lastTransitionTime: formatTime(clock.now()) };
      const patch = { metadata: { uid }, status: { conditions: [condition] } };
      try {
        await client.patch(pods, name, 'strategic', patch, { namespace, subresource: 'status', signal });
      } catch (error) {
        if (!isNotFound(error)) throw error;
        continue;
      }
      this.#recorder.event(pod, { type: 'Warning', reason: 'NodeNotReady', message: 'Node is not ready' });
    }
  }
}
