import { backoffMs, type Cancel, type Clock } from '@naru/component';
import type { ClusterEvent, EventKind } from '../framework/cluster-event.ts';
import type { EventRegistration, QueueingHint } from '../framework/plugin.ts';
import { podKey, type PodInfo } from '../framework/pod-info.ts';
import { Heap } from './heap.ts';

/** An unschedulable pod is retried after this long even if no event requeued it. */
const UNSCHEDULABLE_TIMEOUT_MS = 5 * 60_000;
const UNSCHEDULABLE_FLUSH_INTERVAL_MS = 30_000;

/** A pending pod with its queueing state. */
export interface QueuedPod {
  readonly key: string;
  info: PodInfo;
  /** The number of scheduling attempts so far. */
  attempts: number;
  /** When the pod entered its current queue, on the monotonic clock. */
  timestampMs: number;
  /** When the pod was first queued, on the monotonic clock. */
  readonly firstSeenMs: number;
  /** Breaks ties between pods with the same timestamp. */
  sequence: number;
  /** The plugins that rejected the pod in its last attempt. If empty, any event requeues it. */
  rejectedBy: ReadonlySet<string>;
  gated: boolean;
  /** The queue's event count when the pod was popped, used to detect events during the attempt. */
  events: number;
}

interface SchedulingQueueOptions {
  readonly clock: Clock;
  readonly initialBackoffMs: number;
  readonly maxBackoffMs: number;
  /** The events that each filter plugin registers for. A name repeats if several profiles have the plugin. */
  readonly plugins: readonly { readonly name: string; readonly events: readonly EventRegistration[] }[];
  /** The plugin that keeps a pod out of the active queue, if any. */
  readonly gatedBy?: (pod: PodInfo) => string | undefined;
  /** Called when the active queue becomes non-empty. */
  readonly onReady: () => void;
  /** Called whenever a pod enters a queue, with the event that caused the move. */
  readonly onIncoming?: (queue: 'active' | 'backoff' | 'unschedulable', event: string) => void;
}

/**
 * Upstream's three queues of pending pods. The active queue holds pods that are ready, ordered by priority and then by age. The
 * backoff queue holds pods that failed recently. Unschedulable pods wait for an event that one of the rejecting plugins
 * registered for. A pod is in exactly one queue, or in none while it is being scheduled.
 */
