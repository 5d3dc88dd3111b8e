import { silentLogger } from '@naru/component';
import { SimulatedDisk, type SeededRandom, type VirtualClock } from '@naru/testkit';
import type { ByteSource } from '../../src/codec/extent.ts';
import type { CommandEntry, SnapshotOptions, StateMachine } from '../../src/consensus.ts';
import type { Member } from '../../src/driver/member.ts';
import { openMember } from '../../src/driver/open-member.ts';
import type { Message } from '../../src/raft/message.ts';
import { newArchive } from '../mvcc/memory-sources.ts';
import { Replica, Services } from '../../src/server/services.ts';
import type { CommandResult, KvStateMachine } from '../../src/state-machine/state-machine.ts';
import { inspect, isDeepStrictEqual } from 'node:util';
import { resultInModelWords } from './model-results.ts';
import type { Oracle } from './oracle.ts';
import { MachineClock, ProcessClock } from './process-clock.ts';
import { SimulatedDiscovery } from './simulated-discovery.ts';
import { SimulatedTransport, type MemberNetwork } from './simulated-transport.ts';

const ELECTION_TIMEOUT_MS = 1000;
/** Stands for 1 MiB in the size of log segments, and in the margins that a member keeps on a disk. */
export const UNIT_BYTES = 2500;

/** A member's state machine, checked by the oracle. */
class WatchedMachine implements StateMachine<CommandResult> {
  readonly #name: string;
  readonly #machine: KvStateMachine;
  readonly #oracle: Oracle;

  constructor(name: string, machine: KvStateMachine, oracle: Oracle) {
    this.#name = name;
    this.#machine = machine;
    this.#oracle = oracle;
  }

  get appliedIndex(): number {
    return this.#machine.appliedIndex;
  }

  get sizeBytes(): number {
    return this.#machine.sizeBytes;
  }

  apply(entries: readonly CommandEntry[]): readonly CommandResult[] {
    let previous = this.#machine.appliedIndex;
    const applied = entries.map((entry) => {
      const known = this.#oracle.apply(this.#name, previous, entry);
      previous = entry.index;
      return known;
    });
    const results = this.#machine.apply(entries);
    for (const [i, result] of results.entries()) {
      const { index, expected } = applied[i] ?? {};
      const found = resultInModelWords(result);
      if (expected !== undefined && !isDeepStrictEqual(found, expected))
        this.#oracle.fail(`${this.#name} answers ${index} by ${inspect(found)}, not ${inspect(expected)}`);
    }
    this.#oracle.check(this.#name, this.#machine, { now: false });
    return results;
  }

  snapshot(options?: SnapshotOptions): ReturnType<StateMachine<CommandResult>['snapshot']> {
    return this.#machine.snapshot(options);
  }

  async restore(chunks: AsyncIterable<Uint8Array>, source?: ByteSource): Promise<void> {
    await this.#machine.restore(chunks, source);
    this.#oracle.counts.restores++;
    this.#oracle.check(this.#name, this.#machine, { now: true });
  }

  leadershipChanged(term: number | undefined): void {
    this.#machine.leadershipChanged(term);
  }
}

export interface HostOptions {
  readonly name: string;
  /** The member's `--initial-cluster` and `--initial-cluster-state`, evaluated at each start. */
  readonly initialCluster: () => { readonly names: readonly string[]; readonly state: 'new' | 'existing' };
  readonly clock: VirtualClock;
  readonly random: SeededRandom;
  readonly network: MemberNetwork;
  readonly oracle: Oracle;
  readonly snapshotCount: number;
  readonly batchBytesMax: number;
  readonly clockRate: number;
  readonly syncMs: readonly [number, number];
  readonly quotaBackendBytes: number;
  readonly diskBytes: number;
  readonly onSend: (host: Host, message: Message) => void;
  /** Called when the process exits by itself. */
  readonly onFailure: (host: Host, error: unknown) => void;
}

/** The parts of a member that is serving. */
export interface Running {
  readonly life: number;
  readonly member: Member<CommandResult>;
  readonly machine: KvStateMachine;
  readonly replica: Replica;
  readonly services: Services;
  readonly clock: ProcessClock;
}

