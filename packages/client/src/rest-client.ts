import {
  apiVersionOf,
  newStatusError,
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
  systemClock,
  type Clock,
  TokenFile,
  trustedAuthorities,
  type TlsMaterial,
} from '@naru/component';
import { Agent, errors } from 'undici';
import { newConnector } from './connector.ts';
import { patchTypes } from './client.ts';
import type {
  CallOptions,
  Client,
  ListOptions,
  NamespaceOptions,
  PatchOptions,
  PatchType,
  SubresourceOptions,
  WatchEvent,
  WatchOptions,
} from './client.ts';
import { parseList } from './list-parser.ts';
import { splitLines } from './split-lines.ts';

export interface RestClientOptions {
  /** `https://127.0.0.1:6443`, with a path prefix if the API has one. */
  readonly server: string;
  /** The cluster's CA, and the client's certificate where that is its identity. */
  readonly tls?: TlsMaterial | DynamicTls;
  readonly bearerToken?: string;
  /** Path of a token that is read again as time goes by; comes before `bearerToken`. */
  readonly bearerTokenFile?: string;
  /** Schedules the rereading of `bearerTokenFile`. Request deadlines always use real time. Default: the system clock. */
  readonly clock?: Clock;
  /** Name that the server's certificate must have, where it is not the URL's host. */
  readonly tlsServerName?: string;
  readonly insecureSkipTlsVerify?: boolean;
  readonly userAgent?: string;
  /** Connections for calls; watches have one each beyond these. Further calls wait. Default 32. */
  readonly connections?: number;
  /** Whether an answer of 500 or more ends the connections: new ones may reach another server behind the address. Default false. */
  readonly leavesFailingServer?: boolean;
  /** How long a call may take altogether, with its way there. Watches are not limited. Default: as long as it is not silent. */
  readonly timeoutMs?: number;
  /** How long a call may wait for its answer to begin, and between two parts of it. Default 60 s, of reads 30 s. */
  readonly requestTimeoutMs?: number;
  /** How much longer than its `timeoutSeconds` a watch may be silent until it is dropped. Default 30 s. */
  readonly watchGraceMs?: number;
  /** How long a watch with bookmarks may be silent until it ends. Default 45 s. */
  readonly bookmarkTimeoutMs?: number;
}

/** The server's own limit. */
const REQUEST_TIMEOUT_MS = 60_000;
/** Reads are answered soon, or their connection is dead: asking again over another does no harm. */
const READ_TIMEOUT_MS = 30_000;
/**
 * When upstream's client gives up a connection that does not answer its pings. HTTP/1.1 has none: bookmarks, which come more
 * often than that, show that the server lives. Where they come less often the watch is asked for again, which costs little.
 */
const BOOKMARK_TIMEOUT_MS = 45_000;

/** A watch line longer than this ends the watch: objects are at most 3 MiB, and events carry one. */
const WATCH_LINE_BYTES_MAX = 16 * 1024 * 1024;
/** What a watch without `timeoutSeconds` may be silent for: upstream's longest default timeout. */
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

/** The Client over HTTP/1.1: keep-alive connections for calls, one connection per watch. */
export class RestClient implements Client, AsyncDisposable {
  readonly #options: RestClientOptions;
  readonly #origin: string;
  readonly #prefix: string;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #tokenFile: TokenFile | undefined;
  readonly #calls: RenewedConnections<Agent>;
  readonly #watches: RenewedConnections<Agent>;