export class SchedulingQueue implements Disposable {
  readonly #options: SchedulingQueueOptions;
  readonly #clock: Clock;
  readonly #active = new Heap<QueuedPod>({
    keyOf: ({ key }) => key,
    less: (a, b) =>
      a.info.priority !== b.info.priority
        ? a.info.priority > b.info.priority
        : a.timestampMs !== b.timestampMs
          ? a.timestampMs < b.timestampMs
          : a.sequence < b.sequence,
  });
  readonly #backoff = new Heap<QueuedPod>({
    keyOf: ({ key }) => key,
    less: (a, b) => this.#backoffEndsMs(a) < this.#backoffEndsMs(b),
  });
  readonly #unschedulable = new Map<string, QueuedPod>();
  /** Unschedulable pods by rejecting plugin; '' holds the pods that any event requeues. */
  readonly #byPlugin = new Map<string, Set<QueuedPod>>();
  readonly #hints = new Map<EventKind, Map<string, readonly QueueingHint[]>>();
  #sequence = 0;
  #events = 0;
  #cancelBackoff: Cancel | undefined;
  #cancelFlush: Cancel | undefined;
  #disposed = false;

  constructor(options: SchedulingQueueOptions) {
    this.#options = options;
    this.#clock = options.clock;
    for (const { name, events } of options.plugins)
      for (const { kind, hint = () => true } of events) {
        const hints = this.#hints.get(kind) ?? new Map<string, readonly QueueingHint[]>();
        this.#hints.set(kind, hints.set(name, [...(hints.get(name) ?? []), hint]));
      }
    this.#armFlush();
  }

  get counts(): {
    readonly active: number;
    readonly backoff: number;
    readonly unschedulable: number;
    readonly gated: number;
  } {
    const gated = this.#unschedulable.values().reduce((sum, pod) => sum + (pod.gated ? 1 : 0), 0);
    return {
      active: this.#active.size,
      backoff: this.#backoff.size,
      unschedulable: this.#unschedulable.size - gated,
      gated,
    };
  }

  /** Adds an unassigned pod, or updates it if it is already queued. */
  add(info: PodInfo): void {
    const key = podKey(info.pod);
    if (this.#find(key) !== undefined) {
      this.update(info);
      return;
    }
    const now = this.#clock.monotonic();
    this.#enqueue(
      {
        key,
        info,
        attempts: 0,
        timestampMs: now,
        firstSeenMs: now,
        sequence: this.#sequence++,
        rejectedBy: new Set(),
        gated: false,
        events: 0,
      },
      'UnscheduledPodAdd',
    );
  }

  /** Updates a queued pod. An unschedulable pod is requeued if the change may make it schedulable. */
  update(info: PodInfo): void {
    const queued = this.#find(podKey(info.pod));
    if (queued === undefined) {
      this.add(info);
      return;
    }
    const old = queued.info;
    if (this.#unschedulable.has(queued.key)) {
      const helps = queued.gated
        ? !queued.rejectedBy.has(this.#gateOf(info) ?? '')
        : this.#mayHelp(queued, { kind: 'PodUpdate', pod: info, old });
      queued.info = info;
      if (helps) this.#requeue(queued, 'UnscheduledPodUpdate');
      return;
    }
    const heap = this.#active.get(queued.key) === undefined ? this.#backoff : this.#active;
    queued.info = info;
    heap.set(queued);
  }

  delete(info: PodInfo): void {
    const key = podKey(info.pod);
    this.#active.delete(key);
    this.#backoff.delete(key);
    const queued = this.#unschedulable.get(key);
    if (queued !== undefined) this.#removeUnschedulable(queued);
  }

  /** Removes and returns the next pod to schedule; undefined if the active queue is empty. */
  pop(): QueuedPod | undefined {
    const queued = this.#active.pop();
    if (queued === undefined) return undefined;
    queued.attempts++;
    queued.events = this.#events;
    return queued;
  }

  /**
   * Returns a popped pod to the unschedulable queue. If any event occurred during its attempt, it goes to the backoff queue
   * instead.
   */
  addUnschedulable(queued: QueuedPod, rejectedBy: ReadonlySet<string>): void {
    if (this.#find(queued.key) !== undefined) return;
    queued.rejectedBy = rejectedBy;
    queued.timestampMs = this.#clock.monotonic();
    if (queued.events === this.#events) this.#putUnschedulable(queued, 'ScheduleAttemptFailure');
    else this.#putBackoff(queued, 'ScheduleAttemptFailure');
  }

  /** Returns a popped pod to the backoff queue after an error that is unrelated to whether it fits. */
  addBackoff(queued: QueuedPod): void {
    if (this.#find(queued.key) !== undefined) return;
    queued.rejectedBy = new Set();
    queued.timestampMs = this.#clock.monotonic();
    this.#putBackoff(queued, 'ScheduleAttemptFailure');
  }

  /** Requeues the pod if it is unschedulable, respecting its backoff. */
  activate(info: PodInfo): void {
    const queued = this.#unschedulable.get(podKey(info.pod));
    if (queued !== undefined) this.#requeue(queued, 'ForceActivate');
  }

  /** Requeues the unschedulable pods that the event may help, respecting their backoff. */
  moveOnEvent(event: ClusterEvent): void {
    this.#events++;
    const candidates = new Set<QueuedPod>(this.#byPlugin.get('') ?? []);
    for (const plugin of this.#hints.get(event.kind)?.keys() ?? [])
      for (const queued of this.#byPlugin.get(plugin) ?? []) candidates.add(queued);
    for (const queued of candidates) if (this.#mayHelp(queued, event)) this.#requeue(queued, event.kind);
  }

  [Symbol.dispose](): void {
    this.#disposed = true;
    this.#cancelBackoff?.();
    this.#cancelFlush?.();
  }

  #find(key: string): QueuedPod | undefined {
    return this.#active.get(key) ?? this.#backoff.get(key) ?? this.#unschedulable.get(key);
  }

  #mayHelp(queued: QueuedPod, event: ClusterEvent): boolean {
    if (queued.rejectedBy.size === 0) return true;
    const hints = this.#hints.get(event.kind);
    for (const plugin of queued.rejectedBy)
      if (hints?.get(plugin)?.some((hint) => hint(queued.info, event)) === true) return true;
    return false;
  }

  #requeue(queued: QueuedPod, event: string): void {
    this.#removeUnschedulable(queued);
    if (!queued.gated && this.#backoffEndsMs(queued) > this.#clock.monotonic()) this.#putBackoff(queued, event);
    else {
      queued.timestampMs = this.#clock.monotonic();
      this.#enqueue(queued, event);
    }
  }

  /** Adds the pod to the active queue, or to the unschedulable queue if a plugin gates it. */
  #enqueue(queued: QueuedPod, event: string): void {
    const gate = this.#gateOf(queued.info);
    queued.gated = gate !== undefined;
    if (gate !== undefined) {
      queued.rejectedBy = new Set([gate]);
      this.#putUnschedulable(queued, event);
      return;
    }
    this.#options.onIncoming?.('active', event);
    queued.sequence = this.#sequence++;
    this.#active.set(queued);
    if (this.#active.size === 1) this.#options.onReady();
  }

  #gateOf(info: PodInfo): string | undefined {
    return (info.pod.spec?.schedulingGates ?? []).length > 0 ? 'SchedulingGates' : this.#options.gatedBy?.(info);
  }

  #putUnschedulable(queued: QueuedPod, event: string): void {
    this.#options.onIncoming?.('unschedulable', event);
    this.#unschedulable.set(queued.key, queued);
    for (const plugin of queued.rejectedBy.size === 0 ? [''] : queued.rejectedBy) {
      const pods = this.#byPlugin.get(plugin) ?? new Set();
      this.#byPlugin.set(plugin, pods.add(queued));
    }
  }

  #removeUnschedulable(queued: QueuedPod): void {
    this.#unschedulable.delete(queued.key);
    for (const plugin of queued.rejectedBy.size === 0 ? [''] : queued.rejectedBy)
      this.#byPlugin.get(plugin)?.delete(queued);
  }

  #putBackoff(queued: QueuedPod, event: string): void {
    this.#options.onIncoming?.('backoff', event);
    this.#backoff.set(queued);
    if (this.#backoff.peek() === queued) this.#armBackoff();
  }

  #backoffEndsMs({ attempts, timestampMs }: QueuedPod): number {
    if (attempts === 0) return timestampMs;
    const { initialBackoffMs, maxBackoffMs } = this.#options;
    return timestampMs + backoffMs(attempts - 1, { baseMs: initialBackoffMs, maxMs: maxBackoffMs });
  }

  #armBackoff(): void {
    this.#cancelBackoff?.();
    this.#cancelBackoff = undefined;
    const next = this.#backoff.peek();
    if (next === undefined || this.#disposed) return;
    const endsMs = this.#backoffEndsMs(next);
    const wait = Math.max(0, Math.ceil(endsMs - this.#clock.monotonic()));
    this.#cancelBackoff = this.#clock.after(wait, () => this.#flushBackoff(endsMs), { kind: 'retry' });
  }

  /** @param dueMs the end of the backoff that the timer was set for. Virtual time may fire a retry timer early. */
  #flushBackoff(dueMs: number): void {
    const now = this.#clock.monotonic();
    for (
      let next = this.#backoff.peek();
      next !== undefined && this.#backoffEndsMs(next) <= Math.max(now, dueMs);
      next = this.#backoff.peek()
    ) {
      this.#backoff.pop();
      next.timestampMs = now;
      this.#enqueue(next, 'BackoffComplete');
    }
    this.#armBackoff();
  }

  #armFlush(): void {
    const flush = (): void => {
      const since = this.#clock.monotonic() - UNSCHEDULABLE_TIMEOUT_MS;
      const stale = this.#unschedulable
        .values()
        .filter((each) => !each.gated && each.timestampMs <= since)
        .toArray();
      for (const queued of stale) this.#requeue(queued, 'UnschedulableTimeout');
      if (!this.#disposed) this.#armFlush();
    };
    const lagMs = (): number => (this.#unschedulable.size > 0 ? UNSCHEDULABLE_TIMEOUT_MS : 0);
    this.#cancelFlush = this.#clock.after(UNSCHEDULABLE_FLUSH_INTERVAL_MS, flush, { kind: 'periodic', lagMs });
  }
}
