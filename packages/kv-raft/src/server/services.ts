import { clusterTime, type Cancel, type Clock, type Logger } from '@naru/component';
import type { Consensus } from '../consensus.ts';
import type { VersionArchive } from '../mvcc/version-archive.ts';
import type { Version } from '../mvcc/version.ts';
import { WatchHub } from '../watch/watch-hub.ts';
import { AuthGuard } from './auth-guard.ts';
import { AuthServer } from './auth-server.ts';
import { AutoCompactor, type AutoCompaction } from './auto-compactor.ts';
import { ClusterServer } from './cluster-server.ts';
import { Compactor } from './compactor.ts';
import { CorruptionChecker, type CorruptionCheckOptions } from './corruption-checker.ts';
import { every } from './every.ts';
import { Health } from './health.ts';
import { KvServer } from './kv-server.ts';
import { LeaderMonitor } from './leader-monitor.ts';
import { LeaseServer } from './lease-server.ts';
import { MaintenanceServer } from './maintenance-server.ts';
import { MemoryReclaimer } from './memory-reclaimer.ts';
import { Metrics } from './metrics.ts';
import { BCRYPT_COST_DEFAULT, Passwords } from './passwords.ts';
import { Proposer } from './proposer.ts';
import { Quota } from './quota.ts';
import { runLater } from './run-later.ts';
import type { SignedTokens } from './signed-tokens.ts';
import { ValueReader } from './value-reader.ts';
import { KvStateMachine, type CommandResult, type StateMachineEvents } from '../state-machine/state-machine.ts';

/** The request timeout is this plus two election timeouts, as in etcd. */
const REQUEST_TIMEOUT_BASE_MS = 5000;
const WATCH_PROGRESS_MS_DEFAULT = 5000;
/** Interval for disarming the NOSPACE alarm if space is free. */
const HOUSEKEEPING_MS = 5000;

export interface ServicesOptions {
  readonly electionTimeoutMs: number;
  readonly quotaBackendBytes: number;
  /** The quota of the part of the store that is on the heap. Default: `quotaBackendBytes`. */
  readonly quotaHeapBytes?: number;
  readonly requestBytesMax: number;
  readonly txnOpsMax: number;
  /** The interval between progress notifications to idle watches. Default: 5 s. */
  readonly watchProgressMs?: number | undefined;
  readonly autoCompaction?: AutoCompaction | undefined;
  /** The password hashing cost, as etcd's --bcrypt-cost. Default: 10. */
  readonly bcryptCost?: number | undefined;
  /** Issues and verifies JWTs. If absent, simple tokens are used. */
  readonly signedTokens?: SignedTokens | undefined;
  /** If absent, members do not compare their key-space hashes. */
  readonly corruptionCheck?: CorruptionCheckOptions | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The state machine with its watch hub and compactor. It is created before consensus starts, which replays the log into it. */
export class Replica implements StateMachineEvents, Disposable {
  readonly machine: KvStateMachine;
  readonly hub: WatchHub;
  readonly compactor: Compactor;
  readonly reclaimer: MemoryReclaimer;
  onLeadershipChanged: (term: number | undefined) => void = () => {};
  onChanged: (changes: readonly Version[]) => void = () => {};

  constructor(
    clock: Clock,
    options: {
      readonly authTokenTtlMs?: number | undefined;
      readonly newArchive?: (() => VersionArchive) | undefined;
      readonly collectGarbage?: (() => void) | undefined;
    } = {},
  ) {
    this.machine = new KvStateMachine({ ...options, now: () => clusterTime(clock).monotonic(), events: this });
    this.hub = new WatchHub(this.machine.store, runLater, () => clock.monotonic());
    this.reclaimer = new MemoryReclaimer({
      clock,
      appliedIndex: () => this.machine.appliedIndex,
      sizeBytes: () => this.machine.store.sizeBytes,
      collect: () => options.collectGarbage?.(),
    });
    const freed = (bytes: number): void => this.reclaimer.freed(bytes);
    this.compactor = new Compactor({ store: () => this.machine.store, clock, freed });
  }

  changed(changes: readonly Version[]): void {
    this.hub.changed(changes);
    this.onChanged(changes);
  }

  compacted(): void {
    this.compactor.start();
  }

  restored(): void {
    this.hub.restored(this.machine.store);
    this.compactor.start();
  }

  leadershipChanged(term: number | undefined): void {
    this.onLeadershipChanged(term);
  }

