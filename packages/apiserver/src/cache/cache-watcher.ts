import { newExpired, type StatusError } from '@naru/api';
import type { BodyWriter } from '@naru/component/http2';
import { Backlog, drained, type BacklogLimit, type Steps } from '@naru/component';
import { writeSteps } from '../long-work/write-steps.ts';
import {
  encodeFrame,
  encodeControlFrame,
  type CacheEvent,
  type CacheEventType,
  type FrameEncoder,
} from './cache-event.ts';
import type { CachedObject } from './cached-object.ts';
import { FrameJoiner } from './frame-joiner.ts';

/** Maximum events queued for a slow client before its watch is terminated. Each is only a reference to shared bytes. */
export const WATCH_QUEUE_EVENTS_MAX = 10_000;
/** Maximum bytes queued for a slow client before its watch is terminated. */
const WATCH_QUEUE_BYTES_MAX = 32 * 1024 * 1024;
/** Frames are gathered into writes of about this many bytes. */
const WRITE_BYTES = 64 * 1024;
const NO_FRAME = Buffer.alloc(0);

export interface CacheWatcherOptions {
  /** The response stream, which is ended with the watch. */
  readonly output: BodyWriter;
  /** Filters objects. Undefined matches all. */
  readonly matches?: ((object: CachedObject) => boolean) | undefined;
  /** The client's format. Undefined means plain JSON. */
  readonly encoder?: FrameEncoder | undefined;
  /** Encodes a bookmark; undefined when the client did not ask for any. */
  readonly bookmark?: ((revision: number, initialEventsEnd: boolean, encoder?: FrameEncoder) => Buffer) | undefined;
  /** Bounds the queues of all watchers together. */
  readonly backlogLimit?: BacklogLimit | undefined;
  readonly queueEventsMax?: number;
  readonly queueBytesMax?: number;
  /** Called for each ADDED, MODIFIED or DELETED event that is sent or queued. */
  readonly onEvent?: () => void;
  /** Called once when the watch ends, for any reason. */
  readonly onEnd?: () => void;
}

/**
 * One client's watch. Events are delivered synchronously and queued as shared buffers. If the queue exceeds its limit, or is
 * the furthest behind when all queues exceed theirs, the watch ends with a 410 event, so that a slow client cannot affect the others.
 */
export class CacheWatcher {
  readonly #options: CacheWatcherOptions;
  readonly #output: BodyWriter;
  #encoder: FrameEncoder | undefined;
  /** Events up to this revision are skipped, because the client's initial state includes them. */
  #startRevision = 0;
  #queue: Buffer[] = [];
  #queueBytes = 0;
  /** The frames at the front of the queue that a flush has left behind. */
  readonly #backlog: Backlog;
  /** True while the initial objects or the missed events are being written. New events are queued until then. */
  #starting = true;
  #ended = false;

