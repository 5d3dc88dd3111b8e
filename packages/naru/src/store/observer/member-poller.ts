import type { LookupFunction } from 'node:net';
import { clientTlsOptions, type DynamicTls } from '@naru/component';
import type { MemberSample } from '@naru/dashboard';
import { decodeStatusResponse } from '@naru/etcd';
import { buildConnector, Client } from 'undici';
import type { MemberEndpoint } from '../store-admin.ts';
import { storeStatusOf } from '../store-status.ts';

const ANSWER_TIMEOUT_MS = 1_000;

interface PollerOptions {
  readonly tls: DynamicTls;
  readonly lookup: LookupFunction;
  readonly signal: AbortSignal;
  /** A closed connection is the first sign of a member's failure. */
  readonly onDisconnect: () => void;
  readonly onSample: (sample: MemberSample) => void;
}

/** Requests one store member's status over a persistent connection. */
export class MemberPoller implements AsyncDisposable {
  readonly name: string;
  readonly #client: Client;
  readonly #options: PollerOptions;
  #pending: Promise<MemberSample['status']> | undefined;

  constructor({ name, url }: MemberEndpoint, options: PollerOptions) {
    const { tls, lookup } = options;
    this.name = name;
    this.#options = options;
    this.#client = new Client(url, {
      connect: (target, callback) => buildConnector({ ...clientTlsOptions(tls.current), lookup })(target, callback),
    });
    this.#client.on('disconnect', options.onDisconnect);
  }

  /** Concurrent callers share one request. @returns undefined if the member does not respond */
  async poll(): Promise<MemberSample['status']> {
    this.#pending ??= this.#sample().finally(() => (this.#pending = undefined));
    return await this.#pending;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#client.destroy();
  }

  async #sample(): Promise<MemberSample['status']> {
    const { signal, onSample } = this.#options;
    const askedMs = Date.now();
    const status = await this.#request().catch(() => undefined);
    // A silent member has been silent since the request, not since the timeout.
    if (!signal.aborted) onSample({ name: this.name, atMs: status === undefined ? askedMs : Date.now(), status });
    return status;
  }

  async #request(): Promise<MemberSample['status']> {
    const { statusCode, body } = await this.#client.request({
      method: 'POST',
      path: '/v3/maintenance/status',
      body: '{}',
      signal: AbortSignal.any([this.#options.signal, AbortSignal.timeout(ANSWER_TIMEOUT_MS)]),
    });
    const answer = await body.json();
    if (statusCode !== 200) return undefined;
    const response = decodeStatusResponse(answer);
    const { leader, hasLeader, isLearner, term, alarms } = storeStatusOf(this.name, response);
    const { raftIndex: commitIndex, raftAppliedIndex: appliedIndex } = response;
    return { leader, hasLeader, isLearner, term, commitIndex, appliedIndex, alarms };
  }
}
