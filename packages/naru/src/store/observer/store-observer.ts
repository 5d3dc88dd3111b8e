import { cachedLookup } from '@naru/component';
import { pause } from '@naru/component/poll';
import type { StoreListener } from '@naru/dashboard';
import { storeMembersOf, watchCredentials, type ClusterEndpoints } from '../cluster-access.ts';
import type { MemberEndpoint } from '../store-admin.ts';
import { MemberPoller } from './member-poller.ts';
import type { MemberView, StoreView, WritesView } from './store-view.ts';
import { NO_API, WriteProbe } from './write-probe.ts';

/** Intervals between status polls of the members: normally, during a disruption, and while recording. */
const CALM_POLL_MS = 1_000;
/** While the changes only go to a log. A member that exits is still noticed at once, but one that hangs only then. */
const UNWATCHED_POLL_MS = 15_000;
const DISTURBED_POLL_MS = 50;
const RECORDED_POLL_MS = { calm: 200, disturbed: 20 } as const;
/** A status response slower than this may indicate a failure. Write probing starts, timed from when the request was sent. */
const SLOW_ANSWER_MS = 150;
/** After a false alarm, slow responses are ignored for this long, because probing would add load to a busy host. */
const FALSE_ALARM_MS = 30_000;
/** Writes are reported as blocked after this long without a successful one. */
const WRITES_WAIT_MS = 1_000;
/** Pauses between probe writes: during a disruption, after a failed write, and otherwise. */
const WRITE_PAUSE_MS = 20;
const FAILED_WRITE_PAUSE_MS = 200;
const RECORDED_WRITE_PAUSE_MS = 100;
/** A disruption ends after this long without a failed write or a new longest gap. On a busy host, every write may be slow. */
const SETTLED_MS = 2_000;

interface Observed {
  view: MemberView;
  readonly poller: MemberPoller;
}

interface Disruption {
  lastSuccess: number;
  disturbedAt: number;
  /** Reports writes as blocked. */
  readonly timer: NodeJS.Timeout;
}

/**
 * Monitors the store's members, and probes writes through the API when a member goes down or there is no leader. It is nearly
 * free while the store is healthy and nothing records it, because a closed connection signals a member's failure.
 */
export class StoreObserver implements AsyncDisposable {
  readonly #probe: WriteProbe;
  #members: readonly Observed[];
  readonly #observe: (endpoint: MemberEndpoint) => Observed;
  readonly #onChange: (view: StoreView) => void;
  readonly #stop: AbortController;
  #isWatched = true;
  readonly #listeners = new Set<StoreListener>();
  /** Ends the current pauses between polls and writes. */
  #wake = new AbortController();
  #writes: WritesView | undefined;
  /** The longest time without a successful write since a member last disconnected. */
  #longestGapMs = 0;
  #falseAlarmAt = -Infinity;
  #disruption: Disruption | undefined;
  #probing: Promise<void> | undefined;
  #loop: Promise<void> | undefined;

  private constructor(
    endpoints: ClusterEndpoints,
    { cluster, store }: Awaited<ReturnType<typeof watchCredentials>>,
    onChange: (view: StoreView) => void,
    stop: AbortController,
  ) {
    this.#stop = stop;
    this.#probe = new WriteProbe(endpoints.server, cluster);
    this.#onChange = onChange;
    const lookup = cachedLookup();
    this.#observe = (endpoint) => {
      const poller = new MemberPoller(endpoint, {
        tls: store,
        lookup,
        signal: stop.signal,
        onDisconnect: () => {
          if (!observed.view.up) return;
          this.#longestGapMs = 0;
          this.#suspect(performance.now());
        },
        onSample: (sample) => {
          for (const listener of this.#listeners) listener.member(sample);
        },
      });
      const observed: Observed = { poller, view: { name: endpoint.name, up: true, leads: false, term: 0 } };
      return observed;
    };
    this.#members = storeMembersOf(endpoints).map(this.#observe);
  }

