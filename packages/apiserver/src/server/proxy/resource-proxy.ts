/** The reverse proxy for `pods/proxy`, `services/proxy` and `nodes/proxy` (k8s.io/apimachinery/pkg/util/proxy). */
import { posix } from 'node:path';
import { Transform } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGunzip, createGzip } from 'node:zlib';
import { newStatusError } from '@naru/api';
import { formatHostPort, RenewedConnections, type DynamicTls } from '@naru/component';
import type { HttpRequest, HttpResponse } from '@naru/component/http2';
import { lenientAgent } from '@naru/component/lenient-agent';
import { Agent, buildConnector, type Dispatcher } from 'undici';
import type { RequestInfo } from '../../request/request-info.ts';
import type { ApiRequest } from '../api-request.ts';
import {
  forwardedResponseHeaders,
  forwardedBody,
  forwardedHeaders,
  proxiedUrl,
  type ForwardOptions,
  type ProxyMapping,
} from './forwarded-headers.ts';
import { HtmlLinks } from './html-links.ts';
import { ProxyTargets, type ProxyTarget, type ProxyTargetsOptions } from './proxy-target.ts';
import { backendTlsOptions, type UpgradeTunnels } from './upgrade-tunnels.ts';

export interface ResourceProxyOptions extends ProxyTargetsOptions, Pick<ForwardOptions, 'isIdentityHeader'> {
  /** The API server's kubelet client credentials. They are never presented to other backends. */
  readonly tls: DynamicTls;
  readonly connectTimeoutMs: number;
  readonly tunnels: UpgradeTunnels;
}

/** Escapes a decoded path as Go's net/url does. */
const escapePath = (path: string): string =>
  encodeURI(path).replaceAll(/[!'()*?#]/gu, (each) => `%${each.charCodeAt(0).toString(16).toUpperCase()}`);

/**
 * Splits a request's path into the proxy's own part and the backend's. As upstream, the latter is decoded and cleaned: generated
 * clients send the path `a/b` as `a%2Fb`.
 */
function splitPath({ path, isInNamespace, namespace, resource, name, rest }: RequestInfo): readonly [string, string] {
  const prefix = `/api/v1/${isInNamespace ? `namespaces/${namespace}/` : ''}${resource}/${name}/proxy`;
  const slash = path.endsWith('/') ? '/' : '';
  return [escapePath(prefix), escapePath(rest === '' ? slash : posix.join('/', rest, slash))];
}

/** Proxied requests are long-running, so undici's timeouts are disabled. */
const noTimeouts = { headersTimeout: 0, bodyTimeout: 0 };

/** Returns the streams that rewrite an HTML response's links to go through the proxy. Other responses get none. */
function linkFilters(
  headers: Readonly<Record<string, string | string[]>>,
  mapping: ProxyMapping,
): readonly NodeJS.ReadWriteStream[] {
  const encoding = headers['content-encoding'] ?? '';
  if (!/^text\/html\s*(?:;|$)/iu.test(String(headers['content-type'])) || headers['location'] !== undefined) return [];
  const links = new HtmlLinks((url) => proxiedUrl(url, mapping));
  // latin1 round-trips every byte, whatever the page's real encoding is.
  const filter = new Transform({
    transform: (chunk: Buffer, _encoding, done) =>
      done(null, Buffer.from(links.push(chunk.toString('latin1')), 'latin1')),
    flush: (done) => done(null, Buffer.from(links.end(), 'latin1')),
  });
  if (encoding === '') return [filter];
  return encoding === 'gzip' ? [createGunzip(), filter, createGzip()] : [];
}

/** Creates a connection pool for kubelets. */
export function kubeletConnections(
  tls: DynamicTls,
  timeout: number,
  overrides: { readonly rejectUnauthorized?: false } = {},
): RenewedConnections<Agent> {
  return new RenewedConnections(
    tls,
    (current) => new Agent({ connect: { ...backendTlsOptions(current), ...overrides, timeout }, ...noTimeouts }),
  );
}

export class ResourceProxy implements AsyncDisposable {
  readonly #options: ResourceProxyOptions;
  readonly #targets: ProxyTargets;
  readonly #kubelets: RenewedConnections<Agent>;
  /** The pool for all other backends. Their certificates are not verified, as upstream. */
  readonly #others: Agent;
  readonly #connectForUpgrade: buildConnector.connector;

  constructor(options: ResourceProxyOptions) {
    this.#options = options;
    this.#targets = new ProxyTargets(options);
    const { tls, connectTimeoutMs } = options;
    this.#kubelets = kubeletConnections(tls, connectTimeoutMs);
    const connection = { rejectUnauthorized: false, timeout: connectTimeoutMs };
    this.#others = lenientAgent(connection, noTimeouts);
    this.#connectForUpgrade = buildConnector({ ...connection, allowH2: false });
  }

  /** Proxies a request and streams the backend's response. @throws StatusError before anything is written. */
  async proxy({ info, raw, response }: ApiRequest): Promise<void> {
    const [prefix, rest] = splitPath(info);
    const { url = '' } = raw;
    const query = url.includes('?') ? url.slice(url.indexOf('?')) : '';
    if (rest === '' && (raw.method === 'GET' || raw.method === 'HEAD')) {
      response.writeHead(301, { location: `${prefix}/${query}` }).end();
      return;
    }
    const target = await this.#targets.find(info.resource, info.namespace, info.name);
    const origin = `${target.scheme}://${formatHostPort(target)}`;
    const path = `${rest === '' ? '/' : rest}${query}`;
    const headers = forwardedHeaders(raw, {
      uri: `${prefix}${rest}`,
      isIdentityHeader: this.#options.isIdentityHeader,
    });
    if (raw.headers.upgrade !== undefined) {
      const refusal = await this.#options.tunnels.join(`${origin}${path}`, raw, response, {
        headers,
        connect: target.isKubelet ? undefined : this.#connectForUpgrade,
      });
      if (refusal === undefined) return;
      response.writeHead(refusal.code, { 'content-type': 'text/plain; charset=utf-8' }).end(refusal.text);
      return;
    }
    const answer = await this.#request(target, { origin, path, headers, body: forwardedBody(raw) }, raw, response);
    const mapping = { prefix, origin, host: raw.headers.host ?? '' };
    const responseHeaders = forwardedResponseHeaders(answer.headers, mapping);
    const filters = raw.method === 'HEAD' ? [] : linkFilters(responseHeaders, mapping);
    // Rewriting links changes the length.
    if (filters.length > 0) delete responseHeaders['content-length'];
    response.writeHead(answer.statusCode, responseHeaders);
    // If the client or the backend disconnects mid-response, it is too late to send an error.
    await pipeline([answer.body, ...filters, response]).catch(() => response.destroy());
  }

  async #request(
    target: ProxyTarget,
    request: { origin: string; path: string; headers: Record<string, string | string[]>; body: HttpRequest | null },
    raw: HttpRequest,
    response: HttpResponse,
  ): Promise<Dispatcher.ResponseData> {
    const abort = new AbortController();
    response.once('close', () => abort.abort());
    const method = raw.method ?? 'GET';
    try {
      const agent = target.isKubelet ? this.#kubelets.current : this.#others;
      return await agent.request({ ...request, method, signal: abort.signal });
    } catch (error) {
      const message = `error trying to reach service: ${(error as Error).message}`;
      throw newStatusError('ServiceUnavailable', message, undefined, { cause: error });
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#kubelets[Symbol.asyncDispose](), this.#others.destroy()]);
  }
}