  [Symbol.dispose](): void {
    this.compactor[Symbol.dispose]();
    this.reclaimer[Symbol.dispose]();
  }
}

/** Wires up etcd's services for one member, on top of its replica and consensus module. */
export class Services implements Disposable {
  readonly replica: Replica;
  readonly proposer: Proposer;
  readonly guard: AuthGuard;
  readonly auth: AuthServer;
  readonly cluster: ClusterServer;
  readonly kv: KvServer;
  readonly lease: LeaseServer;
  readonly maintenance: MaintenanceServer;
  readonly health: Health;
  readonly leaderMonitor: LeaderMonitor;
  readonly metrics: Metrics;
  readonly #reader: ValueReader;
  readonly #autoCompactor: AutoCompactor | undefined;
  readonly #corruptionChecker: CorruptionChecker | undefined;
  readonly #cancelHousekeeping: Cancel;
  readonly #cancelProgress: Cancel;

  constructor(replica: Replica, consensus: Consensus<CommandResult>, options: ServicesOptions) {
    const { machine, hub, compactor } = replica;
    const { clock, logger } = options;
    this.replica = replica;
    const { signedTokens } = options;
    const guard = new AuthGuard({ machine, clock, signedTokens });
    const proposer = new Proposer({
      consensus,
      guard,
      requestTimeoutMs: REQUEST_TIMEOUT_BASE_MS + 2 * options.electionTimeoutMs,
      requestBytesMax: options.requestBytesMax,
      clock,
    });
    const { memberId } = consensus.status();
    const { quotaBackendBytes: bytesMax, quotaHeapBytes: heapBytesMax = bytesMax } = options;
    const quota = new Quota({ bytesMax, heapBytesMax, proposer, machine, memberId, disk: consensus.diskQuota, logger });
    this.#reader = new ValueReader(clock);
    const kv = new KvServer({
      proposer,
      machine,
      quota,
      guard,
      reader: this.#reader,
      txnOpsMax: options.txnOpsMax,
      compacted: async () => await compactor.finished(),
    });
    this.proposer = proposer;
    this.cluster = new ClusterServer({ consensus, proposer });
    this.kv = kv;
    this.guard = guard;
    const passwords = new Passwords({ bcryptCost: options.bcryptCost ?? BCRYPT_COST_DEFAULT });
    this.auth = new AuthServer({ proposer, machine, guard, passwords, signedTokens });
    this.lease = new LeaseServer({
      proposer,
      quota,
      machine,
      guard,
      clock,
      ttlMin: Math.ceil((1.5 * options.electionTimeoutMs) / 1000),
      logger,
    });
    this.maintenance = new MaintenanceServer({ consensus, proposer, machine, clock });
    this.health = new Health({ maintenance: this.maintenance, proposer, machine, logger });
    const { lease, maintenance, health } = this;
    const { electionTimeoutMs } = options;
    this.leaderMonitor = new LeaderMonitor({ hasLeader: () => maintenance.hasLeader, electionTimeoutMs, clock });
    this.metrics = new Metrics({ consensus, machine, proposer, quota, kv, lease, maintenance, health, hub });
    const auto = options.autoCompaction;
    if (auto !== undefined) {
      const compact = async (revision: number): Promise<unknown> => await kv.compact({ revision }, 'cluster');
      this.#autoCompactor = new AutoCompactor({ auto, clock, revision: () => machine.store.revision, compact, logger });
    }
    const { corruptionCheck } = options;
    if (corruptionCheck !== undefined)
      this.#corruptionChecker = new CorruptionChecker({
        ...corruptionCheck,
        consensus,
        proposer,
        machine,
        clock,
        logger,
      });
    replica.onLeadershipChanged = (term) => this.#leadershipChanged(term);
    if (consensus.isLeader) this.#leadershipChanged(consensus.status().term);
    this.#cancelProgress = every(clock, options.watchProgressMs ?? WATCH_PROGRESS_MS_DEFAULT, () =>
      hub.notifyProgress(),
    );
    this.#cancelHousekeeping = every(clock, HOUSEKEEPING_MS, () => {
      quota
        .disarmIfSpaceFreed({ isLeader: consensus.isLeader })
        .catch((error: unknown) => logger.warn({ err: error }, 'failed to disarm the NOSPACE alarm'));
    });
  }

  [Symbol.dispose](): void {
    this.#cancelHousekeeping();
    this.#cancelProgress();
    this.#reader[Symbol.dispose]();
    this.lease[Symbol.dispose]();
    this.leaderMonitor[Symbol.dispose]();
    this.#autoCompactor?.[Symbol.dispose]();
    this.#corruptionChecker?.[Symbol.dispose]();
    this.replica[Symbol.dispose]();
    this.proposer[Symbol.dispose]();
  }

  #leadershipChanged(term: number | undefined): void {
    this.lease.leadershipChanged(term);
    this.#autoCompactor?.leadershipChanged(term !== undefined);
  }
}