  constructor(options: RestClientOptions) {
    this.#options = options;
    const url = new URL(options.server);
    this.#origin = url.origin;
    this.#prefix = url.pathname.replace(/\/$/u, '');
    this.#headers = {
      accept: 'application/json',
      'user-agent': options.userAgent ?? 'naru',
      ...(options.bearerToken === undefined ? {} : { authorization: `Bearer ${options.bearerToken}` }),
    };
    this.#tokenFile =
      options.bearerTokenFile === undefined
        ? undefined
        : new TokenFile(options.bearerTokenFile, options.clock ?? systemClock);
    const isChecked = url.protocol === 'https:' && options.insecureSkipTlsVerify !== true;
    const agentOf = (material: TlsMaterial, connections: number | null): Agent => {
      const connect = newConnector({
        ...material,
        ...(isChecked ? trustedAuthorities(material.ca) : {}),
        ...(options.tlsServerName === undefined ? {} : { servername: options.tlsServerName }),
        ...(options.insecureSkipTlsVerify === true ? { rejectUnauthorized: false } : {}),
      });
      return new Agent({ connect, connections, allowH2: false });
    };
    const tls = DynamicTls.of(options.tls ?? {});
    this.#calls = new RenewedConnections(tls, (material) => agentOf(material, options.connections ?? 32));
    this.#watches = new RenewedConnections(tls, (material) => agentOf(material, null));
  }

  async #headersNow(): Promise<Readonly<Record<string, string>>> {
    if (this.#tokenFile === undefined) return this.#headers;
    return { ...this.#headers, authorization: `Bearer ${await this.#tokenFile.read()}` };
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
    for (const item of list.items) setTypeMeta(item, resource);
    return list;
  }

  async *watch<T extends KubeObject>(resource: Resource<T>, options: WatchOptions = {}): AsyncGenerator<WatchEvent<T>> {
    const query = queryOf({
      watch: 'true',
      ...listQuery(options),
      allowWatchBookmarks: options.allowWatchBookmarks,
      sendInitialEvents: options.sendInitialEvents,
      // Bookmarks that end the initial events are only sent to those who ask for both.
      resourceVersionMatch: options.sendInitialEvents === true ? 'NotOlderThan' : undefined,
      timeoutSeconds: options.timeoutSeconds,
    });
    const endsMs =
      (options.timeoutSeconds ?? WATCH_TIMEOUT_SECONDS_MAX) * 1000 + (this.#options.watchGraceMs ?? 30_000);
    const bookmarkMs = this.#options.bookmarkTimeoutMs ?? BOOKMARK_TIMEOUT_MS;
    const isKeptAlive = options.allowWatchBookmarks === true && bookmarkMs < endsMs;
    const { statusCode, body } = await this.#watches.current.request({
      origin: this.#origin,
      path: `${this.#prefix}${pathOf(resource, { namespace: options.namespace })}${query}`,
      method: 'GET',
      headers: { ...(await this.#headersNow()), ...(options.metadataOnly === true ? { accept: METADATA_ACCEPT } : {}) },
      headersTimeout: this.#options.requestTimeoutMs ?? READ_TIMEOUT_MS,
      bodyTimeout: isKeptAlive ? bookmarkMs : endsMs,
      ...(options.signal === undefined ? {} : { signal: options.signal }),
    });
    if (statusCode !== 200) throw statusErrorOf(statusCode, await body.text());
    try {
      for await (const line of splitLines(body, WATCH_LINE_BYTES_MAX)) {
        const event = JSON.parse(line) as { readonly type: string; readonly object: unknown };
        if (event.type === 'ERROR') throw new StatusError(event.object as Status);
        if (options.metadataOnly === true) setTypeMeta(event.object as KubeObject, resource);
        yield event as WatchEvent<T>;
      }
    } catch (error) {
      if (!isKeptAlive || !(error instanceof errors.BodyTimeoutError)) throw error;
    } finally {
      // Whoever stops reading early ends the request; its connection is not kept.
      body.on('error', () => {}).destroy();
    }
  }

  async create<T extends KubeObject>(
    resource: Resource<T>,
    object: T,
    options: NamespaceOptions = {},
  ): Promise<Stored<T>> {
    const namespace = options.namespace ?? object.metadata.namespace;
    return (await this.#call('POST', pathOf(resource, { namespace }), { ...options, body: object })) as Stored<T>;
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
    options: SubresourceOptions = {},
  ): Promise<Stored<T>> {
    const { name, namespace } = object.metadata;
    const path = pathOf(resource, {
      namespace: options.namespace ?? namespace,
      name: name ?? '',
      subresource: options.subresource,
    });
    return (await this.#call('PUT', path, { ...options, body: object })) as Stored<T>;
  }

  async patch<T extends KubeObject>(
    resource: Resource<T>,
    name: string,
    type: PatchType,
    patch: unknown,
    options: PatchOptions = {},
  ): Promise<Stored<T>> {
    const path = pathOf(resource, { namespace: options.namespace, name, subresource: options.subresource });
    const query = queryOf({ fieldManager: options.fieldManager, force: options.force });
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
    await this.#call('DELETE', pathOf(resource, { namespace: options.namespace, name }), options);
  }

  async deleteCollection<T extends KubeObject>(
    resource: Resource<T>,
    options: ListOptions & { readonly body?: DeleteOptions } = {},
  ): Promise<void> {
    const path = `${pathOf(resource, { namespace: options.namespace })}${queryOf(listQuery(options))}`;
    // The response lists the deleted objects, which the caller does not get.
    await this.#call('DELETE', path, { ...options, accept: METADATA_LIST_ACCEPT, read: discard });
  }

  async raw(method: string, path: string, options: CallOptions & { readonly body?: unknown } = {}): Promise<unknown> {
    return await this.#call(method, path, options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#calls[Symbol.asyncDispose](), this.#watches[Symbol.asyncDispose]()]);
  }

  async #call(method: string, path: string, options: RequestOptions): Promise<unknown> {
    const { requestTimeoutMs, timeoutMs } = this.#options;
    const silentMs = requestTimeoutMs ?? (method === 'GET' ? READ_TIMEOUT_MS : REQUEST_TIMEOUT_MS);
    const deadline = timeoutMs === undefined ? undefined : AbortSignal.timeout(timeoutMs);
    const signals = [deadline, options.signal].filter((each) => each !== undefined);
    const headers = {
      ...(await this.#headersNow()),
      ...(options.accept === undefined ? {} : { accept: options.accept }),
      ...(options.body === undefined ? {} : { 'content-type': options.contentType ?? 'application/json' }),
    };
    const agent = this.#calls.current;
    try {
      const answer = await agent.request({
        origin: this.#origin,
        path: `${this.#prefix}${path}`,
        method,
        headers,
        body: options.body === undefined ? null : JSON.stringify(options.body),
        // Otherwise the connection ends with each DELETE that has options.
        reset: false,
        headersTimeout: silentMs,
        bodyTimeout: silentMs,
        ...(signals.length === 0 ? {} : { signal: signals.length === 1 ? signals[0] : AbortSignal.any(signals) }),
      });
      const { statusCode } = answer;
      const succeeded = statusCode >= 200 && statusCode <= 299;
      if (succeeded && options.read !== undefined) return await options.read(answer.body);
      const text = await answer.body.text();
      if (statusCode >= 500 && this.#options.leavesFailingServer === true) this.#calls.renew(agent);
      if (!succeeded) throw statusErrorOf(statusCode, text, answer.headers['retry-after']);
      return String(answer.headers['content-type'] ?? '').startsWith('application/json') ? JSON.parse(text) : text;
    } catch (error) {
      // The other connections may lead to the same server, which hangs, and each call would have to find out for itself.
      if (deadline?.aborted === true || error instanceof errors.HeadersTimeoutError) this.#calls.renew(agent);
      throw error;
    }
  }
}

/** Items of typed lists come without type meta, and metadata comes with its own; callers count on the resource's. */
function setTypeMeta(object: KubeObject, resource: Resource): void {
  if (object.kind === 'PartialObjectMetadata' && resource.kind !== object.kind)
    Object.assign(object, { apiVersion: apiVersionOf(resource), kind: resource.kind });
  object.apiVersion ??= apiVersionOf(resource);
  object.kind ??= resource.kind;
}

async function discard(body: AsyncIterable<Buffer>): Promise<void> {
  for await (const _chunk of body);
}

/** The failure that a body tells, or one made of the code where it tells none. */
function statusErrorOf(code: number, text: string, retryAfter?: string | string[]): StatusError {
  try {
    const status = JSON.parse(text) as Partial<Status> | null;
    if (status?.kind === 'Status') return new StatusError({ code, ...(status as Status) });
  } catch {
    // Not JSON: a proxy's page, or a body cut short.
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

/** `?a=1&b=2` of what is set, or nothing. */
function queryOf(query: Query): string {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(query))
    if (value !== undefined && value !== '') parameters.set(name, String(value));
  return parameters.size === 0 ? '' : `?${parameters.toString()}`;
}
