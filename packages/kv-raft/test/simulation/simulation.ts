import { SeededRandom, SimulatedNetwork, VirtualClock } from '@naru/testkit';
import { Clients, REQUEST_TIMEOUT_MS } from './clients.ts';
import { Faults, faultNames, QUICK_SYNC_MS, type FaultName } from './faults.ts';
import { Host, UNIT_BYTES, type HostOptions } from './host.ts';
import { Oracle } from './oracle.ts';
import { hostNameOf, Reconfigurations } from './reconfigurations.ts';
import type { MemberNetwork } from './simulated-transport.ts';
import { Watcher } from './watchers.ts';
import { WireOracle } from './wire-oracle.ts';

export interface SimulationOptions {
  readonly seed: number;
  /** Default: three to five, by the seed. */
  readonly members?: number | undefined;
  /** Default: some, by the seed. */
  readonly faults?: readonly string[] | undefined;
  /** Virtual time under faults; default 10 s. */
  readonly durationMs?: number | undefined;
  /** Called for each event of the run. */
  readonly trace?: ((line: string) => void) | undefined;
}

export interface SimulationReport {
  readonly seed: number;
  readonly members: number;
  readonly faults: readonly FaultName[];
  readonly acknowledged: number;
  readonly interrupted: number;
  readonly reads: number;
  readonly leases: number;
  readonly events: number;
  readonly revision: number;
  readonly compacted: number;
  readonly terms: number;
  readonly restarts: number;
  /** The number of membership changes. */
  readonly changes: number;
  readonly snapshotsRestored: number;
  /** Members that refused to start on damaged or lost files, and those of them that were wiped. */
  readonly refused: number;
  readonly wiped: number;
  /** A digest of all events in order, which is the same for the same seed and code. */
  readonly digest: string;
}

const RECOVERY_MS = 60_000;
const CLIENTS = 6;
const LEASE_CLIENTS = 2;
const WATCHERS = 4;
const SMALL_QUOTA_BYTES = 60_000;
/** The clients fill such a disk within seconds. */
const SMALL_DISK_BYTES = 64 * UNIT_BYTES;
/** The lasting values on a tight disk, which outweigh the margins. */
const BALLAST_BYTES = 80 * UNIT_BYTES;
/** What the manual asks for, for the ballast and some history: twice the store's size, plus 32 MiB. */
const TIGHT_DISK_BYTES = 2 * (BALLAST_BYTES + 16 * UNIT_BYTES) + 32 * UNIT_BYTES;
const SPACE_FAULTS = ['small-quota', 'small-disk', 'tight-disk'] as const;
const CLOCK_RATE = { min: 0.8, max: 1.2 };
/** Share of the seeds in which faults begin while the cluster is still being founded. */
const EARLY_FAULTS_SHARE = 0.25;
const FOUNDING_MS_MAX = 10_000;

/** The errors with which a member may exit, for each kind of damage to its files. */
const refusals = {
  log: /^WalCorruptError/u,
  snapshot: /no usable snapshot|entries are missing/u,
  live: /^WalCorruptError|no usable snapshot|entries are missing/u,
  wiped: /^LostLogError|was removed from the cluster|entries are missing/u,
} as const satisfies Record<Exclude<Host['damage'], 'covered' | undefined>, RegExp>;

/**
 * Whole members (core, driver, log, snapshots, store, leases, watches) in one process on simulated disk, network and clock.
 * The seed determines the whole run. Throws at the first violation of an invariant, with the seed in its message.
 */
export class Simulation {
  readonly #seed: number;
  readonly #durationMs: number;
  readonly #random: SeededRandom;
  /** One event loop turn for each timer. Work that needs more turns overlaps with later timers. */
  readonly #clock = new VirtualClock(undefined, { settleTurns: 1 });
  readonly #enabled: ReadonlySet<FaultName>;
  readonly #oracle: Oracle;
  readonly #wire: WireOracle;
  #hosts: readonly Host[];
  readonly #makeHost: (name: string, firstNames: readonly string[] | undefined) => Host;
  readonly #faults: Faults;
  readonly #reconfigurations: Reconfigurations;
  readonly #clients: Clients;
  readonly #watchers: readonly Watcher[];
  #restarts = 0;
  #refused = 0;
  #wiped = 0;

