import { messageOf } from '@naru/component';
import {
  decodeWatchRequest,
  encodeWatchEvent,
  encodeWatchResponse,
  EtcdError,
  isEtcdError,
  type ResponseHeader,
  type WatchCreateRequest,
  type WatchEvent,
  type WatchResponse,
} from '@naru/etcd';
import { NO_END, type KeyRange } from '../mvcc/operation.ts';
import { ArchivedVersion } from '../mvcc/version.ts';
import { splitBatch, type BatchSlice } from '../watch/batch-split.ts';
import {
  BATCH_BYTES_MAX,
  type EventBatch,
  type HubEvent,
  type WatchHub,
  type WatchSink,
  type WatchStreamState,
} from '../watch/watch-hub.ts';
import type { AuthGuard, Credentials } from './auth-guard.ts';
import { encodedBytes, tooLargeError, type WireFormat } from './response-size.ts';
import { keyValue } from './results.ts';

/** A stream with this many bytes buffered gets no events until it drains. */
const SEND_BUFFER_BYTES_MAX = 1024 * 1024;
/** A large response is written in parts, each of which ends with the first event after this size. */
const PART_BYTES = 64 * 1024;
const WATCHES_MAX = 10_000;

/** The destination of a session's responses: an HTTP response or a gRPC stream. */
export interface WatchOutput<E> {
  readonly writableLength: number;
  readonly writable: boolean;
  write(response: E | Buffer): void;
  /** Ends the stream with an error, possibly in the middle of a response. */
  fail(error: EtcdError): void;
  /** Writes the next part of a response. Default: `write`, for a transport that adds no framing. */
  writePart?(part: E): void;
}

/** The wire encoding of watch events and responses. */
export interface WatchEncoding<E> {
  /** Identifies this encoding in a batch's cache, which all watchers of the batch share. */
  readonly name: WireFormat;
  readonly responseBytesMax: number;
  event(event: WatchEvent): E;
  response(response: WatchResponse, events: readonly E[]): E;
  /** Encodes the start of a response that is written in parts, without reading the values of its events. */
  head(response: WatchResponse, events: readonly HubEvent[]): E;
  /** Joins the next events of that response, of which there is at least one. */
  part(events: readonly E[], isLast: boolean): E;
}

/** The JSON gateway's encoding: one line per response. */
export const jsonLines: WatchEncoding<string> = {
  name: 'json',
  responseBytesMax: Infinity,
  event: encodeWatchEvent,
  response: (response, events) => `{"result":${encodeWatchResponse(response, events)}}\n`,
  head: (response) => `{"result":${encodeWatchResponse(response, []).slice(0, -1)},"events":[`,
  part: (events, isLast) => events.join(',') + (isLast ? ']}}\n' : ','),
};

export interface WatchSessionOptions<E = string> {
  readonly hub: WatchHub;
  readonly output: WatchOutput<E>;
  readonly encoding: WatchEncoding<E>;
  /** Builds a response header. A `revision` of 0 is omitted. */
  readonly header: (revision: number) => ResponseHeader;
  readonly currentRevision: () => number;
  /** Larger responses are split for watches that ask for fragments. */
  readonly fragmentBytesMax: number;
  /** The stream's credentials and the guard that authorizes its watches. If absent, all keys can be watched. */
  readonly access?: { readonly guard: AuthGuard; readonly credentials: Credentials };
}

/** One client's watch stream. It takes decoded requests and writes responses in the stream's encoding. */
export class WatchSession<E extends string | Uint8Array> implements WatchSink, Disposable {
  readonly #options: WatchSessionOptions<E>;
  readonly #stream: WatchStreamState;
  readonly #fragmented = new Set<number>();
  /** A batch that is too large or too slow to encode at once, and the responses behind it. Each step writes, and yields the byte count. */
  #backlog: Iterator<number>[] = [];
  #isMidResponse = false;
  #closed = false;

  constructor(options: WatchSessionOptions<E>) {
    this.#options = options;
    this.#stream = options.hub.open(this);
  }

