import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import {
  applyMergePatch,
  applyStrategicMergePatch,
  findResource,
  formatTime,
  newAlreadyExists,
  newBadRequest,
  newConflict,
  newExpired,
  newModifiedConflict,
  newNotFound,
  newStatusError,
  parseJson,
  patchTypes,
  StatusError,
  type JsonObject,
  type UnstructuredObject,
} from '@naru/api';
import { acceptStream, systemClock, type Clock, type Connect } from '@naru/component';
import { InProcessNetwork } from '@naru/embedded/in-process-network';

interface Change {
  readonly revision: number;
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED';
  readonly collection: string;
  readonly object: UnstructuredObject;
}

interface Watcher {
  readonly collection: string;
  readonly namespace: string;
  readonly response: ServerResponse;
}

export interface FakeRequest {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly body: unknown;
  readonly headers: IncomingMessage['headers'];
}

/** Intercepts a request. Returns true if it has handled the request, which skips the default handling. */
export type FakeReactor = (request: FakeRequest, response: ServerResponse) => boolean;

interface Target {
  readonly group: string;
  /** Group, version and resource. */
  readonly collection: string;
  readonly version: string;
  readonly resource: string;
  readonly namespace: string;
  readonly name: string;
  readonly subresource: string;
}

/**
 * A minimal in-memory API server for client tests that do not need a real one. It supports any resource, paginated lists, watches
 * from a revision, optimistic concurrency and finalizers. It has no defaulting, validation or selectors.
 */
export class FakeApiServer implements AsyncDisposable {
  /** All received requests, in order. */
  readonly requests: FakeRequest[] = [];
  /** Called before each request is served. */
  reactor: FakeReactor | undefined;
  /**
   * If true, deleting a scheduled pod only sets its deletionTimestamp. The test, acting as the kubelet, then deletes it with
   * grace period 0.
   */
  podsEndGracefully = false;
  /** The options of a `RestClient` with in-process connections, which `settle()` waits for. */
  readonly access: { readonly server: string; readonly connect: Connect };
  readonly #clock: Clock;
  readonly #server: Server;
  readonly #network = new InProcessNetwork();
  readonly #connections = new Set<Duplex>();
  readonly #objects = new Map<string, UnstructuredObject>();
  #log: Change[] = [];
  #compacted = 0;
  #revision = 1;
  #nextWrite = Promise.withResolvers<void>();
  readonly #watchers = new Set<Watcher>();
  /** Changes withheld from watchers by `holdWatches`; undefined during normal delivery. */
  #held: Change[] | undefined;
  /** Snapshots for paginated lists: the objects at the revision of the first page. */
  readonly #snapshots = new Map<string, readonly UnstructuredObject[]>();

