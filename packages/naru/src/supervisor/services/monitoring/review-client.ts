import { join } from 'node:path';
import type { KubeObject, Resource, Stored } from '@naru/api';
import { apiAccessFromFlags, RestClient, type Client, type NamespaceOptions } from '@naru/client';
import { systemClock, type Logger } from '@naru/component';
import { files } from '../../../spec/data-dir-layout.ts';
import type { MonitoredMachine } from './monitored-machine.ts';

/** An API client that reads its kubeconfig at the first request. A joining worker has none yet, and most clusters never need it. */
export class ReviewClient implements Pick<Client, 'create'>, AsyncDisposable {
  readonly #machine: MonitoredMachine;
  readonly #logger: Logger;
  readonly #stop = new AbortController();
  #client: Promise<RestClient> | undefined;

  constructor(machine: MonitoredMachine, logger: Logger) {
    this.#machine = machine;
    this.#logger = logger;
  }

  async create<T extends KubeObject>(resource: Resource<T>, object: T, options?: NamespaceOptions): Promise<Stored<T>> {
    this.#stop.signal.throwIfAborted();
    this.#client ??= this.#open().catch((error: unknown) => {
      this.#client = undefined;
      throw error;
    });
    return await (await this.#client).create(resource, object, options);
  }

  async #open(): Promise<RestClient> {
    const context = { clock: systemClock, logger: this.#logger, signal: this.#stop.signal };
    const { dataDir, reviewerKubeconfig: kubeconfig } = this.#machine;
    const flags = { kubeconfig, 'api-servers-file': join(dataDir, files.apiServers) };
    return new RestClient({ ...(await apiAccessFromFlags(flags, context)), userAgent: 'naru-monitoring' });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await (await this.#client?.catch(() => undefined))?.[Symbol.asyncDispose]();
  }
}