  /** Handles a watch request. The caller must await any returned promise before the next one. @throws EtcdError invalidRequest */
  receive(message: unknown): void | Promise<void> {
    if (this.#closed) return undefined;
    const request = decodeWatchRequest(message);
    if (request === undefined) return undefined;
    if ('createRequest' in request) {
      const { access } = this.#options;
      if (access?.guard.enabled === true) return this.#createIfPermitted(request.createRequest, access);
      this.#create(request.createRequest);
    } else if ('cancelRequest' in request) this.#cancel(request.cancelRequest.watchId);
    else this.#options.hub.requestProgress(this.#stream);
    return undefined;
  }

  /** Resumes sending after the output has drained. */
  drained(): void {
    if (this.#closed) return;
    if (this.#backlog.length === 0) this.#options.hub.drained(this.#stream);
    else if (this.#hasRoom) this.#options.hub.defer(this.#stream, () => this.#sendBacklog());
  }

  /** Whether only a part of a response has been written, so that nothing else may be. */
  get isMidResponse(): boolean {
    return this.#isMidResponse;
  }

  get writable(): boolean {
    return this.#backlog.length === 0 && this.#hasRoom;
  }

  get #hasRoom(): boolean {
    const { output } = this.#options;
    return output.writable && output.writableLength < SEND_BUFFER_BYTES_MAX;
  }

  events(watchId: number, batch: EventBatch): void {
    const { encoding, fragmentBytesMax } = this.#options;
    const bytes = batchBytes(batch, encoding.name);
    if (bytes > BATCH_BYTES_MAX || (bytes > fragmentBytesMax && this.#fragmented.has(watchId))) {
      this.#queueBatch(watchId, batch);
      return;
    }
    const key = `${encoding.name}/response/${watchId}`;
    let response = batch.cache.get(key) as Buffer | undefined;
    if (response === undefined) {
      const events = this.#encodedEvents(batch);
      if (events === undefined) {
        this.#queueBatch(watchId, batch);
        return;
      }
      response = Buffer.from(this.#response({ watchId, revision: batch.revision }, events));
      batch.cache.set(key, response);
    }
    this.#options.output.write(response);
  }

  compacted(watchId: number, compactRevision: number): void {
    this.#fragmented.delete(watchId);
    // etcd sends only the compact revision here, with no header revision or cancel reason.
    this.#send({ watchId, canceled: true, compactRevision });
  }

  progress(watchId: number, revision: number): void {
    this.#send({ watchId, revision });
  }

  [Symbol.dispose](): void {
    this.#closed = true;
    this.#backlog = [];
    this.#options.hub.close(this.#stream);
  }

  /** Checks read permission only at creation. As in etcd, the watch continues if the permission is later revoked. */
  async #createIfPermitted(
    request: WatchCreateRequest,
    { guard, credentials }: NonNullable<WatchSessionOptions['access']>,
  ): Promise<void> {
    let refused: unknown;
    try {
      await guard.check(credentials, ({ auth }, info) => auth.refuseRange(info, rangeOf(request), 'read'));
    } catch (error) {
      refused = error;
    }
    if (this.#closed) return;
    if (refused === undefined) this.#create(request);
    else if (isEtcdError(refused)) {
      const revision = this.#options.currentRevision();
      const cancelReason = CANCELED_FOR_PERMISSION;
      this.#send({ watchId: request.watchId ?? 0, revision, created: true, canceled: true, cancelReason });
    } else throw refused;
  }

  #create(request: WatchCreateRequest): void {
    const revision = this.#options.currentRevision();
    const refuse = (cancelReason: string): void =>
      this.#send({ watchId: -1, revision, created: true, canceled: true, cancelReason });
    const { key, end } = rangeOf(request);
    const wanted = request.watchId ?? 0;
    if (end !== '' && end !== NO_END && end <= key) return refuse('mvcc: watcher range is empty');
    if (this.#stream.watchers.has(wanted) && wanted !== 0)
      return refuse('mvcc: duplicate watch ID provided on the WatchStream');
    if (this.#stream.watchers.size >= WATCHES_MAX)
      return refuse(`too many watches: the limit is ${WATCHES_MAX} per stream`);
    // The hub sends no events synchronously, so the `created` response precedes the first event.
    const watchId = this.#options.hub.create(this.#stream, wanted, {
      range: { key, end },
      startRevision: Math.max(0, request.startRevision ?? 0),
      filters: request.filters ?? [],
      prevKv: request.prevKv ?? false,
      progressNotify: request.progressNotify ?? false,
    });
    if (watchId === undefined) return refuse('mvcc: duplicate watch ID provided on the WatchStream');
    if (request.fragment === true) this.#fragmented.add(watchId);
    this.#send({ watchId, revision, created: true });
    return undefined;
  }

  #cancel(watchId: number): void {
    if (!this.#options.hub.cancel(this.#stream, watchId)) return;
    this.#fragmented.delete(watchId);
    this.#send({ watchId, revision: this.#options.currentRevision(), canceled: true });
  }

  #queueBatch(watchId: number, batch: EventBatch): void {
    const slices = this.#slices(batch, this.#fragmented.has(watchId));
    const { responseBytesMax } = this.#options.encoding;
    const tooLarge = slices.find(({ bytes }) => bytes > responseBytesMax);
    if (tooLarge === undefined) {
      for (const slice of slices) this.#backlog.push(this.#writeInParts(watchId, slice));
      this.drained();
      return;
    }
    const { message } = tooLargeError(tooLarge.bytes, responseBytesMax);
    const cancelReason = `${message}; create the watch with the fragment option`;
    this.#send({ watchId, revision: this.#options.currentRevision(), canceled: true, cancelReason });
    this.#options.hub.cancel(this.#stream, watchId);
  }

  #slices(batch: EventBatch, fragment: boolean): readonly BatchSlice[] {
    const { encoding, fragmentBytesMax: bytesMax } = this.#options;
    const key = `${encoding.name}/slices/${fragment}`;
    let slices = batch.cache.get(key) as readonly BatchSlice[] | undefined;
    if (slices === undefined) {
      slices = splitBatch(batch, { fragment, bytesMax, bytesOf: (event) => eventBytes(event, encoding.name) });
      batch.cache.set(key, slices);
    }
    return slices;
  }

  *#writeInParts(watchId: number, { events, revision, fragment }: BatchSlice): Generator<number> {
    const { encoding, hub } = this.#options;
    yield this.#writePart(encoding.head(this.#withDefaults({ watchId, revision, fragment }), events), false);
    for (let next = 0; next < events.length;) {
      const encoded: E[] = [];
      let bytes = 0;
      do {
        encoded.push(this.#encode(events[next++] as HubEvent));
        bytes += encoded.at(-1)?.length ?? 0;
      } while (bytes < PART_BYTES && next < events.length && !hub.reads.isSpent);
      const isLast = next === events.length;
      // Empty the array, which a suspended generator would keep.
      yield this.#writePart(encoding.part(encoded.splice(0), isLast), isLast);
    }
  }

  #writePart(part: E, isLast: boolean): number {
    const { output } = this.#options;
    this.#isMidResponse = !isLast;
    if (output.writePart === undefined) output.write(Buffer.from(part));
    else output.writePart(part);
    return part.length;
  }

  *#writeWhole(response: E): Generator<number> {
    this.#options.output.write(response);
    yield response.length;
  }

