import {
  buildInfo,
  confirmPid,
  healthEndpoints,
  healthMetricsOf,
  MEMORY_BUDGET_PATH,
  runHealthChecks,
  type BudgetUsage,
  type HealthCheck,
  type HealthEndpoint,
} from '@naru/component';
import type { HttpResponse } from '@naru/component/http2';
import type { Registry } from 'prom-client';
import type { ApiDocuments } from './api-documents.ts';
import type { ApiRequest, ApiResponse, PathRequest } from '../api-request.ts';
import { plainText, writeNotFound } from '../api-responder.ts';
import { trimSlashes } from '../../request/request-info.ts';
import { noSuchResource, verbNotAllowed } from './request-checks.ts';

const ISSUER_PATH = '/.well-known/openid-configuration';
const KEYS_PATH = '/openid/v1/jwks';

interface NonResourceHandlerOptions {
  readonly documents: ApiDocuments;
  readonly metrics: Registry;
  readonly budget: { usage(): BudgetUsage } | undefined;
  /** HOST:PORT, as advertised to clients. */
  readonly address: () => string;
  readonly checks: (endpoint: HealthEndpoint) => ReadonlyMap<string, HealthCheck>;
  /** The state of priority and fairness; undefined for a path that has none. */
  readonly dumpFlowControl: (path: string, query: URLSearchParams) => string | undefined;
  /** The document of the aggregated server behind `/apis/GROUP/VERSION`, if there is one. */
  readonly remoteOpenApiV3: (path: string) => Promise<unknown>;
  /** Undefined when ServiceAccount tokens have no issuer to discover. */
  readonly issuerDiscovery:
    | ((keysUrl: string) => { readonly configuration: string; readonly keys: string })
    | undefined;
}

/** Answers the paths that name no resource: discovery, OpenAPI, health, metrics, version and the token issuer. */
export class NonResourceHandler {
  readonly #options: NonResourceHandlerOptions;

  constructor(options: NonResourceHandlerOptions) {
    this.#options = options;
  }

  /** Serves discovery requests under `/api` and `/apis`. */
  discover({ info, raw, response }: ApiRequest): ApiResponse {
    const { documents, address } = this.#options;
    if (info.verb !== 'get' && info.verb !== 'head') throw verbNotAllowed();
    if (documents.serveAggregated(info.path, raw, response)) return { type: 'streamed' };
    const value = documents.discovery(info.path, address());
    if (value === undefined) {
      const [, root = '', group = ''] = info.path.split('/');
      const isKnown =
        root === 'api' || (group !== '' && documents.discovery(`/apis/${group}`, address()) !== undefined);
      if (isKnown) throw noSuchResource();
      writeNotFound(response);
      return { type: 'streamed' };
    }
    // The Accept header can also select aggregated discovery at this path.
    if (info.path === '/apis') response.setHeader('vary', 'Accept');
    return { type: 'value', code: 200, value };
  }

  /** Serves the paths outside `/api` and `/apis`. @returns false if there is no such path */
  async handle(request: PathRequest): Promise<boolean> {
    const { checks, metrics, budget, dumpFlowControl } = this.#options;
    const { info, query, response } = request;
    const { path } = info;
    const [, root = '', ...rest] = path.split('/');
    switch (root) {
      case '':
        if (path !== '/') return false;
        response.setHeader('content-type', 'application/json');
        response.end(JSON.stringify({ paths: this.#paths() }, undefined, 2));
        return true;
      case 'healthz':
      case 'livez':
      case 'readyz': {
        const answer = await runHealthChecks({ endpoint: root, check: rest.join('/'), query }, checks(root), metrics);
        if (answer === undefined) return false;
        confirmPid(request.raw, response);
        response.writeHead(answer.code, plainText);
        response.end(answer.text);
        return true;
      }
      case '.well-known':
      case 'openid':
        return this.#serveIssuer(`/${trimSlashes(path)}`, response);
      case 'openapi':
        return await this.#serveOpenApi(request);
      case 'debug': {
        const text = dumpFlowControl(path, query);
        if (text !== undefined) response.writeHead(200, plainText).end(text);
        return text !== undefined;
      }
      case 'metrics': {
        const registry = path === '/metrics/slis' ? healthMetricsOf(metrics).registry : metrics;
        response.setHeader('content-type', registry.contentType);
        response.end(await registry.metrics());
        return true;
      }
      case MEMORY_BUDGET_PATH.slice(1):
        if (budget === undefined || path !== MEMORY_BUDGET_PATH) return false;
        response.setHeader('content-type', 'application/json');
        response.end(JSON.stringify(budget.usage()));
        return true;
      case 'version':
        response.setHeader('content-type', 'application/json');
        response.end(JSON.stringify(buildInfo(), undefined, 2));
        return true;
      default:
        return false;
    }
  }

  /** The paths that `/` lists. */
  #paths(): readonly string[] {
    const health = healthEndpoints.flatMap((endpoint) => [
      `/${endpoint}`,
      ...[...this.#options.checks(endpoint).keys()].map((check) => `/${endpoint}/${check}`),
    ]);
    const issuer = this.#options.issuerDiscovery === undefined ? [] : [ISSUER_PATH, KEYS_PATH];
    const others = ['/metrics', '/metrics/slis', '/openapi/v2', '/openapi/v3', '/openapi/v3/', '/version'];
    return [...this.#options.documents.paths(), ...health, ...issuer, ...others].toSorted();
  }

  async #serveOpenApi(request: PathRequest): Promise<boolean> {
    const { info, response } = request;
    const remote = /^\/openapi\/v3(\/apis\/.+)$/u.exec(info.path)?.[1];
    const document = remote === undefined ? undefined : await this.#options.remoteOpenApiV3(remote);
    if (document === undefined) return await this.#options.documents.serveOpenApi(request);
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify(document));
    return true;
  }

  /** Serves the OIDC discovery document and JWKS for ServiceAccount tokens. */
  #serveIssuer(path: string, response: HttpResponse): boolean {
    const discovery = this.#options.issuerDiscovery?.(`https://${this.#options.address()}${KEYS_PATH}`);
    const isKeys = path === KEYS_PATH;
    if (discovery === undefined || (!isKeys && path !== ISSUER_PATH)) return false;
    response.setHeader('content-type', isKeys ? 'application/jwk-set+json' : 'application/json');
    response.setHeader('cache-control', 'public, max-age=3600');
    response.end(isKeys ? discovery.keys : discovery.configuration);
    return true;
  }
}
