import {
  endpointSlices,
  equalJson,
  keyOf,
  nodes,
  pods,
  serviceKeyOf,
  services,
  splitKey,
  wellKnownLabels,
  type Node,
  type Pod,
  type Service,
  type Stored,
} from '@naru/api';
import type { ReconcileResult } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { labelIndex, selectedBy } from '../label-lookup.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { CONTROLLER_NAME, planEndpointSlices, type TopologyOutcome } from './plan.ts';
import { enqueueAffectedServices, podSelectorOf } from './service-selection.ts';
import { isManagedBy, SliceTracker } from './slice-tracker.ts';
import { isTopologyAware, zoneCapacityOf } from './plan/topology-hints.ts';
import { TriggerTimes } from './trigger-times.ts';
import { writeSlices, type SliceWrites } from './write-slices.ts';

const BY_SERVICE = 'service';
const BY_NODE = 'node';
const TOPOLOGY_AWARE = 'topologyAware';

/** Syncs the EndpointSlices of each Service that has a selector with its pods. */
export class EndpointSliceController extends KeyedLoop {
  readonly #services = this.context.informers.informer(services, {
    indexers: { [TOPOLOGY_AWARE]: (service) => (isTopologyAware(service) ? ['true'] : []) },
  });
  readonly #pods = this.context.informers.informer(pods, {
    indexers: { ...labelIndex, [BY_NODE]: ({ spec }) => [spec?.nodeName ?? ''] },
  });
  readonly #nodes = this.context.informers.informer(nodes);
  readonly #slices = this.context.informers.informer(endpointSlices, {
    indexers: { [BY_SERVICE]: (slice) => (isManagedBy(slice, CONTROLLER_NAME) ? [serviceKeyOf(slice)] : []) },
  });
  readonly #tracker: SliceTracker;
  readonly #triggerTimes = new TriggerTimes();
  /** Keys of the Services for which topology-aware routing was last reported as enabled. */
  readonly #hinted = new Set<string>();
  readonly #recorder = this.context.recorder('endpoint-slice-controller');

  constructor(context: ControllerContext) {
    super(context, { name: 'endpoint_slice', workers: context.options.concurrentSyncs.service });
    const { queue } = this;
    const podChanged = enqueueAffectedServices(this.#services, this.#pods, (key) => this.enqueuePaced(key));
    this.#tracker = new SliceTracker(this.#slices, CONTROLLER_NAME, (key) => this.enqueuePaced(key));
    const capacityChanged = (): void => {
      for (const service of this.#services.byIndex(TOPOLOGY_AWARE, 'true')) queue.add(keyOf(service));
    };
    this.#nodes.addHandlers({
      added: (node) => {
        this.#nodeChanged(node, podChanged);
        capacityChanged();
      },
      updated: (node, old) => {
        const zone = wellKnownLabels.zone;
        if (node.metadata.labels?.[zone] !== old.metadata.labels?.[zone]) this.#nodeChanged(node, podChanged);
        if (!equalJson(zoneCapacityOf(node), zoneCapacityOf(old))) capacityChanged();
      },
      deleted: capacityChanged,
    });
  }

  /** Enqueues the Services of the node's pods, because endpoints include the node's zone. */
  #nodeChanged(node: Stored<Node>, podChanged: (pod: Stored<Pod>) => void): void {
    if (!this.#pods.hasSynced) return;
    for (const pod of this.#pods.byIndex(BY_NODE, node.metadata.name)) podChanged(pod);
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { namespace, name } = splitKey(key);
    const service = this.#services.get(namespace, name);
    if (service === undefined) {
      // The garbage collector deletes the Service's slices through their owner references.
      this.#tracker.forget(key);
      this.#triggerTimes.forget(key);
      this.#hinted.delete(key);
      return {};
    }
    const selector = podSelectorOf(service);
    if (selector === undefined) return {};
    const slices = this.#slices
      .byIndex(BY_SERVICE, key)
      .filter(({ metadata }) => metadata.deletionTimestamp === undefined);
    // The cache does not reflect the last write yet. The write's watch event will requeue the key.
    if (this.#tracker.isStale(key, slices)) return {};
    const selected = selectedBy(this.#pods, namespace, selector);
    this.pace(key, selected.length);
    const plan = planEndpointSlices({
      service,
      pods: selected,
      triggerTime: this.#triggerTimes.next(service, selected),
      nodeOf: (node) => this.#nodes.get('', node),
      nodes: () => this.#nodes.list(),
      slices,
      maxEndpointsPerSlice: this.context.options.maxEndpointsPerSlice,
    });
    await this.#write(service, { key, slices, plan, signal });
    this.#reportTopology(key, service, plan.topology);
    // No retry is needed: the pod's deletion or the Node's return enqueues the Service.
    const skipped = plan.withoutNode.map(
      ({ metadata, spec }) =>
        `skipping Pod ${metadata.name} for Service ${key}: Node ${spec?.nodeName ?? ''} Not Found`,
    );
    if (skipped.length > 0)
      this.#reportFailure(service, skipped.length === 1 ? skipped.join() : `[${skipped.join(', ')}]`);
    return {};
  }

  #reportTopology(key: string, service: Stored<Service>, outcomes: readonly TopologyOutcome[]): void {
    const wasHinted = this.#hinted.delete(key);
    const isAware = isTopologyAware(service);
    for (const { addressType, problem } of outcomes) {
      const record = (type: 'Normal' | 'Warning', reason: string, message: string): void =>
        this.#recorder.event(service, { type, reason, message: `${message}, addressType: ${addressType}` });
      if (problem !== undefined) record('Warning', 'TopologyAwareHintsDisabled', problem);
      else if (isAware) {
        if (!wasHinted) record('Normal', 'TopologyAwareHintsEnabled', 'Topology Aware Hints has been enabled');
        this.#hinted.add(key);
      } else if (wasHinted) record('Warning', 'TopologyAwareHintsDisabled', 'Topology Aware Hints has been disabled');
    }
  }

  async #write(service: Stored<Service>, writes: SliceWrites): Promise<void> {
    try {
      await writeSlices(this.context.client, this.#tracker, writes);
    } catch (error) {
      if (isNamespaceTerminating(error)) return;
      this.#reportFailure(service, messageOf(error));
      throw error;
    }
  }

  #reportFailure(service: Stored<Service>, cause: string): void {
    const message = `Error updating Endpoint Slices for Service ${keyOf(service)}: ${cause}`;
    this.#recorder.event(service, { type: 'Warning', reason: 'FailedToUpdateEndpointSlices', message });
  }
}
