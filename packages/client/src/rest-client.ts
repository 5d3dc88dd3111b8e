import {
  apiVersionOf,
  newStatusError,
  parseJson,
  pathOf,
  StatusError,
  statusReasons,
  type DeleteOptions,
  type KubeList,
  type KubeObject,
  type Resource,
  type Status,
  type StatusReason,
  type Stored,
} from '@naru/api';
import {
  DynamicTls,
  RenewedConnections,
  splitLines,
  systemClock,
  timeoutSignal,
  type Clock,
  type Connect,
  type RestClientMetrics,
  TokenFile,
  trustedAuthorities,
  type TlsMaterial,
} from '@naru/component';
import { StreamDispatcher } from '@naru/component/stream-dispatcher';
import { Agent, errors, type Dispatcher } from 'undici';
import { newConnectors } from './connector.ts';
import { Http2Dispatcher } from './http2/http2-dispatcher.ts';
import { patchTypes } from './client.ts';
import type {
  CallOptions,
  Client,
  ListOptions,
  NamespaceOptions,
  PatchOptions,
  PatchType,
  RawOptions,
  SubresourceOptions,
  WatchEvent,
  WatchOptions,
  WriteOptions,
} from './client.ts';
import { parseList } from './list-parser.ts';
import { MeasuredDispatcher } from './measured-dispatcher.ts';

/** The server for one request. Dispose of it when the request has ended. */
export interface Route extends Disposable {
  readonly origin: string;
  /** Aborts if the request must leave that server. */
  readonly signal: AbortSignal;
}

/** Chooses among several API servers; see `withFailover`. */
export interface ServerChoice {
  route(kind: 'call' | 'watch'): Route;
}

export interface RestClientOptions {
  /** The API server's URL, such as `https://127.0.0.1:6443`, optionally with a path prefix. */
  readonly server: string;
  /** Replaces the scheme, host and port of `server` for each request. */
  readonly serverChoice?: ServerChoice;
  /** The cluster CA and, for certificate authentication, the client certificate and key. */
  readonly tls?: TlsMaterial | DynamicTls;
  /** Opens connections to a server in this thread: plain HTTP, with no timeout but `timeoutMs`. Default: TCP to `server`. */
  readonly connect?: Connect;
  readonly bearerToken?: string;
  /** Path of a token file that is reread periodically; takes precedence over `bearerToken`. */
  readonly bearerTokenFile?: string;
  /** Schedules the rereading of `bearerTokenFile`. Default: the system clock. */
  readonly clock?: Clock;
  /** The name to verify in the server's certificate, if it differs from the URL's host. */
  readonly tlsServerName?: string;
  readonly insecureSkipTlsVerify?: boolean;
  readonly userAgent?: string;
  readonly metrics?: RestClientMetrics | undefined;
  /** Maximum concurrent requests other than watches, for each HTTP version; further ones queue. Default 32. */
  readonly connections?: number;
  /**
   * Whether a 5xx response replaces the pooled connections, so that new ones may reach another server. Such a client uses HTTP/1.1,
   * so that a request never shares the connection of one that hangs. Default false.
   */
  readonly leavesFailingServer?: boolean;
  /** Total timeout of a request, including queueing and connecting. Does not apply to watches. Default: none. */
  readonly timeoutMs?: number;
  /** Measures `timeoutMs`. It is separate from `clock`, which may be virtual while connections are real. Default: the system clock. */
  readonly timeoutClock?: Clock;
  /** Timeout for the response headers, and between body chunks. Default: 30 s for GET requests, otherwise 60 s. */
  readonly requestTimeoutMs?: number;
  /** How long past its `timeoutSeconds` a watch may stay idle before it is aborted. Default 30 s. */
  readonly watchGraceMs?: number;
  /** Idle timeout of a watch with bookmarks, after which it ends without an error. Default 45 s. */
  readonly bookmarkTimeoutMs?: number;
  /** How long an HTTP/2 connection may be silent, despite a ping, before its requests fail. Default 30 s. */
  readonly silenceTimeoutMs?: number;
}

