/** Calls webhooks by URL or by Service. A Service's serving certificate must be valid for `NAME.NAMESPACE.svc`. */
import { posix } from 'node:path';
import { parseJson } from '@naru/api';
import { Agent, request } from 'undici';
import type { StoredObjects } from '../cache/stored-objects.ts';
import { originOf, ServiceResolver, type ServiceResolverOptions } from './service-resolver.ts';
import { webhookConnector } from './webhook-connector.ts';

export interface WebhookClientConfig {
  readonly url?: string;
  readonly service?: {
    readonly namespace: string;
    readonly name: string;
    readonly path?: string;
    readonly port?: number;
  };
  /** Base64-encoded PEM CA bundle that verifies the webhook. */
  readonly caBundle?: string;
}

/** Maximum cached connection pools. There is one per CA bundle and server name. */
const AGENTS_MAX = 64;
const RESPONSE_BYTES_MAX = 3 * 1024 * 1024;
const DEFAULT_PORT = 443;

interface Target {
  /** The Host header, as `NAME:PORT`. */
  readonly host: string;
  readonly serverName: string;
  /** Path and query. */
  readonly path: string;
  /** Resolves the origin to connect to. @throws StatusError. */
  readonly origin: () => string;
}

interface WebhookClientOptions extends Omit<ServiceResolverOptions, 'store'> {
  readonly uuid: () => string;
  readonly now: () => number;
}

export class WebhookClient {
  /** Returns the UID for a new AdmissionReview or ConversionReview. */
  readonly newReviewUid: () => string;
  readonly #routing: Omit<ServiceResolverOptions, 'store'>;
  readonly #now: () => number;
  readonly #agents = new Map<string, Agent>();

  constructor({ uuid, now, ...routing }: WebhookClientOptions) {
    this.#now = now;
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
    const { host, serverName, path: plainPath, origin } = this.#targetOf(config, store);
    const path = `${plainPath}${plainPath.includes('?') ? '&' : '?'}timeout=${timeoutMs / 1000}s`;
    let statusCode: number;
    let text: string;
    try {
      const answer = await request(`${origin()}${path}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json', accept: 'application/json', host },
        body: JSON.stringify(body),
        signal: AbortSignal.timeout(timeoutMs),
        dispatcher: this.#agentOf(config.caBundle, serverName),
      });
      statusCode = answer.statusCode;
      text = await readText(answer.body);
    } catch (error) {
      throw new Error(`Post ${JSON.stringify(`https://${host}${path}`)}: ${reasonOf(error)}`, { cause: error });
    }
    if (statusCode !== 200) throw new Error(text === '' ? `unexpected status code ${statusCode}` : text.trim());
    try {
      return parseJson(text);
    } catch (error) {
      throw new Error(`couldn't get version/kind; json parse error: ${(error as Error).message}`, { cause: error });
    }
  }

  #targetOf({ url, service }: WebhookClientConfig, store: StoredObjects): Target {
    if (service === undefined) {
      const parsed = new URL(url ?? '');
      if (parsed.protocol !== 'https:') throw new Error(`the scheme of ${JSON.stringify(url)} must be https`);
      const { host, hostname, pathname, search, origin } = parsed;
      const serverName = hostname.replace(/^\[(.*)\]$/u, '$1');
      return { host, serverName, path: `${cleanPath(pathname)}${search}`, origin: () => origin };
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
    const known = this.#agents.get(key);
    if (known !== undefined) return known;
    if (this.#agents.size >= AGENTS_MAX) {
      const [oldest] = this.#agents.keys();
      if (oldest !== undefined) {
        void this.#agents.get(oldest)?.close();
        this.#agents.delete(oldest);
      }
    }
    const ca = Buffer.from(caBundle ?? '', 'base64').toString();
    const agent = new Agent({ connect: webhookConnector({ ca, serverName, now: this.#now }) });
    this.#agents.set(key, agent);
    return agent;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#agents.values()].map(async (agent) => await agent.destroy()));
    this.#agents.clear();
  }
}

/** Removes repeated and trailing slashes, as upstream's client does. A Go server would redirect such a path. */
function cleanPath(path: string): string {
  return posix.resolve('/', path);
}

async function readText(body: AsyncIterable<unknown>): Promise<string> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of body) {
    const bytes = chunk as Buffer;
    size += bytes.length;
    if (size > RESPONSE_BYTES_MAX) throw new Error('the response is too large');
    chunks.push(bytes);
  }
  return Buffer.concat(chunks).toString();
}

function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error.name === 'TimeoutError') return 'context deadline exceeded';
  return error.cause instanceof Error ? error.cause.message : error.message;
}
