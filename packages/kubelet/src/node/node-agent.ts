import {
  equalJson,
  findCondition,
  formatMicroTime,
  formatTime,
  isAlreadyExists,
  isNotFound,
  leases,
  nodes,
  type Lease,
  type Node,
  type Stored,
} from '@naru/api';
import { withoutManagedFields, type Client, type EventRecorder, type Informer } from '@naru/client';
import { backoffMs, messageOf, unlimited, type Clock, type Logger, type ConcurrencyLimit } from '@naru/component';
import { adoptedStatus, missingMetadata, withinPodCIDR } from '../plan/hollow-node-status.ts';
import {
  newNode,
  nodeAnnotations,
  nodeLabels,
  nodeStatus,
  nodeStatusChanged,
  nodeStatusPatch,
  type NodeFacts,
} from '../plan/node-status.ts';
import type { RuntimeFeatures, StoredImage } from '../runtime-service.ts';
import type { Pressure } from '../plan/eviction.ts';

const LEASE_NAMESPACE = 'kube-node-lease';
/** Upstream's nodeLeaseDurationSeconds; renewed at a quarter of it. */
const LEASE_DURATION_SECONDS = 40;
const RENEW_MS = (LEASE_DURATION_SECONDS * 1000) / 4;
/** An unchanged status is written this often: upstream's nodeStatusReportFrequency. */
const REPORT_MS = 300_000;
const retry = { baseMs: 200, factor: 1.5, maxMs: 7000, jitter: 0.1 };

/** A heartbeat is abandoned in time for the next. */
export const heartbeatTimeoutMs = (options: { readonly statusUpdateMs: number }): number =>
  Math.min(options.statusUpdateMs, RENEW_MS);

/** Stores a new Node and its Lease without the API server. @returns the stored Lease */
export type NodeSeed = (node: Node, leaseOf: (nodeUid: string) => Lease) => Promise<Lease>;

/** The queues of the nodes that share a client. A heartbeat's timeout starts only when it leaves its queue. */
export type HeartbeatLimits = Readonly<Record<'lease' | 'status', ConcurrencyLimit>>;

interface NodeAgentOptions extends Pick<
  NodeFacts,
  'name' | 'nodeIPs' | 'labels' | 'taints' | 'maxPods' | 'capacity' | 'reservation' | 'kubeletVersion' | 'port'
> {
  readonly client: Client;
  readonly registrationClient: Client;
  readonly limits?: HeartbeatLimits | undefined;
  readonly initialPodCIDR: string | undefined;
  readonly seed?: NodeSeed | undefined;
  /** Set for a hollow node, whose Node stays deleted until the kubelet restarts. An adopted one is never registered. */
  readonly hollow?: { readonly isAdopted: boolean; readonly podCIDR: () => string | undefined } | undefined;
  /** An informer that watches only this Node. */
  readonly informer: Informer<Node>;
  readonly recorder: Pick<EventRecorder, 'event'>;
  readonly clock: Clock;
  readonly random: () => number;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  readonly machine: () => NodeFacts['machine'];
  /** A function, because the version is known only after the runtime has responded. */
  readonly containerRuntimeVersion: () => string;
  readonly statusUpdateMs: number;
  readonly runtimeChecked?: Promise<void> | undefined;
  readonly notReadyReason: () => string | undefined;
  readonly pressure: () => Pressure;
  /** Why kube-proxy cannot enforce NetworkPolicies. Undefined if the kubelet has no exchange with it. */
  readonly policyObstacle?: (() => Promise<string | undefined>) | undefined;
  /** The images on the node; undefined if they are not listed yet or the runtime stores none. */
  readonly images: () => readonly StoredImage[] | undefined;
  /** The unique names of the volumes that must stay attached to the node. */
  readonly volumesInUse: () => readonly string[];
  /** Device counts from device plugins, by resource name. */
  readonly devices: () => NonNullable<NodeFacts['devices']>;
  readonly features: () => RuntimeFeatures;
}

/** Registers the Node, updates its status and renews its Lease. */
export class NodeAgent {
  readonly #options: NodeAgentOptions;
  readonly #limits: HeartbeatLimits;
  #lease: Lease | undefined;
  /** The Node that `start` has created. It stands in for the cached one in the first status update. */
  #created: Stored<Node> | undefined;
  /** When an unchanged status is written next; undefined before the first report. */
  #reportDueAt: number | undefined;
  #updating: Promise<void> | undefined;
  #updateAgain = false;

  constructor(options: NodeAgentOptions) {
    this.#options = options;
    this.#limits = options.limits ?? { lease: unlimited, status: unlimited };
  }

  /** The Node from the informer's cache; undefined until it is there. */
  get node(): Stored<Node> | undefined {
    return this.#options.informer.get('', this.#options.name);
  }

  /** The Node from the API server; undefined if it cannot be read. */
  async readNode(): Promise<Stored<Node> | undefined> {
    const { client, name, signal } = this.#options;
    return await client.get(nodes, name, { signal }).catch(() => undefined);
  }

