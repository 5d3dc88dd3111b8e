import {
  apiVersionOf,
  BoundedMap,
  type CoreEvent,
  derivedName,
  events,
  formatTime,
  isAlreadyExists,
  isStatusError,
  type KubeObject,
  type Named,
} from '@naru/api';
import { systemClock, type Clock, type Logger } from '@naru/component';
import type { Client } from './client.ts';

/** The type, reason and message of an Event. */
export interface EventNote {
  readonly type: 'Normal' | 'Warning';
  /** A machine-readable reason in UpperCamelCase. */
  readonly reason: string;
  readonly message: string;
}

export interface EventRecorderOptions {
  readonly client: Client;
  /** The reporting component, such as `kubelet` or `deployment-controller`. */
  readonly component: string;
  /** The node name, for components that run on a node. */
  readonly host?: string;
  readonly logger: Logger;
  readonly clock?: Clock;
}

/** Bounds the memory of the queue and the caches. It leaves room for a probe's 10 KiB of output. */
const MESSAGE_LENGTH_MAX = 16 * 1024;
/** Maximum number of queued events; further ones are dropped. */
const QUEUE_LENGTH_MAX = 1000;
/** The size of a batch after a burst. It leaves half of a client's default limit to other requests. */
const BATCH_EVENTS_MAX = 16;
/**
 * A backlog of this length is sent at once, even during a burst. That outpaces the scheduler's concurrent bindings, whose Events upstream
 * also sends concurrently.
 */
const BACKLOG_EVENTS_MAX = 128;
/** Size of the LRU caches for deduplication, aggregation and rate limiting, as upstream. */
const LRU_ENTRIES_MAX = 4096;
/** Similar events are aggregated once they have this many distinct messages within the interval, as upstream. */
const SIMILAR_MAX = 10;
const SIMILAR_INTERVAL_MS = 600_000;
/** Rate limit per source, object and event type, as upstream: a burst of 25, then one event every five minutes. */
const BURST = 25;
const REFILL_MS = 300_000;
const TRIES_MAX = 3;
const RETRY_MS = 2000;
/** The names that are tried for an event, if other recorders have used them in the same millisecond. */
const NAMES_MAX = 100;

interface Recorded {
  readonly name: string;
  readonly count: number;
  readonly firstTimestamp: string;
}

interface Similar {
  readonly messages: Set<string>;
  readonly startedMs: number;
}

/**
 * Records core/v1 Events. `event` never blocks or throws: events are sent in the background, and dropped if they
 * exceed the queue or rate limit. A duplicate increments the count of the existing Event.
 *
 * While new events keep arriving, they are sent one at a time, so that they do not slow down the work that they report. When they stop
 * or the backlog gets long, it is sent in concurrent batches, whose writes share the store's replication and fsync.
 */
export class EventRecorder implements AsyncDisposable {
  readonly #options: EventRecorderOptions;
  readonly #clock: Clock;
  readonly #queue: Named<CoreEvent>[] = [];
  readonly #recorded = new BoundedMap<string, Recorded>(LRU_ENTRIES_MAX);
  readonly #similar = new BoundedMap<string, Similar>(LRU_ENTRIES_MAX);
  readonly #tokens = new BoundedMap<string, { tokens: number; atMs: number }>(LRU_ENTRIES_MAX);
  readonly #stop = new AbortController();
  #sending: Promise<void> | undefined;
  /** Whether `event` was called since the last batch was taken. */
  #hasNewEvents = false;
  #sequence = 0;
  #dropped = 0;

  constructor(options: EventRecorderOptions) {
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
  }

  /** The number of events dropped because the queue was full or the rate limit was exceeded. */
  get dropped(): number {
    return this.#dropped;
  }