  /** Writes at most one send buffer's worth, however fast the client reads. */
  #sendBacklog(): void {
    try {
      for (let bytes = 0; bytes < SEND_BUFFER_BYTES_MAX && this.#hasRoom && !this.#options.hub.reads.isSpent;) {
        const next = this.#backlog[0]?.next();
        if (next === undefined) break;
        if (next.done === true) this.#backlog.shift();
        else bytes += next.value;
      }
    } catch (error) {
      // The store is not pinned, since a stalled client would block compaction. A response cannot be withdrawn once it has begun,
      // so the stream fails. The client resumes after its last complete revision, and learns then if that is compacted.
      const message = `etcdserver: cannot read a watch event, which may have been compacted (${messageOf(error)}); resume the watch`;
      this[Symbol.dispose]();
      this.#options.output.fail(new EtcdError('unavailable', { message, cause: error }));
    }
    this.drained();
  }

  #send(fields: ResponseFields): void {
    const response = this.#response(fields, []);
    if (this.#backlog.length === 0) this.#options.output.write(response);
    else this.#backlog.push(this.#writeWhole(response));
  }

  #response(fields: ResponseFields, events: readonly E[]): E {
    return this.#options.encoding.response(this.#withDefaults(fields), events);
  }

  #withDefaults({ revision, ...rest }: ResponseFields): WatchResponse {
    return { ...emptyResponse, ...rest, header: this.#options.header(revision ?? 0) };
  }

  /** @returns undefined if the disk is too slow to read the values in this turn */
  #encodedEvents(batch: EventBatch): readonly E[] | undefined {
    const { encoding, hub } = this.#options;
    const key = `${encoding.name}/events`;
    let events = batch.cache.get(key) as E[] | undefined;
    if (events !== undefined) return events;
    events = [];
    for (const event of batch.events) {
      if (hub.reads.isSpent && isArchived(event)) return undefined;
      events.push(this.#encode(event));
    }
    batch.cache.set(key, events);
    return events;
  }

  #encode(event: HubEvent): E {
    const { encoding, hub } = this.#options;
    return encoding.event(isArchived(event) ? hub.reads.charge(() => watchEvent(event)) : watchEvent(event));
  }
}

/** The cancel reason for a watch that fails authentication or authorization. etcd uses this text for every cause. */
const CANCELED_FOR_PERMISSION = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied';

function rangeOf(request: WatchCreateRequest): KeyRange {
  // An empty key means the smallest possible key.
  const key = request.key.length === 0 ? '\0' : request.key.toString('latin1');
  return { key, end: request.rangeEnd?.toString('latin1') ?? '' };
}

type ResponseFields = Partial<Omit<WatchResponse, 'header' | 'events'>> & { readonly revision?: number };

const emptyResponse = {
  watchId: 0,
  created: false,
  canceled: false,
  compactRevision: 0,
  cancelReason: '',
  fragment: false,
  events: [],
} as const;

function batchBytes({ events, cache }: EventBatch, format: WireFormat): number {
  const key = `${format}/bytes`;
  let bytes = cache.get(key) as number | undefined;
  if (bytes === undefined) {
    bytes = events.reduce((sum, each) => sum + eventBytes(each, format), 0);
    cache.set(key, bytes);
  }
  return bytes;
}

function eventBytes({ change, previous }: HubEvent, format: WireFormat): number {
  return encodedBytes(change, format) + encodedBytes(previous, format);
}

function isArchived({ change, previous }: HubEvent): boolean {
  return change instanceof ArchivedVersion || previous instanceof ArchivedVersion;
}

function watchEvent({ change, previous }: HubEvent): WatchEvent {
  return {
    type: change.version === 0 ? 'DELETE' : 'PUT',
    kv: keyValue(change),
    prevKv: previous === undefined ? undefined : keyValue(previous),
  };
}