  /** Registers the Node, retrying until the signal aborts. Then starts the status and Lease updates in the background. */
  async start(): Promise<void> {
    const { clock, random, logger, signal, seed } = this.#options;
    if (seed !== undefined) return await this.#startSeeded(seed);
    for (let failures = 0; ; failures++) {
      try {
        if (this.#options.hollow?.isAdopted === true) await this.#adopt();
        else this.#created = await this.#register(this.#options.initialPodCIDR);
        break;
      } catch (error) {
        if (signal.aborted) return;
        logger.warn({ err: messageOf(error) }, 'failed to register node, retrying');
        await clock.sleep(backoffMs(failures, { ...retry, random }), { signal, kind: 'retry' });
      }
    }
    let owner = this.#created;
    if (owner !== undefined) this.#scheduleReport(clock.monotonic());
    const heartbeat = async (): Promise<void> => {
      const created = owner;
      owner = undefined;
      await (created === undefined
        ? this.#renewLease()
        : this.#createLease(created).catch(async () => await this.#renewLease()));
    };
    this.#every(RENEW_MS, async () => await this.#limits.lease(heartbeat));
    const { hollow, statusUpdateMs } = this.#options;
    const report = (): void => this.#every(statusUpdateMs, async () => await this.updateStatus());
    // A Node that was created as Ready gets one period for its pod CIDR, whose arrival triggers a report. It would flap otherwise.
    const isReady = findCondition(this.node?.status?.conditions, 'Ready')?.status === 'True';
    if (hollow?.isAdopted === true && isReady && hollow.podCIDR() === undefined) clock.after(statusUpdateMs, report);
    else report();
  }

  /** Computes the node status now, and writes it if it has changed. */
  async updateStatus(): Promise<void> {
    this.#updateAgain = true;
    this.#updating ??= (async () => {
      while (this.#updateAgain && !this.#options.signal.aborted) {
        this.#updateAgain = false;
        await this.#limits.status(async () => await this.#writeStatus());
      }
    })().finally(() => (this.#updating = undefined));
    await this.#updating;
  }

  async #startSeeded(seed: NodeSeed): Promise<void> {
    const { clock, initialPodCIDR, statusUpdateMs } = this.#options;
    this.#scheduleReport(clock.monotonic());
    this.#lease = await seed(this.#newNode(this.#facts(), initialPodCIDR), (uid) => this.#newLease(uid));
    const later = (ms: number, task: () => Promise<void>): void =>
      void clock.after(ms, () => this.#every(ms, task), { kind: 'heartbeat' });
    later(RENEW_MS, async () => await this.#limits.lease(async () => await this.#renewLease()));
    later(statusUpdateMs, async () => await this.updateStatus());
  }

  /** Runs `task` now and then every `ms`. A failure is retried sooner, with backoff. */
  #every(ms: number, task: () => Promise<void>): void {
    const { clock, random, logger, signal } = this.#options;
    let failures = 0;
    const run = (): void => {
      if (signal.aborted) return;
      task()
        .then(
          () => (failures = 0),
          (error: unknown) => {
            if (!signal.aborted) logger.warn({ err: messageOf(error) }, 'failed to update node, retrying');
            failures++;
          },
        )
        .finally(() => {
          if (failures === 0) clock.after(ms, run, { kind: 'heartbeat' });
          else clock.after(Math.min(ms, backoffMs(failures, { ...retry, random })), run, { kind: 'retry' });
        });
    };
    run();
  }

  #facts(): NodeFacts {
    const {
      clock,
      machine,
      notReadyReason,
      images: imagesOf,
      volumesInUse,
      devices,
      features,
      pressure,
      policyObstacle: _,
      ...options
    } = this.#options;
    const images = imagesOf();
    return {
      ...options,
      ...(images === undefined ? {} : { images }),
      volumesInUse: volumesInUse(),
      devices: devices(),
      features: features(),
      containerRuntimeVersion: this.#options.containerRuntimeVersion(),
      machine: machine(),
      pressure: pressure(),
      notReady: notReadyReason(),
      now: formatTime(clock.now()),
    };
  }

  #newNode(facts: NodeFacts, podCIDR: string | undefined): Node {
    const node = newNode(facts, podCIDR);
    return { ...node, status: withinPodCIDR(node.status ?? {}, this.#options.hollow?.podCIDR()) };
  }

  async #adopt(): Promise<void> {
    const { client, signal, name } = this.#options;
    const { node } = this;
    const missing = node && missingMetadata(this.#facts(), node);
    if (missing !== undefined)
      await client.patch(nodes, name, 'merge', { metadata: { ...missing, uid: node?.metadata.uid } }, { signal });
  }

  /** @returns the Node, if it was created */
  async #register(podCIDR?: string): Promise<Stored<Node> | undefined> {
    const { registrationClient: client, signal, name, logger } = this.#options;
    const facts = this.#facts();
    try {
      const node = await client.create(nodes, this.#newNode(facts, podCIDR), { signal });
      logger.info({ node: name }, 'node registered');
      return node;
    } catch (error) {
      if (!isAlreadyExists(error)) throw error;
      const node = await client.get(nodes, name, { signal });
      const wanted = { labels: nodeLabels(facts), annotations: nodeAnnotations };
      const metadata = {
        labels: { ...node.metadata.labels, ...wanted.labels },
        annotations: { ...node.metadata.annotations, ...wanted.annotations },
      };
      if (!equalJson({ ...node.metadata, ...metadata }, node.metadata))
        await client.patch(nodes, name, 'strategic', { metadata: wanted }, { signal });
      return undefined;
    }
  }

  /** Gets the Node, and registers it again if it was deleted. Upstream does that only at its next start. */
  async #getOrRegister(): Promise<Stored<Node>> {
    const { client, signal, name } = this.#options;
    try {
      return await client.get(nodes, name, { signal });
    } catch (error) {
      if (!isNotFound(error)) throw error;
      await this.#register();
      return await client.get(nodes, name, { signal });
    }
  }

  async #writeStatus(): Promise<void> {
    const { client, signal, name, clock, recorder, informer, hollow } = this.#options;
    // A restarted kubelet must know its runtime and its pod CIDR first: reporting NotReady would make all of its pods unready.
    await this.#options.runtimeChecked;
    if (!informer.hasSynced) await informer.synced({ signal });
    const policyObstacle = this.#options.policyObstacle && (await this.#options.policyObstacle());
    const known = informer.get('', name) ?? this.#created;
    this.#created = undefined;
    if (known === undefined && hollow !== undefined) return;
    const node = known ?? (await this.#getOrRegister());
    const facts = { ...this.#facts(), policyObstacle };
    const own = nodeStatus(facts, node.status);
    const status = withinPodCIDR(hollow?.isAdopted === true ? adoptedStatus(own, node) : own, hollow?.podCIDR());
    const now = clock.monotonic();
    const isChanged = nodeStatusChanged(node.status, status);
    if (!isChanged && now < (this.#reportDueAt ?? -Infinity)) return;
    try {
      const patch = { status: nodeStatusPatch(node.status, status) };
      await client.patch(nodes, name, 'strategic', patch, { subresource: 'status', signal });
    } catch (error) {
      if (isNotFound(error) && hollow === undefined) await this.#register();
      throw error;
    }
    this.#scheduleReport(now, isChanged);
    const isReady = facts.notReady === undefined;
    const before = findCondition(node.status?.conditions, 'Ready');
    if (before !== undefined && before.status !== (isReady ? 'True' : 'False')) {
      const reason = isReady ? 'NodeReady' : 'NodeNotReady';
      recorder.event(node, { type: 'Normal', reason, message: `Node ${name} status is now: ${reason}` });
    }
  }

  /** As upstream, the period after the first report or a change is random, so that nodes that start together do not report together. */
  #scheduleReport(reportedAt: number, isChanged = true): void {
    const periods = isChanged || this.#reportDueAt === undefined ? 0.5 + this.#options.random() : 1;
    this.#reportDueAt = reportedAt + periods * REPORT_MS;
  }

  #leaseSpec(): NonNullable<Lease['spec']> {
    const { name, clock } = this.#options;
    return {
      holderIdentity: name,
      leaseDurationSeconds: LEASE_DURATION_SECONDS,
      renewTime: formatMicroTime(clock.now()),
    };
  }

  async #renewLease(): Promise<void> {
    const { client, signal, name, informer, hollow } = this.#options;
    if (hollow !== undefined && informer.hasSynced && this.node === undefined) {
      this.#lease = undefined;
      return;
    }
    try {
      const lease = this.#lease ?? (await client.get(leases, name, { namespace: LEASE_NAMESPACE, signal }));
      const spec = { ...lease.spec, ...this.#leaseSpec() };
      const renewed = await client.update(leases, { ...lease, spec }, { namespace: LEASE_NAMESPACE, signal });
      // The managed fields are half of a Lease, and an update without them keeps them.
      this.#lease = withoutManagedFields(renewed);
    } catch (error) {
      this.#lease = undefined;
      if (!isNotFound(error)) throw error;
      await this.#createLease(this.node ?? (await client.get(nodes, name, { signal })));
    }
  }

  async #createLease({ metadata }: Stored<Node>): Promise<void> {
    const { client, signal } = this.#options;
    this.#lease = await client.create(leases, this.#newLease(metadata.uid), { signal });
  }

  #newLease(uid: string): Lease {
    const { name } = this.#options;
    const metadata = {
      name,
      namespace: LEASE_NAMESPACE,
      ownerReferences: [{ apiVersion: 'v1', kind: 'Node', name, uid }],
    };
    return { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata, spec: this.#leaseSpec() };
  }
}
