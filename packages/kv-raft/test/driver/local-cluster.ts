import { setImmediate as turn } from 'node:timers/promises';
import { DynamicTls, silentLogger, systemClock } from '@naru/component';
import { eventually, freePorts, SeededRandom, SimulatedDisk } from '@naru/testkit';
import { nodeDisk } from '../../src/disk/node-disk.ts';
import type { Member } from '../../src/driver/member.ts';
import { openMember } from '../../src/driver/open-member.ts';
import { HttpDiscovery } from '../../src/peer/http-discovery.ts';
import { HttpTransport } from '../../src/peer/http-transport.ts';
import type { Message } from '../../src/raft/message.ts';
import { ListMachine } from './list-machine.ts';

/** Options for a request that waits as long as it takes. */
export const patiently = (): { readonly signal: AbortSignal } => ({ signal: new AbortController().signal });

export interface Running {
  readonly member: Member<number>;
  readonly machine: ListMachine;
}

export interface LocalClusterOptions {
  readonly snapshotCount?: number;
  /** Keeps the data in real files in this directory. Only for a single member: see LocalCluster. */
  readonly directory?: string;
  /** The number of founding members. Default: 3. */
  readonly size?: number;
  readonly strictReconfigCheck?: boolean;
  /** Whether a message is lost after it was sent. */
  readonly loses?: (message: Message) => boolean;
}

class LossyTransport extends HttpTransport {
  readonly #loses: (message: Message) => boolean;

  constructor(options: ConstructorParameters<typeof HttpTransport>[0], loses: (message: Message) => boolean) {
    super(options);
    this.#loses = loses;
  }

  override send(messages: readonly Message[]): readonly Message[] {
    return super.send(messages.filter((each) => !this.#loses(each)));
  }
}

/**
 * Members in this process, connected by real sockets. m1, m2 and m3 found the cluster, and others may join.
 *
 * Raft counts ticks, and a timer fires at most once in each turn of the event loop. Messages and the simulated disk need only a few
 * turns, so no load on the machine can make a member miss its leader. A real disk could stall for any number of turns.
 */
export class LocalCluster implements AsyncDisposable {
  /** The peer URL of each member, by its number. */
  readonly urls: readonly string[];
  readonly running = new Map<string, Running>();
  readonly #options: LocalClusterOptions;
  readonly #random = new SeededRandom(1);
  readonly #disk = new SimulatedDisk({
    clock: { ...systemClock, sleep: async () => await turn() },
    random: this.#random.fork(),
  });

  private constructor(ports: readonly number[], options: LocalClusterOptions) {
    this.urls = ports.map((port) => `http://127.0.0.1:${port}`);
    this.#options = options;
  }

  /** Resolves when the founding members have a leader. */
  static async start(options: LocalClusterOptions = {}): Promise<LocalCluster> {
    const cluster = new LocalCluster(await freePorts(6), options);
    await Promise.all(cluster.firstNames.map((name) => cluster.open(name)));
    await cluster.leader();
    return cluster;
  }

  get firstNames(): readonly string[] {
    return ['m1', 'm2', 'm3'].slice(0, this.#options.size ?? 3);
  }

  urlOf(name: string): string {
    return this.urls[Number(name.slice(1)) - 1] ?? '';
  }

  /** Opens a member; with `joining`, one that was added, with the names of all members. */
  async open(name: string, joining?: readonly string[]): Promise<Running> {
    return await this.openAt(name, this.urlOf(name), joining);
  }

  /** Opens a member that listens at `url`. */
  async openAt(name: string, url: string, joining?: readonly string[]): Promise<Running> {
    const machine = new ListMachine();
    const ports = { clock: systemClock, random: this.#random.fork().next };
    const { directory } = this.#options;
    const member = await openMember({
      ports,
      name,
      dataDir: `${directory ?? ''}/${name}`,
      disk: directory === undefined ? this.#disk : nodeDisk,
      initialCluster: (joining ?? this.firstNames).map((each) => ({ name: each, peerUrls: [this.urlOf(each)] })),
      initialClusterState: joining === undefined ? 'new' : 'existing',
      discovery: new HttpDiscovery({ listenUrls: [url], tls: new DynamicTls({}), clientCertAuth: false }),
      advertiseClientUrls: [`http://client.${name}`],
      heartbeatIntervalMs: 10,
      electionTimeoutMs: 300,
      snapshotCount: this.#options.snapshotCount ?? 100_000,
      snapshotCatchUpEntries: 10,
      strictReconfigCheck: this.#options.strictReconfigCheck ?? false,
      stateMachine: machine,
      transport: (ids) => {
        const { loses = () => false } = this.#options;
        return new LossyTransport({ ids, listenUrls: [url], ...ports, logger: silentLogger() }, loses);
      },
      logger: silentLogger(),
    });
    const running = { member, machine };
    this.running.set(name, running);
    return running;
  }

  async stop(name: string): Promise<void> {
    const running = this.running.get(name);
    this.running.delete(name);
    await running?.member[Symbol.asyncDispose]();
  }

  /** Deletes a member's data dir. */
  forget(name: string): void {
    this.#disk.wipe(`/${name}`);
  }

  get(name: string): Running {
    const running = this.running.get(name);
    if (running === undefined) throw new Error(`${name} is not running`);
    return running;
  }

  /**
   * Waits until all running members follow one leader in the same term, and have published their names through it. No election is
   * in progress then, so a later proposal cannot lose its leader.
   */
  async leader(): Promise<string> {
    return await eventually(() => {
      const running = [...this.running];
      const [name, leader] = running.find(([, { member }]) => member.isLeader) ?? [];
      if (name === undefined || leader === undefined) return false;
      const expected = leader.member.status();
      const isSettled = running.every(([each, { member }]) => {
        const { leaderId, term, members } = member.status();
        return leaderId === expected.memberId && term === expected.term && members.some((info) => info.name === each);
      });
      return isSettled && name;
    });
  }

  async allHave(items: readonly string[]): Promise<void> {
    const expected = items.join();
    await eventually(() => [...this.running.values()].every(({ machine }) => machine.items.join() === expected));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.running.keys()].map((name) => this.stop(name)));
  }
}
