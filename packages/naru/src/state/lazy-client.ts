import { join } from 'node:path';
import type { KubeObject, Resource, Stored } from '@naru/api';
import { apiAccessFromFlags, RestClient, type NamespaceOptions, type RestClientOptions } from '@naru/client';
import { silentLogger, systemClock, type Logger } from '@naru/component';
import { files } from '../spec/data-dir-layout.ts';

interface LazyClientOptions extends Pick<RestClientOptions, 'timeoutMs' | 'userAgent'> {
  readonly dataDir: string;
  readonly kubeconfig: string;
  readonly logger?: Logger;
}

/**
 * An API client that reads its kubeconfig at the first use, because a joining worker has none until its kubelet has completed TLS
 * bootstrapping. It fails over between the machine's known API servers.
 */
export class LazyClient implements AsyncDisposable {
  readonly #options: LazyClientOptions;
  readonly #stop = new AbortController();
  #client: Promise<RestClient> | undefined;

  constructor(options: LazyClientOptions) {
    this.#options = options;
  }

  /** Undefined while the kubeconfig is missing or unusable. */
  async get(): Promise<RestClient | undefined> {
    return await this.#open().catch(() => undefined);
  }

  async create<T extends KubeObject>(resource: Resource<T>, object: T, options?: NamespaceOptions): Promise<Stored<T>> {
    return await (await this.#open()).create(resource, object, options);
  }

  async #open(): Promise<RestClient> {
    const { signal } = this.#stop;
    signal.throwIfAborted();
    const { dataDir, kubeconfig, logger = silentLogger(), ...options } = this.#options;
    const flags = { kubeconfig, 'api-servers-file': join(dataDir, files.apiServers) };
    this.#client ??= apiAccessFromFlags(flags, { clock: systemClock, logger, signal })
      .then((access) => new RestClient({ ...access, ...options }))
      .catch((error: unknown) => {
        this.#client = undefined;
        throw error;
      });
    return await this.#client;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await (await this.#client?.catch(() => undefined))?.[Symbol.asyncDispose]();
  }
}