  /** @param options.clock the source of deletion timestamps */
  constructor({ clock = systemClock }: { readonly clock?: Clock } = {}) {
    this.#clock = clock;
    this.#server = createServer((request, response) => {
      this.#serve(request, response).catch((error: unknown) => {
        const status =
          error instanceof StatusError ? error.status : { kind: 'Status', code: 500, message: String(error) };
        respond(response, status.code ?? 500, status);
      });
    });
    this.#server.on('connection', (connection: Duplex) => {
      this.#connections.add(connection);
      connection.once('close', () => this.#connections.delete(connection));
    });
    const connect = this.#network.connectTo({ accept: (stream) => acceptStream(this.#server, stream) });
    this.access = { server: 'http://127.0.0.1:0', connect };
  }

  /** Also listens on a free TCP port, for tests of real sockets or of another process. Returns the URL. */
  async start(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return this.url;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  get revision(): number {
    return this.#revision;
  }

  get watchers(): number {
    return this.#watchers.size;
  }

  /** Calls `check` now and after each write, until it does not return false. Use it where real sockets rule out `settle()`. */
  async until<T>(check: () => T | Promise<T>): Promise<Exclude<T, false>> {
    for (;;) {
      const written = this.#nextWrite.promise;
      const value = await check();
      if (value !== false) return value as Exclude<T, false>;
      await written;
    }
  }

  /** Closes all watches cleanly, as on a server-side timeout. */
  endWatches(): void {
    for (const { response } of this.#watchers) response.end();
  }

  /** Withholds events from watchers until `releaseWatches`, so that their caches go stale. */
  holdWatches(): void {
    this.#held ??= [];
  }

  releaseWatches(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const change of held) for (const watcher of this.#watchers) deliver(watcher, change);
  }

  /** Drops all connections, as in a server crash. */
  breakConnections(): void {
    for (const connection of this.#connections) connection.destroy();
  }

  /** Compacts the history: watches from older revisions and existing continue tokens then fail with 410. */
  compact(): void {
    this.#compacted = this.#revision;
    this.#log = [];
    this.#snapshots.clear();
  }

  /** Sends a bookmark with the current revision to all watchers. */
  bookmark(): void {
    for (const { response } of this.#watchers)
      response.write(
        `${JSON.stringify({ type: 'BOOKMARK', object: { metadata: { resourceVersion: String(this.#revision) } } })}\n`,
      );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.breakConnections();
    this.#network[Symbol.dispose]();
    await new Promise((resolve) => {
      this.#server.close(resolve);
    });
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? '/', 'http://fake');
    const text = (await buffer(request)).toString();
    const call: FakeRequest = {
      method: request.method ?? 'GET',
      path: url.pathname,
      query: url.searchParams,
      body: text === '' ? undefined : parseJson(text),
      headers: request.headers,
    };
    this.requests.push(call);
    if (this.reactor?.(call, response) === true) return;
    const target = parsePath(url.pathname);
    if (call.method === 'GET' && target.name === '' && url.searchParams.get('watch') === 'true')
      this.#watch(target, call, response);
    else if (call.method === 'GET' && target.name === '') this.#list(target, call, response);
    else respond(response, call.method === 'POST' ? 201 : 200, this.#one(target, call));
  }

  #one(target: Target, call: FakeRequest): unknown {
    const key = `${target.collection}/${target.namespace}/${target.name}`;
    const stored = this.#objects.get(key);
    if (call.method === 'POST' && target.name === '') return this.#create(target, call.body as UnstructuredObject);
    if (stored === undefined) throw newNotFound(target, target.name);
    const body = call.body as UnstructuredObject | undefined;
    switch (call.method) {
      case 'GET':
        return stored;
      case 'PUT':
        return this.#replace(target, key, stored, body as UnstructuredObject);
      case 'PATCH':
        return this.#replace(target, key, stored, patched(target, stored, call));
      case 'DELETE':
        return this.#delete(target, key, stored, call.body);
      default:
        throw newBadRequest(`${call.method} ${call.path}`);
    }
  }

  #replace(target: Target, key: string, stored: UnstructuredObject, object: UnstructuredObject): UnstructuredObject {
    const { resourceVersion, uid } = object.metadata;
    if (resourceVersion !== undefined && resourceVersion !== stored.metadata.resourceVersion)
      throw newModifiedConflict(target, target.name);
    if (uid !== undefined && uid !== stored.metadata.uid)
      throw newStatusError(
        'Invalid',
        `${target.resource} "${target.name}" is invalid: metadata.uid: field is immutable`,
      );
    const next = target.subresource === 'status' ? withStatusOf(object, stored) : { ...object };
    // A terminating object is deleted when its last finalizer is removed.
    const gone =
      next.metadata.deletionTimestamp !== undefined &&
      (next.metadata.finalizers ?? []).length === 0 &&
      (stored.metadata.finalizers ?? []).length > 0 &&
      !this.#endsGracefully(target, next);
    return this.#commit(gone ? 'DELETED' : 'MODIFIED', target.collection, key, next);
  }

  #delete(target: Target, key: string, stored: UnstructuredObject, body: unknown): unknown {
    const { preconditions, gracePeriodSeconds } = (body ?? {}) as {
      readonly preconditions?: { readonly uid?: string; readonly resourceVersion?: string };
      readonly gracePeriodSeconds?: number;
    };
    for (const field of ['uid', 'resourceVersion'] as const) {
      const wanted = preconditions?.[field];
      if (wanted !== undefined && wanted !== stored.metadata[field])
        throw newConflict(target, target.name, `Precondition failed: ${field} in precondition: ${wanted}`);
    }
    const kept = (stored.metadata.finalizers ?? []).length > 0;
    if (!kept && (gracePeriodSeconds === 0 || !this.#endsGracefully(target, stored))) {
      this.#commit('DELETED', target.collection, key, { ...stored });
      return { kind: 'Status', apiVersion: 'v1', metadata: {}, status: 'Success' };
    }
    if (stored.metadata.deletionTimestamp !== undefined) return stored;
    const metadata = { ...stored.metadata, deletionTimestamp: formatTime(this.#clock.now()) };
    return this.#commit('MODIFIED', target.collection, key, { ...stored, metadata });
  }

  #endsGracefully({ resource, group }: Target, { spec, status }: UnstructuredObject): boolean {
    if (!this.podsEndGracefully || resource !== 'pods' || group !== '') return false;
    const { nodeName } = (spec ?? {}) as { readonly nodeName?: string };
    const { phase } = (status ?? {}) as { readonly phase?: string };
    return nodeName !== undefined && phase !== 'Succeeded' && phase !== 'Failed';
  }

  #create(target: Target, object: UnstructuredObject): UnstructuredObject {
    const name = object.metadata.name ?? `${object.metadata.generateName}${this.#revision}`;
    const key = `${target.collection}/${target.namespace}/${name}`;
    if (this.#objects.has(key)) throw newAlreadyExists(target, name);
    const metadata = {
      ...object.metadata,
      name,
      ...(target.namespace === '' ? {} : { namespace: target.namespace }),
      uid: `uid-${this.#revision + 1}`,
    };
    return this.#commit('ADDED', target.collection, key, { ...object, metadata });
  }

  #commit(type: Change['type'], collection: string, key: string, changed: UnstructuredObject): UnstructuredObject {
    const revision = ++this.#revision;
    const object = { ...changed, metadata: { ...changed.metadata, resourceVersion: String(revision) } };
    if (type === 'DELETED') this.#objects.delete(key);
    else this.#objects.set(key, object);
    const change: Change = { revision, type, collection, object };
    this.#log.push(change);
    if (this.#held === undefined) for (const watcher of this.#watchers) deliver(watcher, change);
    else this.#held.push(change);
    this.#nextWrite.resolve();
    this.#nextWrite = Promise.withResolvers();
    return object;
  }

  #list(target: Target, { query }: FakeRequest, response: ServerResponse): void {
    const limit = Number(query.get('limit') ?? 0);
    const token = query.get('continue');
    const [revision = this.#revision, offset = 0] = token === null ? [] : token.split('.').map(Number);
    const snapshot = `${target.collection}/${target.namespace} ${revision}`;
    const all = token === null ? this.#matching(target) : this.#snapshots.get(snapshot);
    if (all === undefined) throw newExpired('The provided continue parameter is too old');
    const end = limit === 0 ? all.length : offset + limit;
    const more = end < all.length;
    if (more) this.#snapshots.set(snapshot, all);
    respond(response, 200, {
      kind: 'List',
      apiVersion: 'v1',
      metadata: { resourceVersion: String(revision), ...(more ? { continue: `${revision}.${end}` } : {}) },
      items: all.slice(offset, end),
    });
  }

  #matching({ collection, namespace }: Target): readonly UnstructuredObject[] {
    return [...this.#objects]
      .filter(([key]) => key.startsWith(namespace === '' ? `${collection}/` : `${collection}/${namespace}/`))
      .map(([, object]) => object);
  }

  #watch(target: Target, { query }: FakeRequest, response: ServerResponse): void {
    const from = Number(query.get('resourceVersion') ?? 0);
    if (from < this.#compacted) throw newExpired(`too old resource version: ${from} (${this.#compacted})`);
    response.writeHead(200, { 'content-type': 'application/json' });
    response.flushHeaders();
    const watcher: Watcher = { collection: target.collection, namespace: target.namespace, response };
    for (const change of this.#log) if (change.revision > from) deliver(watcher, change);
    this.#watchers.add(watcher);
    response.on('close', () => this.#watchers.delete(watcher));
  }
}

function deliver({ collection, namespace, response }: Watcher, { type, object, ...change }: Change): void {
  if (change.collection !== collection) return;
  if (namespace !== '' && object.metadata.namespace !== namespace) return;
  response.write(`${JSON.stringify({ type, object })}\n`);
}

/** A status update of a Deployment also writes its annotations, which its controller relies on. */
function withStatusOf({ status, metadata }: UnstructuredObject, stored: UnstructuredObject): UnstructuredObject {
  const { annotations } = metadata;
  if (stored.kind !== 'Deployment' || annotations === undefined) return { ...stored, status };
  return { ...stored, status, metadata: { ...stored.metadata, annotations } };
}

function respond(response: ServerResponse, code: number, body: unknown): void {
  response.writeHead(code, { 'content-type': 'application/json' });
  response.end(JSON.stringify(body));
}

function parsePath(path: string): Target {
  const parts = path.split('/').slice(1).map(decodeURIComponent);
  const [group, version, rest] =
    parts[0] === 'api' ? ['', parts[1], parts.slice(2)] : [parts[1] ?? '', parts[2], parts.slice(3)];
  const namespaced = rest[0] === 'namespaces' && rest.length > 2;
  const [resource = '', name = '', subresource = ''] = namespaced ? rest.slice(2) : rest;
  const namespace = namespaced ? (rest[1] ?? '') : '';
  return {
    group,
    collection: `${group}/${version}/${resource}`,
    version: version ?? '',
    resource,
    namespace,
    name,
    subresource,
  };
}

function patched(target: Target, stored: UnstructuredObject, { body, headers }: FakeRequest): UnstructuredObject {
  const document = stored as unknown as JsonObject;
  const model = findResource(target)?.model;
  const strategic = headers['content-type']?.startsWith(patchTypes.strategicMerge) === true && model !== undefined;
  const result = strategic ? applyStrategicMergePatch(document, body, model) : applyMergePatch(document, body);
  return result as unknown as UnstructuredObject;
}
