import { setTimeout as delay } from 'node:timers/promises';
import { cachedLookup, RenewedConnections } from '@naru/component';
import { decodeStatusResponse } from '@naru/etcd';
import { Agent, buildConnector, Client, request } from 'undici';
import { storeStatusOf } from '../store/store-status.ts';
import { watchCredentials, storeMembersOf, type ClusterEndpoints } from './cluster-access.ts';
import type { MemberView, StoreView, WritesView } from './store-view.ts';

/** Intervals between status polls of the members: normally, and while writes are being probed. */
const CALM_POLL_MS = 1_000;
const DISTURBED_POLL_MS = 50;
/** A status response slower than this may indicate a failure. Write probing starts, timed from when the request was sent. */
const SLOW_ANSWER_MS = 150;
const ANSWER_TIMEOUT_MS = 1_000;
/** After a false alarm, slow responses are ignored for this long, because probing would add load to a busy host. */
const FALSE_ALARM_MS = 30_000;
/** Writes are reported as blocked after this long without a successful one. */
const WRITES_WAIT_MS = 1_000;
const WRITE_PAUSE_MS = 20;
const FAILED_WRITE_PAUSE_MS = 200;
const WRITE_TIMEOUT_MS = 15_000;
/** Write probing stops after this long without a disruption. */
const SETTLED_MS = 2_000;

const NO_API = 'no API server is reachable';

/** Probe writes go to this Lease, which exists only during probing. */
const leases = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases';
const leaseName = 'naru-watch';

/**
 * Monitors the store's members, and probes writes through the API when a member goes down or there is no leader. It is nearly
 * free while the store is healthy, because a closed connection signals a member's failure.
 */
export class StoreObserver implements AsyncDisposable {
  readonly #server: string;
  readonly #api: RenewedConnections<Agent>;
  readonly #members: { view: MemberView; readonly client: Client }[];
  readonly #onChange: (view: StoreView) => void;
  readonly #stop: AbortController;
  #wake = new AbortController();
  #writes: WritesView | undefined;
  /** The longest time without a successful write since a member last disconnected. */
  #longestGapMs = 0;
  #falseAlarmAt = -Infinity;
  #measurement: Promise<void> | undefined;
  #loop: Promise<void> | undefined;