/** Matches the API server's request timeout. */
const REQUEST_TIMEOUT_MS = 60_000;
/** Reads get a shorter timeout: a stalled read suggests a dead connection, and retrying it is safe. */
const READ_TIMEOUT_MS = 30_000;
/**
 * Matches the time after which upstream's client drops a connection that fails HTTP/2 pings. HTTP/1.1 has no pings, so bookmarks
 * serve as the liveness signal. If a server sends them less often, the watch is restarted, which is cheap.
 */
const BOOKMARK_TIMEOUT_MS = 45_000;
/** Short enough that a dead HTTP/2 connection is gone before a watch that missed its bookmarks restarts on it. */
const SILENCE_TIMEOUT_MS = 30_000;

/** A longer watch line fails the watch. Each line is one event, and its object is at most 3 MiB. */
const WATCH_LINE_BYTES_MAX = 16 * 1024 * 1024;
/** The timeout assumed for a watch without `timeoutSeconds`: upstream's longest default. */
const WATCH_TIMEOUT_SECONDS_MAX = 3600;

const metadataAccept = (kind: string): string => `application/json;as=${kind};g=meta.k8s.io;v=v1,application/json`;
const METADATA_ACCEPT = metadataAccept('PartialObjectMetadata');
const METADATA_LIST_ACCEPT = metadataAccept('PartialObjectMetadataList');

interface RequestOptions extends CallOptions {
  readonly body?: unknown;
  readonly contentType?: string;
  readonly accept?: string | undefined;
  /** Reads a successful response's body. Default: as JSON or text, by its content type. */
  readonly read?: (body: AsyncIterable<Buffer>) => Promise<unknown>;
}

/** The Client over HTTP/2, or HTTP/1.1 if the server lacks it. Calls and watches use separate connections. */
export class RestClient implements Client, AsyncDisposable {
  readonly #options: RestClientOptions;
  readonly #origin: string;
  readonly #prefix: string;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #tokenFile: TokenFile | undefined;
  readonly #calls: RenewedConnections<Dispatcher>;
  readonly #watches: RenewedConnections<Dispatcher>;

