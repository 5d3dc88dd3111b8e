/** Calls webhooks by URL or by Service. A Service's serving certificate must be valid for `NAME.NAMESPACE.svc`. */
import { once } from 'node:events';
import { posix } from 'node:path';
import { BoundedMap, getOrInsert, type Model, parseJson } from '@naru/api';
import { request, type Agent, type Dispatcher } from 'undici';
import { responseText, startTimeout, type RestClientMetrics, type VirtualTime } from '@naru/component';
import { lenientAgent } from '@naru/component/lenient-agent';
import type { StoredObjects } from '../cache/stored-objects.ts';
import { originOf, ServiceResolver, type ServiceResolverOptions } from './service-resolver.ts';
import { verifyingConnector } from './verifying-connector.ts';

export type WebhookClientConfig = Model<'AdmissionregistrationV1WebhookClientConfig'>;

/** Maximum cached connection pools. There is one per CA bundle and server name. */
const AGENTS_MAX = 64;
const RESPONSE_BYTES_MAX = 3 * 1024 * 1024;
const DEFAULT_PORT = 443;
/** The requests of one call, including redirects, as in Go's HTTP client. */
const REQUESTS_MAX = 10;
/** The redirects that are followed, and whether each repeats the POST. The others continue with a GET. */
const redirects: Readonly<Record<number, boolean>> = { 301: false, 302: false, 303: false, 307: true, 308: true };

interface Target {
  /** The Host header, as `NAME:PORT`. */
  readonly host: string;
  readonly serverName: string;
  /** Path and query. */
  readonly path: string;
  /** Resolves the origin to connect to. @throws StatusError. */
  readonly origin: () => string;
}

interface Call {
  readonly config: WebhookClientConfig;
  readonly target: Target;
  readonly body: string;
  readonly signal: AbortSignal;
}

interface Answer extends Pick<Dispatcher.ResponseData, 'statusCode' | 'body'> {
  /** Whether a redirect led to another origin than the webhook's. */
  readonly isForeign: boolean;
}

interface WebhookClientOptions extends Omit<ServiceResolverOptions, 'store'> {
  readonly uuid: () => string;
  readonly now: () => number;
  readonly metrics?: RestClientMetrics | undefined;
  readonly virtualTime?: VirtualTime | undefined;
}

export class WebhookClient {
  /** Returns the UID for a new AdmissionReview or ConversionReview. */
  readonly newReviewUid: () => string;
  readonly #routing: Omit<ServiceResolverOptions, 'store'>;
  readonly #now: () => number;
  readonly #virtualTime: VirtualTime | undefined;
  readonly #metrics: RestClientMetrics | undefined;
  readonly #agents = new BoundedMap<string, Agent>(AGENTS_MAX, (agent) => void agent.close());
  readonly #calls = new Set<AbortController>();
  #interruption: Error | undefined;

  constructor({ uuid, now, virtualTime, metrics, ...routing }: WebhookClientOptions) {
    this.#metrics = metrics;
    this.#now = now;
    this.#virtualTime = virtualTime;
    this.newReviewUid = uuid;
    this.#routing = routing;
  }

