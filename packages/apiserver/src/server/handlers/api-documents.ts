/** Serves the discovery and OpenAPI documents. The large ones are built on first request and cached as bytes. */
import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  aggregatedDiscoveryDocument,
  apiGroupDocument,
  apiGroupListDocument,
  apiResourceListDocument,
  apiVersionsDocument,
  getOrInsert,
  isBuiltIn,
  type JsonObject,
  openApiV2Document,
  openApiV3Document,
  openApiV3Index,
  openApiV3Path,
  type Resource,
} from '@naru/api';
import type { HttpRequest, HttpResponse } from '@naru/component/http2';
import type { Steps } from '@naru/component';
import { serverWork } from '../../long-work/server-work.ts';
import type { PathRequest } from '../api-request.ts';
import {
  mergeAggregated,
  mergeGroup,
  mergeGroupList,
  mergeOpenApiV3Index,
  remoteOpenApiV2,
  type RemoteGroupVersion,
} from './merged-documents.ts';
import { bytesSteps } from './list-response.ts';
import { acceptClauses } from '../negotiation/negotiation.ts';
import { encodeOpenApi, v2Json, v2Protobuf, v3Json, type EncodedDocument } from './openapi-encoding.ts';
import { trimSlashes } from '../../request/request-info.ts';

const aggregatedMediaType = 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList';
const openApiV2Protobuf = 'application/com.github.proto-openapi.spec.v2.v1.0+protobuf';
/** Content types of `/openapi/v2` by Accept media type. A wildcard selects JSON. */
const openApiV2Types: ReadonlyMap<string, string> = new Map([
  ['application/json', 'application/json'],
  ['application/com.github.proto-openapi.spec.v2@v1.0+protobuf', openApiV2Protobuf],
  [openApiV2Protobuf, openApiV2Protobuf],
]);

interface ApiDocumentsOptions {
  readonly resources: () => readonly Resource[];
  /** Returns the group versions of extension API servers. */
  readonly remotes: () => readonly RemoteGroupVersion[];
  /** The Kubernetes version, such as `v1.36.0`. */
  readonly version: string;
}

export class ApiDocuments {
  readonly #options: ApiDocumentsOptions;
  readonly #aggregated = new Map<string, EncodedDocument>();
  readonly #openApi = new Map<string, Promise<EncodedDocument>>();
  /** The builds in progress, including those that were invalidated. */
  readonly #building = new Map<string, Promise<EncodedDocument>>();
  #resources: readonly Resource[] | undefined;

  constructor(options: ApiDocumentsOptions) {
    this.#options = options;
  }

  /** Discards the cached documents after the served resources changed. */
  invalidate(): void {
    this.#aggregated.clear();
    this.#openApi.clear();
    this.#resources = undefined;
  }

  #all(): readonly Resource[] {
    return (this.#resources ??= this.#options.resources());
  }

  /** The discovery document at `/api`, `/apis`, `/apis/G`, `/api/V` or `/apis/G/V`; undefined: there is none. */
  discovery(path: string, serverAddress: string): object | undefined {
    const resources = this.#all();
    const [root, first, second, ...more] = trimSlashes(path).split('/');
    if (more.length > 0 || first === '') return undefined;
    if (root === 'api') {
      if (first === undefined) return apiVersionsDocument(resources, serverAddress);
      return second === undefined ? apiResourceListDocument(resources, { group: '', version: first }) : undefined;
    }
    const remotes = this.#options.remotes();
    if (first === undefined) return mergeGroupList(apiGroupListDocument(resources), remotes);
    if (second === undefined) return mergeGroup(first, apiGroupDocument(resources, first), remotes);
    return apiResourceListDocument(resources, { group: first, version: second });
  }