  /** Queues an event about `object`. `fieldPath` names a part of the object, such as `spec.containers{web}`. */
  event(object: KubeObject, note: EventNote, options: { readonly fieldPath?: string } = {}): void {
    if (this.#stop.signal.aborted) return;
    this.#hasNewEvents = true;
    const event = this.#build(object, note, options.fieldPath);
    if (this.#queue.length >= QUEUE_LENGTH_MAX || !this.#takeToken(event)) {
      this.#dropped++;
      return;
    }
    this.#queue.push(event);
    this.#sending ??= this.#send().finally(() => {
      this.#sending = undefined;
    });
  }

  /** Resolves once every queued event has been sent or dropped. */
  async flushed(): Promise<void> {
    await this.#sending;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the event recorder is disposed'));
    await this.#sending;
  }

  #newName(objectName: string): string {
    const nanoseconds = BigInt(Math.floor(this.#clock.now())) * 1_000_000n + BigInt(this.#sequence++ % 1_000_000);
    return derivedName(objectName, `.${nanoseconds.toString(16)}`);
  }

  #build(object: KubeObject, note: EventNote, fieldPath: string | undefined): Named<CoreEvent> {
    const { name = '', namespace, uid, resourceVersion } = object.metadata;
    const now = formatTime(this.#clock.now());
    const where = namespace === undefined || namespace === '' ? 'default' : namespace;
    const { component, host } = this.#options;
    return {
      apiVersion: apiVersionOf(events),
      kind: events.kind,
      metadata: { name: this.#newName(name), namespace: where },
      involvedObject: {
        apiVersion: object.apiVersion,
        kind: object.kind,
        name,
        ...(namespace === undefined ? {} : { namespace }),
        ...(uid === undefined ? {} : { uid }),
        ...(resourceVersion === undefined ? {} : { resourceVersion }),
        ...(fieldPath === undefined ? {} : { fieldPath }),
      },
      type: note.type,
      reason: note.reason,
      message: note.message.slice(0, MESSAGE_LENGTH_MAX),
      source: { component, ...(host === undefined ? {} : { host }) },
      reportingComponent: component,
      reportingInstance: host ?? '',
      firstTimestamp: now,
      lastTimestamp: now,
      count: 1,
    };
  }

  async #send(): Promise<void> {
    // Yield first, so that sending never starts synchronously inside `event`.
    await Promise.resolve();
    while (this.#queue.length > 0 && !this.#stop.signal.aborted) {
      const usualSize = this.#hasNewEvents ? 1 : BATCH_EVENTS_MAX;
      const batch = this.#takeBatch(this.#queue.length >= BACKLOG_EVENTS_MAX ? BACKLOG_EVENTS_MAX : usualSize);
      this.#hasNewEvents = false;
      await Promise.all(batch.map(async (event) => await this.#sendOne(event)));
    }
  }

  /** Takes the oldest event of each object, which keeps each object's events in order. */
  #takeBatch(sizeMax: number): readonly Named<CoreEvent>[] {
    const batch = new Map<string, Named<CoreEvent>>();
    const later: Named<CoreEvent>[] = [];
    for (const event of this.#queue) {
      if (batch.size === sizeMax) break;
      const key = sourceKey(event);
      if (batch.has(key)) later.push(event);
      else batch.set(key, event);
    }
    this.#queue.splice(0, batch.size + later.length, ...later);
    return [...batch.values()];
  }

  async #sendOne(event: Named<CoreEvent>): Promise<void> {
    let combined = this.#combine(event);
    for (let tries = 1, names = 1; ;) {
      try {
        await this.#record(combined);
        break;
      } catch (error) {
        if (this.#stop.signal.aborted) return;
        // After a failed request, the existing Event may be this one.
        if (isAlreadyExists(error) && tries === 1 && names++ < NAMES_MAX) {
          const name = this.#newName(event.involvedObject.name ?? '');
          combined = { ...combined, metadata: { ...combined.metadata, name } };
          continue;
        }
        // Do not retry an error response, such as for a terminating namespace or an invalid event; it would recur.
        if (isStatusError(error) || tries++ === TRIES_MAX) {
          this.#options.logger.debug({ err: error, reason: event.reason }, 'failed to record an event');
          break;
        }
        await this.#clock.sleep(RETRY_MS, { signal: this.#stop.signal, kind: 'retry' }).catch(() => {});
      }
    }
  }

  /** Aggregates events that differ only in their message, once there are SIMILAR_MAX of them. */
  #combine(event: Named<CoreEvent>): Named<CoreEvent> {
    const key = similarKey(event);
    const nowMs = this.#clock.monotonic();
    let similar = this.#similar.get(key);
    if (similar === undefined || nowMs - similar.startedMs > SIMILAR_INTERVAL_MS)
      similar = { messages: new Set(), startedMs: nowMs };
    this.#similar.set(key, similar);
    if (similar.messages.size < SIMILAR_MAX) similar.messages.add(event.message ?? '');
    if (similar.messages.size < SIMILAR_MAX) return event;
    return { ...event, message: `(combined from similar events): ${event.message}` };
  }

  async #record(event: Named<CoreEvent>): Promise<void> {
    const { client } = this.#options;
    const options = { namespace: event.metadata.namespace, signal: this.#stop.signal };
    const key = duplicateKey(event);
    const known = this.#recorded.get(key);
    if (known !== undefined) {
      const count = known.count + 1;
      const patch = { count, lastTimestamp: event.lastTimestamp, message: event.message };
      try {
        await client.patch(events, known.name, 'strategic', patch, options);
        this.#recorded.set(key, { ...known, count });
        return;
      } catch (error) {
        if (!isStatusError(error) || error.code !== 404) throw error;
        // The Event has expired, so create a new one.
      }
    }
    await client.create(events, event, options);
    this.#recorded.set(key, {
      name: event.metadata.name,
      count: 1,
      firstTimestamp: String(event.firstTimestamp),
    });
  }

  #takeToken(event: CoreEvent): boolean {
    const key = `${sourceKey(event)}${event.type}`;
    const nowMs = this.#clock.monotonic();
    const bucket = this.#tokens.get(key) ?? { tokens: BURST, atMs: nowMs };
    const tokens = Math.min(BURST, bucket.tokens + (nowMs - bucket.atMs) / REFILL_MS);
    this.#tokens.set(key, { tokens: tokens >= 1 ? tokens - 1 : tokens, atMs: nowMs });
    return tokens >= 1;
  }
}

function sourceKey({ source, involvedObject: { kind, namespace, name, uid, apiVersion } }: CoreEvent): string {
  return JSON.stringify([source?.component, source?.host, kind, namespace, name, uid, apiVersion]);
}

function similarKey(event: CoreEvent): string {
  return `${sourceKey(event)}${JSON.stringify([event.type, event.reason, event.reportingComponent])}`;
}

function duplicateKey(event: CoreEvent): string {
  const message = event.message?.startsWith('(combined from similar events)') === true ? '' : event.message;
  return `${similarKey(event)}${JSON.stringify([event.involvedObject.fieldPath, message])}`;
}