  /** Posts JSON to a webhook and returns the parsed response. @throws Error with upstream's wording if the call fails. */
  async post(
    config: WebhookClientConfig,
    body: unknown,
    options: { readonly store: StoredObjects; readonly timeoutMs: number },
  ): Promise<unknown> {
    const { store, timeoutMs } = options;
    const target = this.#targetOf(config, store);
    const url = `https://${target.host}${target.path}${target.path.includes('?') ? '&' : '?'}timeout=${timeoutMs / 1000}s`;
    using _ = this.#virtualTime?.begin({ description: `webhook call to ${url}` });
    const [json, begunMs] = [JSON.stringify(body), this.#now()];
    let answer: Answer | undefined;
    let text: string | undefined;
    const call = new AbortController();
    this.#calls.add(call);
    const cancelTimeout = startTimeout(timeoutMs, () => call.abort(new Error('context deadline exceeded')));
    try {
      if (this.#interruption !== undefined) throw this.#interruption;
      const { signal } = call;
      // undici ignores the signal until it has a connection.
      const aborted = once(signal, 'abort').then(() => Promise.reject(signal.reason as Error));
      answer = await Promise.race([aborted, this.#follow(new URL(url), { config, target, body: json, signal })]);
      text = await responseText(answer.body, RESPONSE_BYTES_MAX, 'the response is too large');
    } catch (error) {
      throw new Error(`Post ${JSON.stringify(url)}: ${reasonOf(error)}`, { cause: error });
    } finally {
      cancelTimeout();
      this.#calls.delete(call);
      const cost = {
        seconds: Math.max(0, this.#now() - begunMs) / 1000,
        requestBytes: Buffer.byteLength(json),
        responseBytes: text === undefined ? undefined : Buffer.byteLength(text),
      };
      this.#metrics?.record({ host: target.host, method: 'POST', statusCode: answer?.statusCode, cost });
    }
    // Errors reach the API's clients, so they never quote another server that the webhook redirected to.
    const { statusCode, isForeign } = answer;
    // The successes of client-go. Web frameworks often answer a POST with 201.
    if (statusCode < 200 || statusCode > 206)
      throw new Error(text === '' || isForeign ? `unexpected status code ${statusCode}` : text.trim());
    try {
      return parseJson(text);
    } catch (error) {
      const why = isForeign ? 'invalid JSON' : (error as Error).message;
      throw new Error(`couldn't get version/kind; json parse error: ${why}`, { cause: error });
    }
  }

  /** Fails the calls in flight with `reason`, and new calls too until the result is disposed. */
  interrupt(reason: Error): Disposable {
    this.#interruption = reason;
    for (const call of this.#calls) call.abort(reason);
    return { [Symbol.dispose]: () => (this.#interruption = undefined) };
  }

  /** Sends the request, and follows redirects. */
  async #follow(first: URL, { config, target, body, signal }: Call): Promise<Answer> {
    let [url, isPost] = [first, true];
    for (let i = 0; i < REQUESTS_MAX; i++) {
      const isForeign = url.origin !== first.origin;
      const serverName = config.service === undefined ? serverNameOf(url) : target.serverName;
      const {
        statusCode,
        headers,
        body: received,
      } = await request(`${isForeign ? url.origin : target.origin()}${url.pathname}${url.search}`, {
        method: isPost ? 'POST' : 'GET',
        headers: {
          ...(isPost && { 'content-type': 'application/json' }),
          accept: 'application/json',
          host: isForeign ? url.host : target.host,
        },
        body: isPost ? body : null,
        signal,
        dispatcher: this.#agentOf(config.caBundle, serverName),
      });
      const [repeatsPost, { location }] = [redirects[statusCode], headers];
      if (repeatsPost === undefined || typeof location !== 'string') return { statusCode, body: received, isForeign };
      await received.dump();
      url = new URL(location, url);
      isPost &&= repeatsPost;
    }
    throw new Error(`stopped after ${REQUESTS_MAX} redirects`);
  }

  #targetOf({ url, service }: WebhookClientConfig, store: StoredObjects): Target {
    if (service === undefined) {
      const parsed = new URL(url ?? '');
      if (parsed.protocol !== 'https:') throw new Error(`the scheme of ${JSON.stringify(url)} must be https`);
      const { host, pathname, search, origin } = parsed;
      return { host, serverName: serverNameOf(parsed), path: `${cleanPath(pathname)}${search}`, origin: () => origin };
    }
    const { namespace, name, path = '/', port = DEFAULT_PORT } = service;
    const serverName = `${name}.${namespace}.svc`;
    const resolver = new ServiceResolver({ ...this.#routing, store });
    return {
      host: `${serverName}:${port}`,
      serverName,
      path: cleanPath(path),
      origin: () => originOf(resolver.resolve({ namespace, name, port })),
    };
  }

  #agentOf(caBundle: string | undefined, serverName: string): Agent {
    const key = `${serverName} ${caBundle ?? ''}`;
    return getOrInsert(this.#agents, key, () => {
      const ca = Buffer.from(caBundle ?? '', 'base64').toString();
      return lenientAgent(verifyingConnector({ ca, serverName, now: this.#now }));
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#agents.values()].map(async (agent) => await agent.destroy()));
    this.#agents.clear();
  }
}

const serverNameOf = ({ hostname }: URL): string => hostname.replace(/^\[(.*)\]$/u, '$1');

/** Removes repeated and trailing slashes, as upstream's client does. A Go server would redirect such a path. */
function cleanPath(path: string): string {
  return posix.resolve('/', path);
}

export function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause instanceof Error ? error.cause.message : error.message;
}
