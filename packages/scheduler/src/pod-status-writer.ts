import { formatTime, isConflict, isNotFound, pods, type Pod, type Stored } from '@naru/api';
import type { Client, EventRecorder } from '@naru/client';
import type { Clock, Logger } from '@naru/component';
import { isAssigned } from './cluster-state.ts';
import { podKey, PREEMPTION_BY_SCHEDULER, type PodInfo } from './framework/pod-info.ts';
import { TaskPool } from './task-pool.ts';

const WRITES_MAX = 16;
/** Maximum number of queued writes. Further status updates are dropped until the pod's next scheduling attempt. */
const WRITES_WAITING_MAX = 10_000;
/** Maximum attempts of a status update that conflicts with other writes. */
const WRITE_TRIES_MAX = 5;

interface PodStatusWriterOptions {
  readonly client: Client;
  readonly recorder: EventRecorder;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called with the preemptor when one of its victims could not be evicted. */
  readonly onEvictionFailed: (preemptor: PodInfo) => void;
}

/** Updates the status of pending pods and evicts preemption victims, in the background. */
export class PodStatusWriter implements AsyncDisposable {
  readonly #options: PodStatusWriterOptions;
  readonly #writes = new TaskPool({ concurrency: WRITES_MAX, waitingMax: WRITES_WAITING_MAX });
  /** The unsent status patch of each pod; later updates are merged into it. */
  readonly #pending = new Map<string, { readonly pod: Stored<Pod>; readonly status: Record<string, unknown> }>();

  constructor(options: PodStatusWriterOptions) {
    this.#options = options;
  }

  /** Sets the PodScheduled=False condition and the nominated node, unless the pod's status already matches. */
  setUnscheduled(
    pod: Stored<Pod>,
    outcome: { readonly reason: string; readonly message: string; readonly nominatedNodeName?: string | undefined },
  ): void {
    const { reason, message, nominatedNodeName } = outcome;
    const old = pod.status?.conditions?.find(({ type }) => type === 'PodScheduled');
    const sameNomination =
      nominatedNodeName === undefined || nominatedNodeName === (pod.status?.nominatedNodeName ?? '');
    const { generation: observedGeneration } = pod.metadata;
    const isSame = old?.reason === reason && old.message === message && old.observedGeneration === observedGeneration;
    if (old?.status === 'False' && isSame && sameNomination) return;
    const lastTransitionTime =
      old?.status === 'False' && old.lastTransitionTime !== undefined
        ? old.lastTransitionTime
        : formatTime(this.#options.clock.now());
    const condition = { type: 'PodScheduled', status: 'False', reason, message, observedGeneration };
    this.#write(pod, {
      conditions: [{ ...condition, lastProbeTime: null, lastTransitionTime }],
      ...(sameNomination ? {} : { nominatedNodeName: nominatedNodeName === '' ? null : nominatedNodeName }),
    });
  }

  setNominatedNode(pod: Stored<Pod>, nominatedNodeName: string): void {
    this.#write(pod, { nominatedNodeName: nominatedNodeName === '' ? null : nominatedNodeName });
  }

  /** Adds the DisruptionTarget condition to each victim and deletes it. */
  evict(victims: readonly PodInfo[], preemptor: PodInfo, nodeName: string): void {
    for (const victim of victims.filter(({ terminating }) => !terminating))
      if (!this.#writes.run(async () => await this.#evict(victim, preemptor, nodeName)))
        this.#options.onEvictionFailed(preemptor);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#writes[Symbol.asyncDispose]();
  }

  async #evict(victim: PodInfo, preemptor: PodInfo, nodeName: string): Promise<void> {
    const { client, recorder, clock, logger } = this.#options;
    const condition = {
      type: 'DisruptionTarget',
      observedGeneration: victim.pod.metadata.generation,
      status: 'True',
      reason: PREEMPTION_BY_SCHEDULER,
      message: `${preemptor.pod.spec?.schedulerName ?? ''}: preempting to accommodate a higher priority pod`,
      lastTransitionTime: formatTime(clock.now()),
    };
    const where = { namespace: victim.namespace };
    try {
      await client.patch(
        pods,
        victim.name,
        'strategic',
        { status: { conditions: [condition] } },
        { ...where, subresource: 'status' },
      );
      const uid = victim.pod.metadata.uid;
      await client.delete(pods, victim.name, {
        ...where,
        body: { preconditions: { uid } },
      });
    } catch (error) {
      if (isNotFound(error)) return;
      logger.warn({ err: error, pod: podKey(victim.pod) }, 'failed to evict a preemption victim');
      this.#options.onEvictionFailed(preemptor);
      return;
    }
    logger.info({ pod: podKey(victim.pod), preemptor: podKey(preemptor.pod), node: nodeName }, 'pod preempted');
    const message = `Preempted by pod ${preemptor.uid} on node ${nodeName}`;
    recorder.event(victim.pod, { type: 'Normal', reason: 'Preempted', message });
  }

  #write(pod: Stored<Pod>, status: Record<string, unknown>): void {
    const key = podKey(pod);
    const waits = this.#pending.get(key);
    this.#pending.set(key, { pod, status: { ...waits?.status, ...status } });
    if (waits !== undefined) return;
    if (!this.#writes.run(async () => await this.#send(key))) this.#pending.delete(key);
  }

  /** The write is conditional, because a later attempt may bind the pod before it arrives. */
  async #patchUnlessBound({ metadata }: Stored<Pod>, status: object, triesLeft = WRITE_TRIES_MAX): Promise<void> {
    const { client } = this.#options;
    const { name, namespace, uid, resourceVersion } = metadata;
    try {
      const patch = { metadata: { uid, resourceVersion }, status };
      await client.patch(pods, name, 'strategic', patch, { namespace, subresource: 'status' });
    } catch (error) {
      if (!isConflict(error) || triesLeft === 1) throw error;
      const current = await client.get(pods, name, { namespace });
      if (current.metadata.uid === uid && !isAssigned(current))
        await this.#patchUnlessBound(current, status, triesLeft - 1);
    }
  }

  async #send(key: string): Promise<void> {
    const pending = this.#pending.get(key);
    this.#pending.delete(key);
    if (pending === undefined) return;
    try {
      await this.#patchUnlessBound(pending.pod, pending.status);
    } catch (error) {
      if (!isNotFound(error)) this.#options.logger.warn({ err: error, pod: key }, 'failed to update pod status');
    }
  }
}