  /** The sorted paths of all discovery documents. */
  paths(): readonly string[] {
    const paths = new Set(['/api', '/apis', '/apis/']);
    for (const { group, version } of [...this.#all(), ...this.#options.remotes()]) {
      if (group !== '') paths.add(`/apis/${group}`);
      paths.add(group === '' ? `/api/${version}` : `/apis/${group}/${version}`);
    }
    return [...paths].toSorted();
  }

  /** Serves aggregated discovery at `/api` or `/apis`. Returns false for other paths, or if the client did not request it. */
  serveAggregated(path: string, request: HttpRequest, response: HttpResponse): boolean {
    const at = path.replace(/\/$/u, '');
    if ((at !== '/api' && at !== '/apis') || !wantsAggregated(request)) return false;
    const document = getOrInsert(this.#aggregated, at, () => {
      const own = aggregatedDiscoveryDocument(this.#all(), at);
      return encodeJson(at === '/api' ? own : mergeAggregated(own, this.#options.remotes()));
    });
    response.setHeader('cache-control', 'public');
    if (beginResponse(request, response, document, aggregatedMediaType)) response.end(document.bytes);
    return true;
  }

  /** Serves `/openapi/v2`, `/openapi/v3` and the v3 group version documents. Returns false if the path has no document. */
  async serveOpenApi({ info, raw: request, response, work }: PathRequest): Promise<boolean> {
    const [, , kind = '', ...rest] = info.path.split('/');
    const isV2 = kind === 'v2' && rest.length === 0;
    if (!isV2 && kind !== 'v3') return false;
    const type = isV2 ? openApiV2TypeOf(request) : 'application/json';
    if (type === undefined) {
      response.writeHead(406, { vary: 'Accept', 'content-length': 0 });
      response.end();
      return true;
    }
    const document = isV2 ? await this.#v2(type) : await this.#v3(rest.join('/'));
    if (document === undefined) return false;
    // The request may have timed out during the build.
    if (!response.headersSent && beginResponse(request, response, document, type))
      await work.run(bytesSteps(response, document.bytes));
    return true;
  }

  async #v2(type: string): Promise<EncodedDocument> {
    const format = type === openApiV2Protobuf ? v2Protobuf : v2Json;
    return await this.#cached(`v2 ${type}`, encodeOpenApi(this.#v2Parts(), format));
  }

  *#v2Parts(): Generator<JsonObject> {
    for (const resource of this.#all()) yield openApiV2Document([resource], this.#options);
    for (const remote of this.#options.remotes()) yield remoteOpenApiV2(remote);
  }

  async #v3(path: string): Promise<EncodedDocument | undefined> {
    if (path === '') return await this.#cached('v3', this.#v3Index());
    if (!this.#all().some((each) => openApiV3Path(each) === path)) return undefined;
    return await this.#cached(`v3 ${path}`, encodeOpenApi(this.#v3Parts(path), v3Json));
  }

  *#v3Parts(path: string): Generator<JsonObject> {
    // The group version may have lost its resources while the build waited.
    yield openApiV3Document([], this.#options);
    for (const each of this.#all()) if (openApiV3Path(each) === path) yield openApiV3Document([each], this.#options);
  }

  *#v3Index(): Steps<EncodedDocument> {
    const documents: { path: string; hash: string }[] = [];
    for (const [path, own] of Map.groupBy(this.#all(), openApiV3Path)) {
      // A document depends only on its resources and the version. Hashing those avoids building every document.
      let hash = this.#options.version;
      for (const resource of own) {
        hash = hashOf(hash + JSON.stringify(resource));
        if (!isBuiltIn(resource)) yield nextTurn();
      }
      documents.push({ path, hash });
    }
    return encodeJson(mergeOpenApiV3Index(openApiV3Index(documents), this.#options.remotes()));
  }

  /** Concurrent requests share a build. A document has one build at a time, which bounds memory while CRDs keep changing. */
  async #cached(key: string, build: Steps<EncodedDocument>): Promise<EncodedDocument> {
    if (!this.#openApi.has(key)) await this.#building.get(key)?.catch(() => undefined);
    const known = this.#openApi.get(key);
    if (known !== undefined) return await known;
    const document = serverWork.run(build);
    this.#openApi.set(key, document);
    this.#building.set(key, document);
    try {
      return await document;
    } catch (error) {
      this.#openApi.delete(key);
      throw error;
    } finally {
      this.#building.delete(key);
    }
  }
}

function encodeJson(document: object): EncodedDocument {
  const bytes = Buffer.from(JSON.stringify(document));
  return { bytes, hash: hashOf(bytes) };
}

function hashOf(content: Buffer | string): string {
  return createHash('sha256').update(content).digest('hex').toUpperCase();
}

/** Sends the headers, and returns whether the body must follow. It need not if the client has the document. */
function beginResponse(
  request: HttpRequest,
  response: HttpResponse,
  { bytes, hash }: EncodedDocument,
  contentType: string,
): boolean {
  const etag = JSON.stringify(hash);
  response.setHeader('etag', etag);
  response.setHeader('vary', 'Accept');
  if (request.headers['if-none-match'] === etag) {
    response.writeHead(304);
    response.end();
    return false;
  }
  response.writeHead(200, { 'content-type': contentType, 'content-length': bytes.length });
  return true;
}

/** Negotiates the content type of `/openapi/v2`. Returns undefined if none is acceptable. */
function openApiV2TypeOf({ headers }: HttpRequest): string | undefined {
  for (const { type } of acceptClauses(headers.accept ?? '*/*')) {
    if (type === '*/*' || type === 'application/*') return 'application/json';
    const chosen = openApiV2Types.get(type);
    if (chosen !== undefined) return chosen;
  }
  return undefined;
}

/** Whether the Accept header prefers aggregated discovery. */
function wantsAggregated(request: HttpRequest): boolean {
  for (const { type, parameters } of acceptClauses(request.headers.accept ?? '')) {
    if (type !== 'application/json' && type !== '*/*' && type !== 'application/*') continue;
    const { g, v, as } = parameters;
    if (as === undefined) return false;
    if (g === 'apidiscovery.k8s.io' && v === 'v2' && as === 'APIGroupDiscoveryList') return true;
  }
  return false;
}