  /** @param view only for `impersonating` */
  constructor(
    options: RestClientOptions,
    view?: { readonly of: RestClient; readonly headers: Readonly<Record<string, string>> },
  ) {
    this.#options = options;
    const url = new URL(options.server);
    this.#origin = url.origin;
    this.#prefix = url.pathname.replace(/\/$/u, '');
    this.#headers = {
      accept: 'application/json',
      'user-agent': options.userAgent ?? 'naru',
      ...(options.bearerToken === undefined ? {} : { authorization: `Bearer ${options.bearerToken}` }),
      ...view?.headers,
    };
    if (view !== undefined) {
      this.#tokenFile = view.of.#tokenFile;
      this.#calls = view.of.#calls;
      this.#watches = view.of.#watches;
      return;
    }
    this.#tokenFile =
      options.bearerTokenFile === undefined
        ? undefined
        : new TokenFile(options.bearerTokenFile, options.clock ?? systemClock);
    const isChecked = url.protocol === 'https:' && options.insecureSkipTlsVerify !== true;
    const offersHttp2 = url.protocol === 'https:' && options.leavesFailingServer !== true;
    const agentOf = (material: TlsMaterial, connections: number | null): Dispatcher => {
      if (options.connect !== undefined) return new StreamDispatcher(options.connect, connections ?? undefined);
      const connectors = newConnectors({
        ...material,
        ...(isChecked ? trustedAuthorities(material.ca) : {}),
        ...(options.tlsServerName === undefined ? {} : { servername: options.tlsServerName }),
        ...(options.insecureSkipTlsVerify === true ? { rejectUnauthorized: false } : {}),
      });
      if (!offersHttp2) return new Agent({ connect: connectors.http1, connections, allowH2: false });
      const { silenceTimeoutMs = SILENCE_TIMEOUT_MS } = options;
      return new Agent({
        factory: (origin) => new Http2Dispatcher(origin, { connectors, requestsMax: connections, silenceTimeoutMs }),
      });
    };
    const tls = DynamicTls.of(options.tls ?? {});
    const { metrics, connections = 32 } = options;
    const poolOf = (material: TlsMaterial, isForWatches: boolean): Dispatcher => {
      const agent = agentOf(material, isForWatches ? null : connections);
      return metrics === undefined ? agent : new MeasuredDispatcher(agent, { metrics, isForWatches });
    };
    this.#calls = new RenewedConnections(tls, (material) => poolOf(material, false));
    this.#watches = new RenewedConnections(tls, (material) => poolOf(material, true));
  }

  /** A client that acts as another user, over this client's connections. */
  impersonating(user: { readonly name: string; readonly group: string }): Client {
    const headers = { 'impersonate-user': user.name, 'impersonate-group': user.group };
    return new RestClient(this.#options, { of: this, headers });
  }

  async #headersNow(): Promise<Readonly<Record<string, string>>> {
    if (this.#tokenFile === undefined) return this.#headers;
    return { ...this.#headers, authorization: `Bearer ${await this.#tokenFile.read()}` };
  }

  /** An in-process connection has no address, so only the Host header names the server. */
  #address(
    route: Route | undefined,
    headers: Readonly<Record<string, string>>,
  ): Pick<Dispatcher.RequestOptions, 'origin' | 'headers'> {
    const origin = route?.origin ?? this.#origin;
    if (this.#options.connect === undefined) return { origin, headers };
    return { origin, headers: { ...headers, host: origin.slice(origin.indexOf('//') + 2) } };
  }

  async get<T extends KubeObject>(
    resource: Resource<T>,
    name: string,
    options: SubresourceOptions = {},
  ): Promise<Stored<T>> {
    const path = pathOf(resource, { namespace: options.namespace, name, subresource: options.subresource });
    return (await this.#call('GET', path, options)) as Stored<T>;
  }

  async list<T extends KubeObject>(resource: Resource<T>, options: ListOptions = {}): Promise<KubeList<Stored<T>>> {
    const path = `${pathOf(resource, { namespace: options.namespace })}${queryOf(listQuery(options))}`;
    const accept = options.metadataOnly === true ? METADATA_LIST_ACCEPT : undefined;
    const list = (await this.#call('GET', path, { ...options, accept, read: parseList })) as KubeList<Stored<T>>;
    // Go encodes a nil slice as null, for example in kube-apiserver's empty lists of metadata.
    if ((list.items as unknown) === null) return { ...list, items: [] };
    for (const item of list.items) setTypeMeta(item, resource);
    return list;
  }

  async *watch<T extends KubeObject>(resource: Resource<T>, options: WatchOptions = {}): AsyncGenerator<WatchEvent<T>> {
    const query = queryOf({
      watch: 'true',
      ...listQuery(options),
      allowWatchBookmarks: options.allowWatchBookmarks,
      sendInitialEvents: options.sendInitialEvents,
      // The server requires resourceVersionMatch=NotOlderThan together with sendInitialEvents.
      resourceVersionMatch: options.sendInitialEvents === true ? 'NotOlderThan' : undefined,
      timeoutSeconds: options.timeoutSeconds,
    });
    const endsMs =
      (options.timeoutSeconds ?? WATCH_TIMEOUT_SECONDS_MAX) * 1000 + (this.#options.watchGraceMs ?? 30_000);
    const bookmarkMs = this.#options.bookmarkTimeoutMs ?? BOOKMARK_TIMEOUT_MS;
    const isKeptAlive = options.allowWatchBookmarks === true && bookmarkMs < endsMs;
    const headers = {
      ...(await this.#headersNow()),
      ...(options.metadataOnly === true ? { accept: METADATA_ACCEPT } : {}),
    };
    using route = this.#options.serverChoice?.route('watch');
    const agent = this.#watches.current;
    // The connection to a server that was left may be dead, and must not be reused when the client returns.
    route?.signal.addEventListener('abort', () => this.#watches.renew(agent));
    const { statusCode, body } = await agent.request({
      ...this.#address(route, headers),
      path: `${this.#prefix}${pathOf(resource, { namespace: options.namespace })}${query}`,
      method: 'GET',
      headersTimeout: this.#options.requestTimeoutMs ?? READ_TIMEOUT_MS,
      bodyTimeout: isKeptAlive ? bookmarkMs : endsMs,
      ...anySignal(route?.signal, options.signal),
    });
    if (statusCode !== 200) throw statusErrorOf(statusCode, await body.text());
    try {
      for await (const line of splitLines(body, WATCH_LINE_BYTES_MAX)) {
        const event = parseJson(line) as { readonly type: string; readonly object: unknown };
        if (event.type === 'ERROR') throw new StatusError(event.object as Status);
        if (options.metadataOnly === true) setTypeMeta(event.object as KubeObject, resource);
        yield event as WatchEvent<T>;
      }
    } catch (error) {
      if (!isKeptAlive || !(error instanceof errors.BodyTimeoutError)) throw error;
    } finally {
      // If the consumer stops early, abort the request.
      body.on('error', () => {}).destroy();
    }
  }

  async create<T extends KubeObject>(resource: Resource<T>, object: T, options: WriteOptions = {}): Promise<Stored<T>> {
    const namespace = options.namespace ?? object.metadata.namespace;
    const query = queryOf({ fieldValidation: options.fieldValidation, dryRun: options.dryRun });
    return (await this.#call('POST', `${pathOf(resource, { namespace })}${query}`, {
      ...options,
      body: object,
    })) as Stored<T>;
  }

  async createSubresource<T extends KubeObject>(
    resource: Resource<T>,
    name: string,
    subresource: string,
    body: KubeObject,
    options: NamespaceOptions = {},
  ): Promise<KubeObject> {
    const path = pathOf(resource, { namespace: options.namespace, name, subresource });
    return (await this.#call('POST', path, { ...options, body })) as KubeObject;
  }

  async update<T extends KubeObject>(
    resource: Resource<T>,
    object: T,
    options: SubresourceOptions & WriteOptions = {},
  ): Promise<Stored<T>> {
    const { name, namespace } = object.metadata;
    const path = pathOf(resource, {
      namespace: options.namespace ?? namespace,
      name: name ?? '',
      subresource: options.subresource,
    });
    const query = queryOf({ fieldValidation: options.fieldValidation, dryRun: options.dryRun });
    return (await this.#call('PUT', `${path}${query}`, { ...options, body: object })) as Stored<T>;
  }

  async patch<T extends KubeObject>(
    resource: Resource<T>,
    name: string,
    type: PatchType,
    patch: unknown,
    options: PatchOptions = {},
  ): Promise<Stored<T>> {
    const path = pathOf(resource, { namespace: options.namespace, name, subresource: options.subresource });
    const query = queryOf({
      fieldManager: options.fieldManager,
      force: options.force,
      fieldValidation: options.fieldValidation,
      dryRun: options.dryRun,
    });
    return (await this.#call('PATCH', `${path}${query}`, {
      ...options,
      body: patch,
      contentType: patchTypes[type],
    })) as Stored<T>;
  }

  async delete<T extends KubeObject>(
    resource: Resource<T>,
    name: string,
    options: NamespaceOptions & { readonly body?: DeleteOptions } = {},
  ): Promise<void> {
    await this.#call('DELETE', pathOf(resource, { namespace: options.namespace, name }), { ...options, read: discard });
  }

  async deleteCollection<T extends KubeObject>(
    resource: Resource<T>,
    options: ListOptions & { readonly body?: DeleteOptions } = {},
  ): Promise<void> {
    const path = `${pathOf(resource, { namespace: options.namespace })}${queryOf(listQuery(options))}`;
    // The response lists the deleted objects, which the caller does not get.
    await this.#call('DELETE', path, { ...options, accept: METADATA_LIST_ACCEPT, read: discard });
  }

  async raw(method: string, path: string, options: RawOptions = {}): Promise<unknown> {
    return await this.#call(method, path, options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#calls[Symbol.asyncDispose](), this.#watches[Symbol.asyncDispose]()]);
  }

  async #call(method: string, path: string, options: RequestOptions): Promise<unknown> {
    const { requestTimeoutMs, timeoutMs, timeoutClock } = this.#options;
    const silentMs = requestTimeoutMs ?? (method === 'GET' ? READ_TIMEOUT_MS : REQUEST_TIMEOUT_MS);
    using deadline = timeoutMs === undefined ? undefined : timeoutSignal(timeoutMs, timeoutClock);
    const headers = {
      ...(await this.#headersNow()),
      ...(options.accept === undefined ? {} : { accept: options.accept }),
      ...(options.body === undefined ? {} : { 'content-type': options.contentType ?? 'application/json' }),
    };
    using route = this.#options.serverChoice?.route('call');
    const agent = this.#calls.current;
    try {
      const answer = await agent.request({
        ...this.#address(route, headers),
        path: `${this.#prefix}${path}`,
        method,
        body: options.body === undefined ? null : JSON.stringify(options.body),
        // Without this, undici closes the connection after each DELETE that has a body.
        reset: false,
        headersTimeout: silentMs,
        bodyTimeout: silentMs,
        ...anySignal(deadline, route?.signal, options.signal),
      });
      const { statusCode } = answer;
      const succeeded = statusCode >= 200 && statusCode <= 299;
      if (succeeded && options.read !== undefined) return await options.read(answer.body);
      const text = await answer.body.text();
      if (statusCode >= 500 && this.#options.leavesFailingServer === true) this.#calls.renew(agent);
      if (!succeeded) throw statusErrorOf(statusCode, text, answer.headers['retry-after']);
      return String(answer.headers['content-type'] ?? '').startsWith('application/json') ? parseJson(text) : text;
    } catch (error) {
      // After a timeout or a failover, replace all pooled connections, because they may lead to the same hung server.
      const wasAbandoned = deadline?.aborted === true || route?.signal.aborted === true;
      if (wasAbandoned || error instanceof errors.HeadersTimeoutError) this.#calls.renew(agent);
      throw error;
    }
  }
}

/** The `signal` option of a request that any of the given signals aborts. */
function anySignal(...candidates: readonly (AbortSignal | undefined)[]): { readonly signal?: AbortSignal } {
  const signals = candidates.filter((each) => each !== undefined);
  const [first] = signals;
  return first === undefined ? {} : { signal: signals.length === 1 ? first : AbortSignal.any(signals) };
}

/** Sets the resource's apiVersion and kind on list items, which lack them, and on PartialObjectMetadata objects. */
function setTypeMeta(object: KubeObject, resource: Resource): void {
  if (object.kind === 'PartialObjectMetadata' && resource.kind !== object.kind)
    Object.assign(object, { apiVersion: apiVersionOf(resource), kind: resource.kind });
  object.apiVersion ??= apiVersionOf(resource);
  object.kind ??= resource.kind;
}

async function discard(body: AsyncIterable<Buffer>): Promise<void> {
  for await (const _chunk of body);
}

/** Converts an error response to a StatusError, using the body if it is a Status and otherwise the HTTP status code. */
function statusErrorOf(code: number, text: string, retryAfter?: string | string[]): StatusError {
  try {
    const status = parseJson(text) as Partial<Status> | null;
    if (status?.kind === 'Status') return new StatusError({ code, ...(status as Status) });
  } catch {
    // The body is not JSON, such as a proxy's error page or a truncated response.
  }
  const reasons = Object.entries(statusReasons) as [StatusReason, number][];
  const reason = reasons.find(([, each]) => each === code)?.[0] ?? (code < 500 ? 'BadRequest' : 'InternalError');
  const seconds = Number(retryAfter);
  const error = newStatusError(
    reason,
    `the server responded with the status code ${code} but did not return more information: ${text.slice(0, 200)}`,
    Number.isFinite(seconds) ? { retryAfterSeconds: seconds } : undefined,
  );
  return new StatusError({ ...error.status, code });
}

type Query = Readonly<Record<string, string | number | boolean | undefined>>;

function listQuery(options: ListOptions): Query {
  return {
    labelSelector: options.labelSelector,
    fieldSelector: options.fieldSelector,
    limit: options.limit,
    continue: options.continue,
    resourceVersion: options.resourceVersion,
  };
}

/** Builds a query string such as `?a=1&b=2` from the non-empty values; '' if there are none. */
function queryOf(query: Query): string {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(query))
    if (value !== undefined && value !== '') parameters.set(name, String(value));
  return parameters.size === 0 ? '' : `?${parameters.toString()}`;
}
