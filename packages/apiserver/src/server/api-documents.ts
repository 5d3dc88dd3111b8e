/** Serves the discovery and OpenAPI documents. The large ones are built on first request and cached as bytes. */
import { createHash } from 'node:crypto';
import {
  aggregatedDiscoveryDocument,
  apiGroupDocument,
  apiGroupListDocument,
  apiResourceListDocument,
  apiVersionsDocument,
  openApiV2Document,
  openApiV3Document,
  openApiV3Index,
  openApiV3Path,
  type Resource,
} from '@naru/api';
import type { HttpRequest, HttpResponse } from '@naru/component/http2';
import {
  mergeAggregated,
  mergeGroup,
  mergeGroupList,
  mergeOpenApiV2,
  mergeOpenApiV3Index,
  type RemoteGroupVersion,
} from './merged-documents.ts';
import { encodeOpenApiV2 } from '../protobuf/openapi-v2-document.ts';
import { acceptClauses } from './negotiation/negotiation.ts';

/** An encoded document and its hash, which is the ETag. */
interface CachedDocument {
  readonly bytes: Buffer;
  readonly hash: string;
}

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
  readonly #cache = new Map<string, CachedDocument>();
  #resources: readonly Resource[] | undefined;

  constructor(options: ApiDocumentsOptions) {
    this.#options = options;
  }

  /** Discards the cached documents after the served resources changed. */
  invalidate(): void {
    this.#cache.clear();
    this.#resources = undefined;
  }

  #all(): readonly Resource[] {
    return (this.#resources ??= this.#options.resources());
  }

  /** The discovery document at `/api`, `/apis`, `/apis/G`, `/api/V` or `/apis/G/V`; undefined: there is none. */
  discovery(path: string, serverAddress: string): object | undefined {
    const resources = this.#all();
    const [root, first, second, ...more] = path.split('/').filter((each) => each !== '');
    if (more.length > 0) return undefined;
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
    const cached = this.#cached(`aggregated ${at}`, () => {
      const own = aggregatedDiscoveryDocument(this.#all(), at);
      return at === '/api' ? own : mergeAggregated(own, this.#options.remotes());
    });
    response.setHeader('cache-control', 'public');
    send(request, response, cached, aggregatedMediaType);
    return true;
  }

  /** Serves `/openapi/v2`, `/openapi/v3` and the v3 group version documents. Returns false if the path has no document. */
  serveOpenApi(path: string, request: HttpRequest, response: HttpResponse): boolean {
    const { version } = this.#options;
    const resources = this.#all();
    const [, , kind = '', ...rest] = path.split('/');
    if (kind === 'v2' && rest.length === 0) {
      this.#serveOpenApiV2(request, response);
      return true;
    }
    if (kind !== 'v3') return false;
    const below = rest.join('/');
    if (below === '') {
      send(
        request,
        response,
        this.#cached('v3', () => this.#index()),
        'application/json',
      );
      return true;
    }
    const own = resources.filter((each) => openApiV3Path(each) === below);
    if (own.length === 0) return false;
    const cached = this.#cached(`v3 ${below}`, () => openApiV3Document(own, { version }));
    send(request, response, cached, 'application/json');
    return true;
  }

  #serveOpenApiV2(request: HttpRequest, response: HttpResponse): void {
    const type = openApiV2TypeOf(request);
    if (type === undefined) {
      response.writeHead(406, { vary: 'Accept', 'content-length': 0 });
      response.end();
      return;
    }
    const { remotes, version } = this.#options;
    const make = (): object => mergeOpenApiV2(openApiV2Document(this.#all(), { version }), remotes());
    const cached = this.#cached(`v2 ${type}`, make, type === openApiV2Protobuf ? encodeOpenApiV2 : encodeJson);
    send(request, response, cached, type);
  }

  #index(): object {
    const byPath = Map.groupBy(this.#all(), openApiV3Path);
    // A document depends only on its resources and the version. Hashing those avoids building every document.
    const documents = [...byPath].map(([path, own]) => ({
      path,
      hash: hashOf(JSON.stringify([this.#options.version, own])),
    }));
    return mergeOpenApiV3Index(openApiV3Index(documents), this.#options.remotes());
  }

  #cached(key: string, make: () => object, encode: (document: object) => Buffer = encodeJson): CachedDocument {
    let cached = this.#cache.get(key);
    if (cached === undefined) {
      const bytes = encode(make());
      cached = { bytes, hash: hashOf(bytes) };
      this.#cache.set(key, cached);
    }
    return cached;
  }
}

function encodeJson(document: object): Buffer {
  return Buffer.from(JSON.stringify(document));
}

function hashOf(content: Buffer | string): string {
  return createHash('sha256').update(content).digest('hex').toUpperCase();
}

function send(request: HttpRequest, response: HttpResponse, cached: CachedDocument, contentType: string): void {
  const etag = JSON.stringify(cached.hash);
  response.setHeader('etag', etag);
  response.setHeader('vary', 'Accept');
  if (request.headers['if-none-match'] === etag) {
    response.writeHead(304);
    response.end();
    return;
  }
  response.writeHead(200, { 'content-type': contentType, 'content-length': cached.bytes.length });
  response.end(cached.bytes);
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
