import { randomBytes } from 'node:crypto';
import { clientTlsOptions, RenewedConnections, type DynamicTls } from '@naru/component';
import type { WriteSample } from '@naru/dashboard';
import { Agent, request } from 'undici';

const WRITE_TIMEOUT_MS = 15_000;
/** A shutdown does not wait long for a store that has no quorum. */
const DELETE_TIMEOUT_MS = 3_000;

export const NO_API = 'no API server is reachable';

/** Probe writes go to this Lease, which exists only during probing. All observers share it. */
const leases = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases';
const leaseName = 'naru-watch';
const lease = `${leases}/${leaseName}`;

interface Answer {
  readonly code: number;
  /** Undefined on success. */
  readonly message: string | undefined;
  readonly metadata: { readonly uid?: string; readonly annotations?: Readonly<Record<string, string>> } | undefined;
}

type Outcome = Pick<WriteSample, 'error' | 'checked' | 'lost'>;

/**
 * Writes through the API, and verifies that acknowledged writes persist. Each write increments a counter on the condition that the
 * counter has the last acknowledged value. It therefore reads the earlier writes back, and cannot hide the loss of one.
 */
export class WriteProbe implements AsyncDisposable {
  readonly #server: string;
  readonly #api: RenewedConnections<Agent>;
  readonly #annotation = `probe-${randomBytes(4).toString('hex')}`;
  /** The last acknowledged value, and whether it has been read back. Undefined until the Lease has this probe's counter. */
  #counter: { readonly uid: string | undefined; readonly value: number; readonly isChecked: boolean } | undefined;
  #reconnects = false;

  constructor(server: string, tls: DynamicTls) {
    this.#server = server;
    this.#api = new RenewedConnections(
      tls,
      (current) => new Agent({ connect: clientTlsOptions(current), allowH2: false }),
    );
  }

  /** With `reconnect`, the connection is closed afterwards, so that the next write to the shared port can reach another API server. */
  async write({ reconnect, signal }: { readonly reconnect: boolean; readonly signal: AbortSignal }): Promise<Outcome> {
    this.#reconnects = reconnect;
    const counts = { checked: 0, lost: 0 };
    try {
      return { error: await this.#increment(counts, signal), ...counts };
    } catch (error) {
      const isLate = (error as Error).name === 'TimeoutError';
      return { error: isLate ? `no response within ${WRITE_TIMEOUT_MS / 1000} s` : NO_API, ...counts };
    }
  }

  /** Deletes the Lease. */
  async reset(): Promise<void> {
    this.#counter = undefined;
    await this.#call({ method: 'DELETE', path: lease }, AbortSignal.timeout(DELETE_TIMEOUT_MS)).catch(() => undefined);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#api[Symbol.asyncDispose]();
  }

  /** @returns the error message, or undefined on success */
  async #increment(counts: { checked: number; lost: number }, signal: AbortSignal): Promise<string | undefined> {
    const counter = this.#counter;
    if (counter === undefined) return await this.#start(signal);
    const path = `/metadata/annotations/${this.#annotation}`;
    const body = [
      { op: 'test', path, value: String(counter.value) },
      { op: 'replace', path, value: String(counter.value + 1) },
    ];
    const patched = await this.#call({ method: 'PATCH', path: lease, type: 'json-patch+json', body }, signal);
    if (patched.message === undefined) {
      if (!counter.isChecked) counts.checked++;
      this.#counter = { ...counter, value: counter.value + 1, isChecked: false };
      return undefined;
    }
    if (patched.code !== 404 && patched.code !== 422) return patched.message;
    const stored = await this.#call({ method: 'GET', path: lease }, signal);
    if (stored.message !== undefined && stored.code !== 404) return stored.message;
    // Another observer has deleted the Lease, so the last write cannot be checked.
    if (stored.metadata?.uid !== counter.uid) return await this.#start(signal);
    // The value is higher if a write was applied although its response was lost.
    const value = Number(stored.metadata?.annotations?.[this.#annotation] ?? 0);
    if (!counter.isChecked) counts.checked++;
    counts.lost += Math.max(0, counter.value - value);
    this.#counter = { ...counter, value, isChecked: true };
    if (value === counter.value) return patched.message;
    return value > 0 ? await this.#increment(counts, signal) : await this.#start(signal);
  }

  async #start(signal: AbortSignal): Promise<string | undefined> {
    this.#counter = undefined;
    const body = { metadata: { name: leaseName, annotations: { [this.#annotation]: '1' } } };
    let answer = await this.#call({ method: 'PATCH', path: lease, type: 'merge-patch+json', body }, signal);
    if (answer.code === 404) answer = await this.#call({ method: 'POST', path: leases, body }, signal);
    if (answer.message === undefined) this.#counter = { uid: answer.metadata?.uid, value: 1, isChecked: false };
    // A conflict means that another observer's write has just been committed, so writes succeed.
    return answer.code === 409 ? undefined : answer.message;
  }

  async #call(
    { method, path, type = 'json', body }: { method: string; path: string; type?: string; body?: object },
    signal: AbortSignal,
  ): Promise<Answer> {
    const { statusCode: code, body: response } = await request(`${this.#server}${path}`, {
      method,
      dispatcher: this.#api.current,
      reset: this.#reconnects,
      headers: { 'content-type': `application/${type}` },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      signal: AbortSignal.any([AbortSignal.timeout(WRITE_TIMEOUT_MS), signal]),
    });
    const { message = `status ${code}`, metadata } = (await response.json()) as Partial<Answer>;
    return { code, message: code < 300 ? undefined : message, metadata };
  }
}
