import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { apiAccessFromFlags, RestClient } from '@naru/client';
import { silentLogger, systemClock } from '@naru/component';
import { files } from '../../spec/data-dir-layout.ts';
import { identityFiles } from '../../spec/join-options.ts';
import { REQUEST_TIMEOUT_MS } from './server-outage.ts';

/** The API client of a joined node's supervisor. It has the kubelet's credentials, and fails over as the kubelet does. */
export class NodeClient implements AsyncDisposable {
  readonly #dataDir: string;
  readonly #stop = new AbortController();
  #client: Promise<RestClient | undefined> | undefined;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
  }

  /** Undefined until the kubelet has written a usable kubeconfig, which it does when TLS bootstrapping completes. */
  async get(): Promise<RestClient | undefined> {
    const kubeconfig = join(this.#dataDir, identityFiles.kubelet);
    if (this.#stop.signal.aborted || (this.#client === undefined && !existsSync(kubeconfig))) return undefined;
    const flags = { kubeconfig, 'api-servers-file': join(this.#dataDir, files.apiServers) };
    const environment = { clock: systemClock, logger: silentLogger(), signal: this.#stop.signal };
    this.#client ??= apiAccessFromFlags(flags, environment)
      .then((access) => new RestClient({ ...access, timeoutMs: REQUEST_TIMEOUT_MS }))
      .catch(() => (this.#client = undefined));
    return await this.#client;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await (await this.#client)?.[Symbol.asyncDispose]();
  }
}