  constructor(options: CacheWatcherOptions) {
    this.#options = options;
    this.#output = options.output;
    this.#encoder = options.encoder;
    this.#backlog = new Backlog(options.backlogLimit, () => this.#overflow());
    this.#output.on('drain', () => {
      this.#backlog.touch();
      this.flush();
    });
    this.#output.once('close', () => this.#finish());
    this.#output.once('error', () => this.#finish());
  }

  get ended(): boolean {
    return this.#ended;
  }

  /** Skips events up to this revision, which the client already has. */
  startAt(revision: number): void {
    this.#startRevision = revision;
  }

  /** Writes the initial objects as ADDED events, with backpressure. */
  *initialSteps(initial: readonly CachedObject[], options: { readonly endBookmark: boolean }): Steps<void> {
    yield* this.#writeSteps(initial.values(), (object) => {
      const encoder = this.#nextEncoder();
      this.#options.onEvent?.();
      return encoder === undefined ? encodeFrame('ADDED', object.bytes) : encoder.encode('ADDED', object);
    });
    const end = options.endBookmark && this.#options.bookmark?.(this.#startRevision, true, this.#nextEncoder());
    if (end instanceof Buffer && !this.#ended) this.#output.write(end);
  }

  /** Writes the matching events of the history, with backpressure. */
  *replaySteps(events: IteratorObject<CacheEvent>): Steps<void> {
    yield* this.#writeSteps(events, (event) => {
      const type = this.#typeOf(event);
      if (type === undefined) return NO_FRAME;
      this.#options.onEvent?.();
      const frame = event.frame(type, this.#nextEncoder());
      event.releaseFrames();
      return frame;
    });
  }

  *#writeSteps<T>(items: IteratorObject<T>, frameOf: (item: T) => Buffer): Steps<void> {
    const steps = writeSteps(this.#output, items.map(frameOf));
    while (!this.#ended) {
      const step = steps.next();
      if (step.done !== true) yield step.value;
      else {
        if (step.value.length > 0 && !this.#output.write(step.value)) yield drained(this.#output);
        return;
      }
    }
  }

  /** Sends the events that have been queued so far, and later ones as they come. */
  goLive(): void {
    this.#starting = false;
    this.flush();
  }

  /** Queues the event if it matches this watch. Returns true if the watcher needs a flush. */
  deliver(event: CacheEvent): boolean {
    if (this.#ended || event.revision <= this.#startRevision) return false;
    const type = this.#typeOf(event);
    if (type === undefined) return false;
    this.#options.onEvent?.();
    // While the watch starts, it is not known yet whether this frame will be the first.
    this.#push(event.frame(type, this.#starting ? this.#encoder : this.#nextEncoder()));
    return true;
  }

  #nextEncoder(): FrameEncoder | undefined {
    const encoder = this.#encoder;
    this.#encoder = encoder?.subsequent ?? encoder;
    return encoder;
  }

  #typeOf(event: CacheEvent): CacheEventType | undefined {
    const { matches } = this.#options;
    if (matches === undefined) return event.type;
    const is = event.type !== 'DELETED' && matches(event.object);
    const was = event.previous !== undefined && matches(event.previous);
    if (is) return was ? 'MODIFIED' : 'ADDED';
    return was ? 'DELETED' : undefined;
  }

  /** Sends a BOOKMARK event if the client requested bookmarks. */
  bookmark(revision: number): void {
    if (this.#ended || this.#starting || this.#options.bookmark === undefined || revision < this.#startRevision) return;
    this.#push(this.#options.bookmark(revision, false, this.#nextEncoder()));
    this.flush();
  }

  #push(frame: Buffer): void {
    this.#queue.push(frame);
    this.#queueBytes += frame.length;
    const { queueEventsMax = WATCH_QUEUE_EVENTS_MAX, queueBytesMax = WATCH_QUEUE_BYTES_MAX } = this.#options;
    if (this.#queue.length > queueEventsMax || this.#queueBytes > queueBytesMax) this.#overflow();
  }

  #overflow(): void {
    this.#clear();
    this.fail(newExpired('too old resource version: the client reads too slowly'));
  }

  #clear(): void {
    this.#queue = [];
    this.#queueBytes = 0;
    this.#backlog.clear();
  }

  /** Ends the watch with an ERROR event. */
  fail({ status }: StatusError): void {
    this.end(encodeControlFrame('ERROR', status, this.#options.encoder));
  }

  /** Writes queued frames until the response applies backpressure. Watchers that are flushed together share a `joiner`. */
  flush(joiner = new FrameJoiner()): void {
    this.#write(joiner);
    while (this.#backlog.length < this.#queue.length) {
      const frame = this.#queue[this.#backlog.length] as Buffer;
      this.#backlog.push(frame, frame.length);
    }
  }

  #write(joiner: FrameJoiner): void {
    if (this.#starting || this.#ended || this.#queue.length === 0 || this.#output.writableNeedDrain) return;
    const queue = this.#queue;
    if (queue.length === 1) {
      const [frame] = queue;
      this.#clear();
      if (frame !== undefined) this.#output.write(frame);
      return;
    }
    let taken = 0;
    while (taken < queue.length && !this.#output.writableNeedDrain) {
      const from = taken;
      let size = 0;
      while (taken < queue.length && size < WRITE_BYTES) size += queue[taken++]?.length ?? 0;
      this.#queueBytes -= size;
      this.#output.write(joiner.join(queue.slice(from, taken), size));
    }
    this.#queue = taken === queue.length ? [] : queue.slice(taken);
    this.#backlog.shift(taken);
  }

  /** Ends the watch with an optional last frame. Frames that still wait for the client or for the watch's start are dropped. */
  end(last?: Buffer): void {
    if (this.#ended) return;
    this.#write(new FrameJoiner());
    if (last !== undefined) this.#output.write(last);
    this.#output.end();
    this.#finish();
  }

  #finish(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#clear();
    this.#options.onEnd?.();
  }
}