/** A simulated machine with a disk, which starts and stops one member's process. */
export class Host {
  readonly name: string;
  readonly disk: SimulatedDisk;
  readonly #options: HostOptions;
  readonly #machineClock: MachineClock;
  #clock: ProcessClock;
  running: Running | undefined;
  /** The incarnation number of the process. */
  life = 0;
  /** The process was started and has not ended, though it may not serve yet. */
  isUp = false;
  /**
   * The injected damage: a flipped bit in a log record that a restart needs (`log`) or that a snapshot covers (`covered`), in a
   * snapshot, or in bytes that the member may or may not need (`live`); or the loss of the log or of all files.
   */
  damage: 'log' | 'covered' | 'snapshot' | 'live' | 'wiped' | undefined;
  /** The member will never serve again, because its files are damaged. */
  isRefused = false;
  /** It has served before. */
  hasServed = false;
  /** Its log shows that the cluster has held an election. */
  hasSeenElection = false;
  /** Called while the member receives a snapshot, whose last bytes arrive this much later. */
  transferMs: () => number = () => 0;

  constructor(options: HostOptions) {
    this.name = options.name;
    this.#options = options;
    this.#machineClock = new MachineClock(options.clock);
    const random = options.random.fork();
    this.disk = new SimulatedDisk({ clock: this.#machineClock, random, syncMs: options.syncMs });
    this.disk.capacityBytes = options.diskBytes;
    this.#clock = new ProcessClock(this.#machineClock, 1);
  }

  /** Starts the process; it may take a while until it serves. */
  start(): void {
    const { name, random, oracle, snapshotCount, batchBytesMax, clockRate } = this.#options;
    const life = ++this.life;
    this.isUp = true;
    const clock = new ProcessClock(this.#machineClock, clockRate);
    this.#clock = clock;
    // Values grow from two bytes to four or five, so each life archives a different share of them, and packs the others into runs.
    const replica = new Replica(clock, { newArchive: () => newArchive(400, 2 + (life % 3)) });
    const machine = new WatchedMachine(name, replica.machine, oracle);
    const { names, state } = this.#options.initialCluster();
    const discovery = new SimulatedDiscovery({ name, life, network: this.#options.network, clock });
    const opened = openMember<CommandResult>({
      name,
      dataDir: `/${name}`,
      initialCluster: names.map((each) => ({ name: each, peerUrls: [`http://${each}`] })),
      initialClusterState: state,
      discovery,
      advertiseClientUrls: [`http://client.${name}`],
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      snapshotCount,
      snapshotCatchUpEntries: snapshotCount >> 2,
      logCacheBytes: 200,
      walSegmentBytes: 4 * UNIT_BYTES,
      batchBytesMax,
      stateMachine: machine,
      transport: () =>
        new SimulatedTransport({
          name,
          network: this.#options.network,
          clock,
          onReport: (id, report) => discovery.received(id, report),
          transferMs: () => this.transferMs(),
          onSend: (message) => {
            // Both are sent only when their term is on disk.
            if (message.type === 'MsgAppResp' || message.type === 'MsgVote') this.hasSeenElection = true;
            this.#options.onSend(this, message);
          },
        }),
      logger: silentLogger(),
      disk: this.disk,
      ports: { clock, random: random.fork().next, defer: (fn) => void clock.after(0, fn) },
    });
    opened.then(
      (member) => {
        if (life !== this.life) return;
        this.hasServed = true;
        this.running = {
          life,
          member,
          replica,
          machine: replica.machine,
          services: this.#serve(replica, member),
          clock,
        };
        member.failed.catch((error: unknown) => this.#ended(life, error));
      },
      (error: unknown) => this.#ended(life, error),
    );
  }

  #serve(replica: Replica, member: Member<CommandResult>): Services {
    return new Services(replica, member, {
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      quotaBackendBytes: this.#options.quotaBackendBytes,
      requestBytesMax: 1 << 20,
      txnOpsMax: 128,
      clock: this.#clock,
      logger: silentLogger(),
    });
  }

  /** A member that fails ends its process. */
  #ended(life: number, error: unknown): void {
    if (life !== this.life) return;
    this.kill();
    this.#options.onFailure(this, error);
  }

  #stop(): void {
    this.life++;
    this.isUp = false;
    this.#clock.kill();
    this.#options.network.detach(this.name);
    this.running = undefined;
    this.#machineClock.resume();
  }

  /** kill -9: the page cache survives. */
  kill(): void {
    this.#stop();
    this.disk.kill();
  }

  /** Power loss: unsynced writes may be lost. */
  crash(): void {
    this.#stop();
    this.disk.crash();
  }

  /** Pauses the process for a while. */
  pause(ms: number): void {
    this.#machineClock.pause(ms);
  }

  resume(): void {
    this.#machineClock.resume();
  }
}