  private constructor(
    endpoints: ClusterEndpoints,
    { cluster, store }: Awaited<ReturnType<typeof watchCredentials>>,
    onChange: (view: StoreView) => void,
    stop: AbortController,
  ) {
    this.#stop = stop;
    this.#server = endpoints.server;
    // Disable keep-alive, so that each request to the shared port can reach a different API server.
    this.#api = new RenewedConnections(cluster, (connect) => new Agent({ pipelining: 0, connect }));
    this.#onChange = onChange;
    const lookup = cachedLookup();
    this.#members = storeMembersOf(endpoints).map(({ name, url }) => {
      const client = new Client(url, {
        connect: (target, callback) => buildConnector({ ...store.current, lookup })(target, callback),
      });
      client.on('disconnect', () => {
        this.#longestGapMs = 0;
        this.#suspect(performance.now());
      });
      return { client, view: { name, up: true, leads: false, term: 0 } };
    });
  }

  /** @param onChange is called with the initial view, and again on every change */
  static async start(endpoints: ClusterEndpoints, onChange: (view: StoreView) => void): Promise<StoreObserver> {
    const stop = new AbortController();
    const identities = await watchCredentials(endpoints, stop.signal);
    const observer = new StoreObserver(endpoints, identities, onChange, stop);
    await observer.#look();
    onChange(observer.view);
    observer.#loop = observer.#follow();
    return observer;
  }

  get view(): StoreView {
    return {
      members: this.#members.map(({ view }) => view),
      ...(this.#writes === undefined ? {} : { writes: this.#writes }),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    this.#wake.abort();
    await this.#loop;
    await this.#measurement;
    await Promise.all([
      this.#api[Symbol.asyncDispose](),
      ...this.#members.map(async ({ client }) => await client.destroy()),
    ]);
  }

  async #follow(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const pauseMs = this.#measurement === undefined ? CALM_POLL_MS : DISTURBED_POLL_MS;
      await delay(pauseMs, undefined, { signal: this.#wake.signal }).catch(() => undefined);
      if (this.#stop.signal.aborted) return;
      this.#wake = new AbortController();
      const before = JSON.stringify(this.view.members);
      await this.#look();
      if (JSON.stringify(this.view.members) === before) continue;
      // A write that succeeded before this change says nothing about the store now.
      if (this.#writes?.state === 'succeed') this.#writes = undefined;
      this.#onChange(this.view);
    }
  }

  async #look(): Promise<void> {
    const asked = performance.now();
    const isBusy = asked - this.#falseAlarmAt < FALSE_ALARM_MS;
    const slow = isBusy ? undefined : setTimeout(() => this.#suspect(asked), SLOW_ANSWER_MS);
    const wasWhole = this.#isWhole;
    const views = await Promise.all(this.#members.map(async (member) => await this.#ask(member)));
    for (const [i, member] of this.#members.entries()) member.view = views[i] ?? member.view;
    clearTimeout(slow);
    const now = performance.now();
    if (!this.#members.some(({ view }) => view.leads)) this.#suspect(asked);
    else if (wasWhole && !this.#isWhole) this.#suspect(now);
    else if (wasWhole && now - asked > SLOW_ANSWER_MS) this.#falseAlarmAt = now;
  }

  get #isWhole(): boolean {
    return this.#members.every(({ view }) => view.up);
  }

  async #ask({ view, client }: { readonly view: MemberView; readonly client: Client }): Promise<MemberView> {
    try {
      const { statusCode, body } = await client.request({
        method: 'POST',
        path: '/v3/maintenance/status',
        body: '{}',
        signal: AbortSignal.any([this.#stop.signal, AbortSignal.timeout(ANSWER_TIMEOUT_MS)]),
      });
      const answer = await body.json();
      if (statusCode !== 200) throw new Error(`status ${statusCode}`);
      const { name } = view;
      const { leader, term, alarms } = storeStatusOf(name, decodeStatusResponse(answer));
      return { name, up: true, leads: leader, term, ...(alarms.length === 0 ? {} : { alarms }) };
    } catch {
      return this.#stop.signal.aborted ? view : { name: view.name, up: false, leads: false, term: view.term };
    }
  }

  /** Starts fast polling and write probing for a possible failure at time `since`, until the store is stable again. */
  #suspect(since: number): void {
    if (this.#stop.signal.aborted || this.#measurement !== undefined) return;
    this.#wake.abort();
    this.#measurement = this.#measureWrites(since).finally(() => (this.#measurement = undefined));
  }

  async #measureWrites(since: number): Promise<void> {
    let lastSuccess = since;
    let disturbedAt = performance.now();
    this.#longestGapMs = 0;
    const late = setInterval(() => {
      if (this.#writes?.state !== 'fail' && performance.now() - lastSuccess > WRITES_WAIT_MS)
        this.#setWrites({ state: 'wait', longestGapMs: this.#longestGapMs });
    }, WRITES_WAIT_MS);
    while (!this.#stop.signal.aborted && performance.now() - disturbedAt < SETTLED_MS) {
      const message = await this.#write();
      // During a shutdown the API servers stop before the store. Do not report that as a store failure.
      if (this.#stop.signal.aborted || (message === NO_API && this.#isWhole && this.#writes?.state !== 'fail')) break;
      const now = performance.now();
      if (message === undefined) {
        this.#longestGapMs = Math.max(this.#longestGapMs, now - lastSuccess);
        if (now - lastSuccess > SLOW_ANSWER_MS && !this.#isWhole) disturbedAt = now;
        lastSuccess = now;
        this.#setWrites({ state: 'succeed', longestGapMs: this.#longestGapMs });
      } else {
        disturbedAt = now;
        this.#setWrites({ state: 'fail', longestGapMs: this.#longestGapMs, message });
      }
      await delay(message === undefined ? WRITE_PAUSE_MS : FAILED_WRITE_PAUSE_MS, undefined, {
        signal: this.#stop.signal,
      }).catch(() => undefined);
    }
    clearInterval(late);
    await this.#call('DELETE', `${leases}/${leaseName}`).catch(() => undefined);
    if (this.#isWhole) this.#writes = undefined;
  }

  #setWrites(writes: WritesView): void {
    const before = this.#writes;
    this.#writes = writes;
    if (JSON.stringify(before) !== JSON.stringify(writes)) this.#onChange(this.view);
  }

  /** Makes one probe write. @returns the error message, or undefined on success */
  async #write(): Promise<string | undefined> {
    const spec = { holderIdentity: leaseName, renewTime: new Date().toISOString().replace('Z', '000Z') };
    try {
      const patched = await this.#call('PATCH', `${leases}/${leaseName}`, { spec });
      if (patched.code !== 404) return patched.message;
      const created = await this.#call('POST', leases, { metadata: { name: leaseName }, spec });
      // Observers share the Lease. A conflict means that another one's write has just been committed, so writes succeed.
      return created.code === 409 ? undefined : created.message;
    } catch (error) {
      return (error as Error).name === 'TimeoutError' ? `no response within ${WRITE_TIMEOUT_MS / 1000} s` : NO_API;
    }
  }

  async #call(
    method: 'POST' | 'PATCH' | 'DELETE',
    path: string,
    body?: object,
  ): Promise<{ readonly code: number; readonly message?: string }> {
    const answer = await request(`${this.#server}${path}`, {
      method,
      dispatcher: this.#api.current,
      headers: { 'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json' },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      signal: AbortSignal.any([
        AbortSignal.timeout(WRITE_TIMEOUT_MS),
        ...(method === 'DELETE' ? [] : [this.#stop.signal]),
      ]),
    });
    const { message = `status ${answer.statusCode}` } = (await answer.body.json()) as { readonly message?: string };
    return answer.statusCode < 300 ? { code: answer.statusCode } : { code: answer.statusCode, message };
  }
}