  constructor(options: SimulationOptions) {
    this.#seed = options.seed;
    this.#durationMs = options.durationMs ?? 10_000;
    const random = new SeededRandom(options.seed);
    this.#random = random;
    const share = random.pick([0.2, 0.4, 0.6]);
    const unknown = options.faults?.find((name) => !faultNames.some((each) => each === name));
    if (unknown !== undefined) throw new Error(`no fault ${unknown}; there are: ${faultNames.join(', ')}`);
    const enabled = new Set(faultNames.filter((name) => options.faults?.includes(name) ?? random.chance(share)));
    this.#enabled = enabled;
    this.#oracle = new Oracle({
      now: () => this.#clock.monotonic(),
      clockRateMax: enabled.has('clock-skew') ? CLOCK_RATE.max : 1,
      trace: options.trace,
    });
    this.#wire = new WireOracle(this.#oracle);
    const network: MemberNetwork = new SimulatedNetwork({ clock: this.#clock, random: random.fork() });
    const hosts = (): readonly Host[] => this.#hosts;
    const shared = { clock: this.#clock, oracle: this.#oracle, hosts };
    this.#faults = new Faults({
      ...shared,
      enabled,
      network,
      random: random.fork(),
      restart: (host) => this.#restart(host),
      // With little room, most writes would only wait for their admission, which takes long to simulate.
      flood: (host, count) => this.#clients.flood(host, host.disk.capacityBytes === Infinity ? count : count >> 4),
      onWipe: (id) => this.#wire.forgetVotes(id),
      note: (text) => this.#oracle.note(text),
    });
    this.#makeHost = this.#hostMaker(network);
    const names = Array.from({ length: options.members ?? random.pick([3, 3, 4, 5]) }, (_, i) => `m${i + 1}`);
    this.#hosts = names.map((name) => this.#makeHost(name, names));
    this.#reconfigurations = new Reconfigurations({
      ...shared,
      random: random.fork(),
      join: (name) => this.#join(name),
      drop: (name) => this.#drop(name),
      note: (text) => this.#oracle.note(text),
    });
    this.#clients = new Clients({ ...shared, random: random.fork() });
    this.#watchers = Array.from({ length: WATCHERS }, () => new Watcher({ ...shared, random: random.fork() }));
  }

  #hostMaker(network: MemberNetwork): (name: string, firstNames: readonly string[] | undefined) => Host {
    const random = this.#random;
    const needsTransfers = this.#enabled.has('lost-tail') || this.#enabled.has('election-during-transfer');
    const snapshotCount = random.pick(needsTransfers ? [20, 20, 100] : [20, 100, 1000]);
    const batchBytesMax = random.pick([100, 500, 1 << 20]);
    const syncMs = this.#enabled.has('slow-sync') ? ([0, random.pick([10, 100, 400, 2000])] as const) : QUICK_SYNC_MS;
    const isSkewed = this.#enabled.has('clock-skew');
    const isTight = this.#enabled.has('tight-disk');
    return (name, firstNames) => {
      const made = new Host({
        name,
        initialCluster: () => this.#initialCluster(name, firstNames),
        clock: this.#clock,
        random: random.fork(),
        network,
        oracle: this.#oracle,
        snapshotCount,
        batchBytesMax,
        clockRate: isSkewed ? CLOCK_RATE.min + (CLOCK_RATE.max - CLOCK_RATE.min) * random.next() : 1,
        syncMs,
        quotaBackendBytes: this.#enabled.has('small-quota')
          ? SMALL_QUOTA_BYTES + (isTight ? BALLAST_BYTES : 0)
          : 1 << 30,
        diskBytes: isTight ? TIGHT_DISK_BYTES : this.#enabled.has('small-disk') ? SMALL_DISK_BYTES : Infinity,
        onSend: (host, message) => {
          this.#wire.sent(message);
          this.#faults.sent(host, message);
        },
        onFailure: (host, error) => this.#ended(host, error),
      });
      // A member scales its margins by the disk's size.
      if (isTight) made.disk.reportedBytes = SMALL_DISK_BYTES;
      this.#faults.attach(made);
      return made;
    };
  }

  /** A founder keeps its flags, or is told that the cluster exists once it has served, as under `naru up`. */
  #initialCluster(name: string, firstNames: readonly string[] | undefined): ReturnType<HostOptions['initialCluster']> {
    if (firstNames === undefined) return { names: this.#namesWith(name), state: 'existing' };
    const host = this.#hosts.find((each) => each.name === name);
    return { names: firstNames, state: host?.hasServed === true && this.#random.chance(0.3) ? 'existing' : 'new' };
  }

  /** The members, according to one that knows of `name`. */
  #namesWith(name: string): readonly string[] {
    const lists = this.#hosts.map(({ running }) => running?.member.status().members.map(hostNameOf) ?? []);
    return lists.find((names) => names.includes(name)) ?? [name];
  }

  #join(name: string): void {
    this.#oracle.note(`${name} joins`);
    const host = this.#makeHost(name, undefined);
    this.#hosts = [...this.#hosts, host];
    host.start();
  }

  #drop(name: string): void {
    this.#oracle.note(`${name} is switched off`);
    this.#hosts.find((host) => host.name === name)?.kill();
    this.#hosts = this.#hosts.filter((host) => host.name !== name);
  }

  async run(): Promise<SimulationReport> {
    for (const host of this.#hosts) host.start();
    if (!this.#random.chance(EARLY_FAULTS_SHARE)) await this.#founding();
    if (this.#enabled.has('tight-disk')) await this.#addBallast();
    this.#clients.start({ clients: CLIENTS, leaseClients: LEASE_CLIENTS });
    for (const watcher of this.#watchers) watcher.start();
    const end = this.#clock.monotonic() + this.#durationMs;
    while (this.#clock.monotonic() < end) {
      await this.#advance(this.#random.integer(20, 1000));
      for (const host of this.#hosts) if (this.#random.chance(0.3)) this.#restart(host);
      this.#faults.inject();
      if (this.#enabled.has('membership') && this.#random.chance(0.5))
        void this.#reconfigurations.change({ onlyNeeded: false });
    }
    await this.#recover();
    return this.#report();
  }

  async #founding(): Promise<void> {
    const isFounded = (): boolean => this.#hosts.every(({ hasServed }) => hasServed);
    while (!isFounded() && this.#clock.monotonic() < FOUNDING_MS_MAX) await this.#advance(20);
  }

  async #addBallast(): Promise<void> {
    await this.#founding();
    const ballast = { isStored: false };
    void this.#clients.addBallast(BALLAST_BYTES).then(() => (ballast.isStored = true));
    while (!ballast.isStored) await this.#advance(20);
  }

  async #advance(ms: number): Promise<void> {
    const end = this.#clock.monotonic() + ms;
    // Short steps report a violation before it causes others.
    while (this.#clock.monotonic() < end) {
      await this.#clock.advance(Math.min(50, end - this.#clock.monotonic()));
      const { breach } = this.#oracle;
      if (breach !== undefined) throw new Error(`seed ${this.#seed} ${breach.message}`, { cause: breach });
      for (const { damage, running, name } of this.#hosts)
        if (damage === 'log' && running !== undefined) this.#oracle.fail(`${name} serves with a damaged log`);
      for (const { isRefused, name } of this.#hosts) if (isRefused && this.#isRemoved(name)) this.#drop(name);
    }
  }

  /** A process may exit by itself only because of an injected fault or its removal. */
  #ended(host: Host, error: unknown): void {
    const reason = error instanceof Error ? error : new Error(String(error));
    this.#oracle.note(`${host.name} ended: ${reason.message}`);
    if (reason.message.includes('simulated fault')) return;
    if (host.damage === 'live' && reason.name === 'DamagedFileError') return;
    const isRemovedFounder = !host.hasServed && reason.message.includes('was removed from the cluster');
    if (reason.name === 'MemberRemovedError' || isRemovedFounder) {
      if (!this.#isRemoved(host.name) && !this.#reconfigurations.removed.has(host.name))
        this.#oracle.fail(`${host.name} believes that it was removed`);
      this.#hosts = this.#hosts.filter((each) => each !== host);
      return;
    }
    // The peers that it asks may not know of it yet.
    if ((!host.hasServed || host.damage === 'wiped') && /peerURLs|peer urls|local name/u.test(reason.message)) return;
    if (
      host.damage === undefined ||
      host.damage === 'covered' ||
      !refusals[host.damage].test(`${reason.name}: ${reason.message}`)
    )
      this.#oracle.fail(`${host.name} ends: ${reason.stack}`);
    if (host.damage === 'wiped') this.#wiped++;
    host.isRefused = true;
    this.#refused++;
  }

  /** Whether a running member knows that this one was removed. */
  #isRemoved(name: string): boolean {
    return this.#hosts.some(({ running }) => {
      const members = running?.member.status().members;
      return members !== undefined && members.length > 0 && !members.some((member) => hostNameOf(member) === name);
    });
  }

  #restart(host: Host): void {
    if (host.isUp || host.isRefused || this.#faults.isHeldDown(host) || !this.#hosts.includes(host)) return;
    this.#restarts++;
    host.start();
  }

  /** After the faults are healed, the cluster must make progress, all members must converge, and all leases must expire. */
  async #recover(): Promise<void> {
    this.#faults.healAll();
    await this.#until('all members serve, and lost ones are replaced', () => this.#isInOrder());
    const { acknowledged } = this.#clients.counts;
    await this.#until('there is progress', () => {
      if (SPACE_FAULTS.some((name) => this.#enabled.has(name))) void this.#makeRoom();
      return this.#clients.counts.acknowledged >= acknowledged + 30;
    });
    this.#clients.active = false;
    for (const watcher of this.#watchers) watcher.isCalm = true;
    await this.#advance(REQUEST_TIMEOUT_MS + 1000);
    await this.#until('all leases end', () => this.#oracle.liveLeases.length === 0);
    await this.#until('all members are equal', () => {
      const applied = this.#hosts.map(({ running }) => running?.machine.appliedIndex);
      // A membership change whose request was abandoned may have been applied only now.
      return this.#isInOrder() && new Set(applied).size === 1;
    });
    for (const { name, running } of this.#hosts)
      if (running !== undefined) this.#oracle.check(name, running.machine, { now: true });
    const { model } = this.#oracle;
    await this.#until('all watchers are told everything', () =>
      this.#watchers.every(({ next }) => next > model.revision),
    );
  }

  /** Whether no membership change is pending. Otherwise, starts the next one. */
  #isInOrder(): boolean {
    for (const host of this.#hosts) this.#restart(host);
    void this.#reconfigurations.change({ onlyNeeded: true });
    return this.#reconfigurations.isSettled && this.#hosts.every(({ running }) => running !== undefined);
  }

  /** Compacts the history, as an operator would. */
  async #makeRoom(): Promise<void> {
    const services = this.#hosts.find(({ running }) => running !== undefined)?.running?.services;
    await services?.kv.compact({ revision: this.#oracle.acknowledgedRevision }).catch(() => undefined);
  }

  async #until(what: string, holds: () => boolean): Promise<void> {
    const started = this.#clock.monotonic();
    while (!holds()) {
      if (this.#clock.monotonic() - started > RECOVERY_MS)
        this.#oracle.fail(`not reached after everything was healed: ${what}`);
      await this.#advance(100);
    }
  }

  #report(): SimulationReport {
    const { counts } = this.#clients;
    const { model } = this.#oracle;
    return {
      seed: this.#seed,
      members: this.#hosts.length,
      faults: [...this.#enabled],
      ...counts,
      events: this.#watchers.reduce((sum, watcher) => sum + watcher.counts.events, 0),
      revision: model.revision,
      compacted: model.compacted,
      terms: this.#wire.termCount,
      restarts: this.#restarts,
      changes: this.#reconfigurations.counts.changes,
      snapshotsRestored: this.#oracle.counts.restores,
      refused: this.#refused,
      wiped: this.#wiped,
      digest: this.#oracle.digest,
    };
  }
}
