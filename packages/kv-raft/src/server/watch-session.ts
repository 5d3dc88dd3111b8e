import {
  decodeWatchRequest,
  encodeWatchEvent,
  encodeWatchResponse,
  isEtcdError,
  type ResponseHeader,
  type WatchCreateRequest,
  type WatchEvent,
  type WatchResponse,
} from '@naru/etcd';
import { NO_END, type KeyRange } from '../mvcc/operation.ts';
import type { EventBatch, HubEvent, WatchHub, WatchSink, WatchStreamState } from '../watch/watch-hub.ts';
import type { AuthGuard, Credentials } from './auth-guard.ts';
import { encodedBytes, responseSizeError, type WireFormat } from './response-size.ts';
import { keyValue } from './results.ts';

/** A stream with this many bytes buffered gets no events until it drains. */
const SEND_BUFFER_BYTES_MAX = 1024 * 1024;
const WATCHES_MAX = 10_000;

/** The destination of a session's responses: an HTTP response or a gRPC stream. */
export interface WatchOutput<E> {
  readonly writableLength: number;
  readonly writable: boolean;
  write(response: E | Buffer): void;
}

/** The wire encoding of watch events and responses. */
export interface WatchEncoding<E> {
  /** Identifies this encoding in a batch's cache, which all watchers of the batch share. */
  readonly name: string;
  event(event: WatchEvent): E;
  response(response: WatchResponse, events: readonly E[]): E;
}

/** The JSON gateway's encoding: one line per response. */
export const jsonLines: WatchEncoding<string> = {
  name: 'json',
  event: encodeWatchEvent,
  response: (response, events) => `{"result":${encodeWatchResponse(response, events)}}\n`,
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
  /** Fragments that are encoded lazily as the client reads, and the responses queued behind them. */
  #backlog: Iterator<E>[] = [];
  #closed = false;

  constructor(options: WatchSessionOptions<E>) {
    this.#options = options;
    this.#stream = options.hub.open(this);
  }

  /** Handles a watch request. The caller must await any returned promise before the next one. @throws EtcdError invalidRequest */
  receive(message: unknown): void | Promise<void> {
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
    this.#sendBacklog();
    if (this.#backlog.length === 0) this.#options.hub.drained(this.#stream);
  }

  get writable(): boolean {
    return this.#backlog.length === 0 && this.#hasRoom;
  }

  get #hasRoom(): boolean {
    const { output } = this.#options;
    return output.writable && output.writableLength < SEND_BUFFER_BYTES_MAX;
  }

  events(watchId: number, batch: EventBatch): void {
    const format: WireFormat = this.#options.encoding.name === jsonLines.name ? 'json' : 'protobuf';
    const bytes = batchBytes(batch, format);
    if (this.#fragmented.has(watchId) && bytes > this.#options.fragmentBytesMax) {
      this.#backlog.push(this.#fragments(watchId, batch));
      this.#sendBacklog();
      return;
    }
    const error = responseSizeError(bytes, format);
    if (error !== undefined) {
      const cancelReason = `${error.message}; create the watch with the fragment option`;
      this.#send({ watchId, revision: this.#options.currentRevision(), canceled: true, cancelReason });
      this.#options.hub.cancel(this.#stream, watchId);
      return;
    }
    const key = `${this.#options.encoding.name}/response/${watchId}`;
    let response = batch.cache.get(key) as Buffer | undefined;
    if (response === undefined) {
      response = Buffer.from(this.#response({ watchId, revision: batch.revision }, this.#encodedEvents(batch)));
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

  *#fragments(watchId: number, { revision, events }: EventBatch): Generator<E> {
    const { encoding, fragmentBytesMax } = this.#options;
    let fragment: E[] = [];
    let bytes = 0;
    for (const each of events) {
      const event = encoding.event(watchEvent(each));
      if (bytes > 0 && bytes + event.length > fragmentBytesMax) {
        yield this.#response({ watchId, revision, fragment: true }, fragment);
        fragment = [];
        bytes = 0;
      }
      fragment.push(event);
      bytes += event.length;
    }
    yield this.#response({ watchId, revision }, fragment);
  }

  #sendBacklog(): void {
    for (let first = this.#backlog[0]; first !== undefined && this.#hasRoom; first = this.#backlog[0]) {
      const next = first.next();
      if (next.done === true) this.#backlog.shift();
      else this.#options.output.write(next.value);
    }
  }

  #send(fields: ResponseFields): void {
    const response = this.#response(fields, []);
    if (this.#backlog.length === 0) this.#options.output.write(response);
    else this.#backlog.push([response].values());
  }

  #response(fields: ResponseFields, events: readonly E[]): E {
    const { revision, ...rest } = fields;
    const response = { ...emptyResponse, ...rest, header: this.#options.header(revision ?? 0) };
    return this.#options.encoding.response(response, events);
  }

  #encodedEvents(batch: EventBatch): readonly E[] {
    const { encoding } = this.#options;
    const key = `${encoding.name}/events`;
    let events = batch.cache.get(key) as readonly E[] | undefined;
    if (events === undefined) {
      events = batch.events.map((each) => encoding.event(watchEvent(each)));
      batch.cache.set(key, events);
    }
    return events;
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
    bytes = events.reduce(
      (sum, each) => sum + encodedBytes(each.change, format) + encodedBytes(each.previous, format),
      0,
    );
    cache.set(key, bytes);
  }
  return bytes;
}

function watchEvent({ change, previous }: HubEvent): WatchEvent {
  return {
    type: change.version === 0 ? 'DELETE' : 'PUT',
    kv: keyValue(change),
    prevKv: previous === undefined ? undefined : keyValue(previous),
  };
}