  /**
   * @param onChange is called with the initial view, and again on every change
   * @param isWatched whether somebody sees those changes as they happen
   */
  static async start(
    endpoints: ClusterEndpoints,
    onChange: (view: StoreView) => void,
    { isWatched = true } = {},
  ): Promise<StoreObserver> {
    const stop = new AbortController();
    const identities = await watchCredentials(endpoints, stop.signal);
    const observer = new StoreObserver(endpoints, identities, onChange, stop);
    observer.#isWatched = isWatched;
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

  get memberNames(): readonly string[] {
    return this.#members.map(({ view }) => view.name);
  }

  /** Follows a change of the store's membership. */
  async setMembers(endpoints: readonly MemberEndpoint[]): Promise<void> {
    const before = this.#members;
    this.#members = endpoints.map(
      (each) => before.find(({ poller }) => poller.name === each.name) ?? this.#observe(each),
    );
    for (const added of this.#members.filter((each) => !before.includes(each)))
      for (const listener of this.#listeners) void this.#sample(added, listener);
    for (const gone of before.filter((each) => !this.#members.includes(each))) await gone.poller[Symbol.asyncDispose]();
  }

  /** Each member has its own loop, so that a silent member does not delay the samples of the others. */
  async #sample(member: Observed, listener: StoreListener): Promise<void> {
    while (this.#listeners.has(listener) && this.#members.includes(member) && !this.#stop.signal.aborted) {
      await member.poller.poll();
      await this.#pause(RECORDED_POLL_MS[this.#disruption === undefined ? 'calm' : 'disturbed']);
    }
  }

  /** Polls often and writes continuously, and reports every sample, until the result is disposed. */
  record(listener: StoreListener): Disposable {
    this.#listeners.add(listener);
    this.#endPauses();
    for (const member of this.#members) void this.#sample(member, listener);
    this.#startProbing();
    return { [Symbol.dispose]: () => void this.#listeners.delete(listener) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    this.#wake.abort();
    await this.#loop;
    await this.#probing;
    const parts = [this.#probe, ...this.#members.map(({ poller }) => poller)];
    await Promise.all(parts.map(async (each) => await each[Symbol.asyncDispose]()));
  }

  async #pause(ms: number): Promise<void> {
    await pause(ms, this.#wake.signal);
  }

  #endPauses(): void {
    if (this.#stop.signal.aborted) return;
    this.#wake.abort();
    this.#wake = new AbortController();
  }

  async #follow(): Promise<void> {
    let reported = JSON.stringify(this.view.members);
    while (!this.#stop.signal.aborted) {
      const calmMs = this.#isWatched || this.#listeners.size > 0 || !this.#isWhole ? CALM_POLL_MS : UNWATCHED_POLL_MS;
      await this.#pause(this.#disruption === undefined ? calmMs : DISTURBED_POLL_MS);
      if (this.#stop.signal.aborted) return;
      await this.#look();
      const members = JSON.stringify(this.view.members);
      if (members === reported) continue;
      reported = members;
      // A write that succeeded before this change says nothing about the store now.
      if (this.#writes?.state === 'succeed') this.#writes = undefined;
      this.#onChange(this.view);
    }
  }

  async #look(): Promise<void> {
    const asked = performance.now();
    const isBusy = asked - this.#falseAlarmAt < FALSE_ALARM_MS;
    const slow = isBusy ? undefined : setTimeout(() => this.#suspect(asked), SLOW_ANSWER_MS);
    const polls = this.#members.map((member) => ({ member, answer: this.#ask(member) }));
    // The silence of a member that is already down is no sign of a new failure.
    const expected = polls.filter(({ member }) => member.view.up);
    const hasLostMember = (await Promise.all(expected.map(async ({ answer }) => await answer))).some(({ up }) => !up);
    clearTimeout(slow);
    const now = performance.now();
    const views = await Promise.all(polls.map(async ({ answer }) => await answer));
    for (const [i, { member }] of polls.entries()) member.view = views[i] ?? member.view;
    if (!this.#members.some(({ view }) => view.leads)) this.#suspect(asked);
    else if (hasLostMember) this.#suspect(performance.now());
    else if (now - asked > SLOW_ANSWER_MS) this.#falseAlarmAt = now;
  }

  get #isWhole(): boolean {
    return this.#members.every(({ view }) => view.up);
  }

  async #ask({ view, poller }: Observed): Promise<MemberView> {
    const { name } = view;
    const status = await poller.poll();
    if (status === undefined)
      return this.#stop.signal.aborted ? view : { name, up: false, leads: false, term: view.term };
    const { leader, term, alarms } = status;
    return { name, up: true, leads: leader, term, ...(alarms.length === 0 ? {} : { alarms }) };
  }

  /** Starts fast polling and write probing for a possible failure at time `since`, until the store is stable again. */
  #suspect(since: number): void {
    if (this.#stop.signal.aborted || this.#disruption !== undefined) return;
    this.#longestGapMs = 0;
    const timer = setInterval(() => {
      if (this.#writes?.state !== 'fail' && performance.now() - disruption.lastSuccess > WRITES_WAIT_MS)
        this.#setWrites({ state: 'wait', longestGapMs: this.#longestGapMs });
    }, WRITES_WAIT_MS);
    const disruption = { lastSuccess: since, disturbedAt: performance.now(), timer };
    this.#disruption = disruption;
    this.#endPauses();
    this.#startProbing();
  }

  #endDisruption(): void {
    clearInterval(this.#disruption?.timer);
    this.#disruption = undefined;
    if (this.#isWhole) this.#writes = undefined;
  }

  get #needsProbing(): boolean {
    return !this.#stop.signal.aborted && (this.#disruption !== undefined || this.#listeners.size > 0);
  }

  #startProbing(): void {
    this.#probing ??= this.#probeWrites().finally(() => {
      this.#probing = undefined;
      // A new disruption or recording may have begun while the Lease was being deleted.
      if (this.#needsProbing) this.#startProbing();
    });
  }

  async #probeWrites(): Promise<void> {
    const { signal } = this.#stop;
    while (this.#needsProbing) {
      const fromMs = Date.now();
      const outcome = await this.#probe.write({ reconnect: this.#disruption !== undefined, signal });
      if (signal.aborted) break;
      for (const listener of this.#listeners) listener.write({ fromMs, toMs: Date.now(), ...outcome });
      if (this.#disruption !== undefined) this.#measure(this.#disruption, outcome.error);
      if (outcome.error !== undefined) await this.#pause(FAILED_WRITE_PAUSE_MS);
      else await this.#pause(this.#disruption === undefined ? RECORDED_WRITE_PAUSE_MS : WRITE_PAUSE_MS);
    }
    if (signal.aborted) this.#endDisruption();
    await this.#probe.reset();
  }

  /** Accounts for a write that has just ended with the error `message`, or has succeeded. */
  #measure(disruption: Disruption, message: string | undefined): void {
    // During a shutdown the API servers stop before the store. Do not report that as a store failure.
    if (message === NO_API && this.#isWhole && this.#writes?.state !== 'fail') return this.#endDisruption();
    const now = performance.now();
    if (message !== undefined) {
      disruption.disturbedAt = now;
      return this.#setWrites({ state: 'fail', longestGapMs: this.#longestGapMs, message });
    }
    const gapMs = now - disruption.lastSuccess;
    if (gapMs > Math.max(this.#longestGapMs, SLOW_ANSWER_MS) && !this.#isWhole) disruption.disturbedAt = now;
    this.#longestGapMs = Math.max(this.#longestGapMs, gapMs);
    disruption.lastSuccess = now;
    this.#setWrites({ state: 'succeed', longestGapMs: this.#longestGapMs });
    if (now - disruption.disturbedAt >= SETTLED_MS) this.#endDisruption();
  }

  #setWrites(writes: WritesView): void {
    const before = this.#writes;
    this.#writes = writes;
    if (JSON.stringify(before) !== JSON.stringify(writes)) this.#onChange(this.view);
  }
}
