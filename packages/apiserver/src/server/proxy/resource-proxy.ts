/** The reverse proxy for `pods/proxy`, `services/proxy` and `nodes/proxy` (k8s.io/apimachinery/pkg/util/proxy). */
import { Transform } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGunzip, createGzip } from 'node:zlib';
import { newStatusError } from '@naru/api';
import { formatHostPort, RenewedConnections, type DynamicTls } from '@naru/component';
import type { HttpRequest, HttpResponse } from '@naru/component/http2';
import { Agent, type Dispatcher } from 'undici';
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

const proxiedPath =
  /^(?<prefix>\/api\/v1\/(?:namespaces\/[^/]+\/)?(?:pods|services|nodes)\/[^/]+\/proxy)(?<rest>\/[^?]*)?(?<query>\?.*)?$/u;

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

/** Creates the connection pool for kubelets. */
export function kubeletConnections(tls: DynamicTls, timeout: number): RenewedConnections<Agent> {
  return new RenewedConnections(
    tls,
    (current) => new Agent({ connect: { ...backendTlsOptions(current), timeout }, ...noTimeouts }),
  );
}

export class ResourceProxy implements AsyncDisposable {
  readonly #options: ResourceProxyOptions;
  readonly #targets: ProxyTargets;
  readonly #kubelets: RenewedConnections<Agent>;
  /** The pool for all other backends. Their certificates are not verified, as upstream. */
  readonly #others: Agent;

  constructor(options: ResourceProxyOptions) {
    this.#options = options;
    this.#targets = new ProxyTargets(options);
    const { tls, connectTimeoutMs } = options;
    this.#kubelets = kubeletConnections(tls, connectTimeoutMs);
    this.#others = new Agent({ connect: { rejectUnauthorized: false, timeout: connectTimeoutMs }, ...noTimeouts });
  }

  /** Proxies a request and streams the backend's response. @throws StatusError before anything is written. */
  async proxy({ info, raw, response }: ApiRequest): Promise<void> {
    const { prefix = '', rest = '', query = '' } = proxiedPath.exec(raw.url ?? '')?.groups ?? {};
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
      const { tls } = this.#options;
      const refusal = await this.#options.tunnels.join(`${origin}${path}`, raw, response, {
        headers,
        tls: target.isKubelet ? tls.current : {},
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
