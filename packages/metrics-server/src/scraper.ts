import { nodes, type Node, type Stored } from '@naru/api';
import type { Informer, InformerFactory } from '@naru/client';
import {
  clientTlsOptions,
  formatHostPort,
  RenewedConnections,
  responseText,
  timeoutSignal,
  type Clock,
  type DynamicTls,
  type Logger,
} from '@naru/component';
import { Agent, request } from 'undici';
import { parseResourceMetrics, type NodeSamples, type Sample } from './plan/resource-metrics.ts';
import { usageOf, type Usage } from './plan/usage.ts';

/** Maximum number of concurrent kubelet scrapes. */
const CONCURRENCY = 32;
/** Response size limit, enough for tens of thousands of containers. */
const RESPONSE_BYTES_MAX = 64 << 20;

interface ScraperOptions {
  readonly informers: InformerFactory;
  /** The client certificate and CA for connections to kubelets. */
  readonly tls: DynamicTls;
  readonly insecure: boolean;
  readonly resolutionMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface ContainerUsage {
  readonly name: string;
  readonly usage: Usage;
}

/** Periodically scrapes every kubelet and computes node and container usage from the last two samples. */
export class Scraper implements AsyncDisposable {
  readonly #options: ScraperOptions;
  readonly #nodes: Informer<Node>;
  readonly #connections: RenewedConnections<Agent>;
  /** The latest samples by node, then by NAMESPACE/POD/CONTAINER; the node's own sample has the key ''. */
  readonly #last = new Map<string, ReadonlyMap<string, Sample>>();
  readonly #nodeUsage = new Map<string, Usage>();
  /** Container usage by node, then by NAMESPACE/POD. */
  readonly #podUsage = new Map<string, ReadonlyMap<string, readonly ContainerUsage[]>>();
  #running: Promise<void> | undefined;

  constructor(options: ScraperOptions) {
    this.#options = options;
    this.#nodes = options.informers.informer(nodes);
    this.#connections = new RenewedConnections(
      options.tls,
      (material) =>
        new Agent({
          connect: { ...clientTlsOptions(material), rejectUnauthorized: !options.insecure },
        }),
    );
  }

  /** Whether at least one kubelet has been scraped, or the cluster has no nodes. */
  get hasScraped(): boolean {
    return this.#nodes.hasSynced && (this.#nodes.list().length === 0 || this.#last.size > 0);
  }

  nodeUsage(name: string): Usage | undefined {
    return this.#nodeUsage.get(name);
  }

  podUsage(namespace: string, name: string, node: string): readonly ContainerUsage[] {
    return this.#podUsage.get(node)?.get(`${namespace}/${name}`) ?? [];
  }

  start(signal: AbortSignal): void {
    this.#running = this.#run(signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#running;
    await this.#connections[Symbol.asyncDispose]();
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, informers, resolutionMs } = this.#options;
    await informers.synced({ signal }).catch(() => undefined);
    while (!signal.aborted) {
      const begun = clock.monotonic();
      await this.#scrapeAll(signal);
      const left = Math.max(0, resolutionMs - (clock.monotonic() - begun));
      await clock.sleep(left, { signal }).catch(() => undefined);
    }
  }

  async #scrapeAll(signal: AbortSignal): Promise<void> {
    const waiting = [...this.#nodes.list()];
    const present = new Set(waiting.map(({ metadata }) => metadata.name));
    for (const name of this.#last.keys()) if (!present.has(name)) this.#forget(name);
    const work = async (): Promise<void> => {
      for (let node = waiting.pop(); node !== undefined && !signal.aborted; node = waiting.pop())
        await this.#scrape(node, signal);
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
  }

  async #scrape(node: Stored<Node>, signal: AbortSignal): Promise<void> {
    const { logger, clock, resolutionMs } = this.#options;
    const { name } = node.metadata;
    try {
      using timeout = timeoutSignal(resolutionMs);
      const text = await this.#fetchMetrics(node, AbortSignal.any([signal, timeout]));
      this.#record(name, parseResourceMetrics(text, clock.now()));
    } catch (error) {
      if (signal.aborted) return;
      this.#forget(name);
      logger.warn({ err: error, node: name }, 'failed to scrape kubelet');
    }
  }

  async #fetchMetrics({ status }: Node, signal: AbortSignal): Promise<string> {
    const address = ['InternalIP', 'ExternalIP', 'Hostname']
      .map((type) => status?.addresses?.find((each) => each.type === type)?.address)
      .find((each) => each !== undefined);
    if (address === undefined) throw new Error('the node has no address');
    const port = status?.daemonEndpoints?.kubeletEndpoint?.Port ?? 10_250;
    const url = `https://${formatHostPort({ host: address, port })}/metrics/resource`;
    const { statusCode, body } = await request(url, { dispatcher: this.#connections.current, signal });
    const text = await responseText(body, RESPONSE_BYTES_MAX, 'the response is too large');
    if (statusCode !== 200) throw new Error(`request failed with status ${statusCode}: ${text.slice(0, 200)}`);
    return text;
  }

  #record(name: string, { node, containers }: NodeSamples): void {
    const { resolutionMs } = this.#options;
    const last = this.#last.get(name);
    const samples = new Map<string, Sample>();
    const pods = new Map<string, ContainerUsage[]>();
    /** Pods with a container that has no usage yet. They are omitted, because a partial sum would understate their usage. */
    const unknown = new Set<string>();
    if (node !== undefined) {
      samples.set('', node);
      const usage = usageOf(node, last?.get(''), resolutionMs);
      if (usage !== undefined) this.#nodeUsage.set(name, usage);
    }
    for (const sample of containers) {
      const { namespace, pod, container } = sample;
      const key = `${namespace}/${pod}`;
      samples.set(`${key}/${container}`, sample);
      const usage = usageOf(sample, last?.get(`${key}/${container}`), resolutionMs);
      if (usage === undefined) {
        unknown.add(key);
        continue;
      }
      const known = pods.get(key);
      if (known === undefined) pods.set(key, [{ name: container, usage }]);
      else known.push({ name: container, usage });
    }
    for (const key of unknown) pods.delete(key);
    this.#last.set(name, samples);
    this.#podUsage.set(name, pods);
  }

  #forget(name: string): void {
    this.#last.delete(name);
    this.#nodeUsage.delete(name);
    this.#podUsage.delete(name);
  }
}
