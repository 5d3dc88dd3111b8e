import { join } from 'node:path';
import type { SeededRandom, VirtualClock } from '@naru/testkit';
import type { Message } from '../../src/raft/message.ts';
import type { Host } from './host.ts';
import { replayedRecords } from './replayed-records.ts';
import type { MemberNetwork } from './simulated-transport.ts';

/** The kinds of fault. Each seed disables some, so that they do not mask the others. */
export const faultNames = [
  'loss',
  'duplicates',
  'reorder',
  'delay',
  'late-messages',
  'partition',
  'one-way-partition',
  'kill',
  'crash',
  'power-loss',
  'crash-at-promise',
  'slow-sync',
  'disk-fault',
  'bit-rot',
  'pause',
  'clock-skew',
  'transfer',
  'membership',
  'small-quota',
  'snapshot-rot',
  'wipe',
  'restart-all',
  'small-disk',
  'live-rot',
  'lost-tail',
  'slow-write',
  'election-during-transfer',
  'tight-disk',
] as const;
export type FaultName = (typeof faultNames)[number];

/** Faults that are single events. The others apply continuously, and one does both. */
const moments = [
  'partition',
  'one-way-partition',
  'kill',
  'crash',
  'power-loss',
  'disk-fault',
  'bit-rot',
  'pause',
  'transfer',
  'snapshot-rot',
  // Listed twice, because it is often skipped when the cluster cannot afford to lose a member.
  'wipe',
  'wipe',
  'restart-all',
  'live-rot',
  'lost-tail',
  'election-during-transfer',
] as const satisfies readonly FaultName[];

/** Bounds of a sync's duration on a healthy disk. */
export const QUICK_SYNC_MS = [0, 2] as const;

export interface FaultsOptions {
  readonly enabled: ReadonlySet<FaultName>;
  readonly clock: VirtualClock;
  readonly random: SeededRandom;
  readonly network: MemberNetwork;
  readonly hosts: () => readonly Host[];
  /** Restarts a host's process, if that is allowed. */
  readonly restart: (host: Host) => void;
  /** Sends this many writes to one member at once. */
  readonly flood: (host: Host, count: number) => void;
  readonly onWipe: (memberId: bigint) => void;
  readonly note: (text: string) => void;
}

/** Injects a seed's faults at random times. */
export class Faults {
  readonly #options: FaultsOptions;
  readonly #moments: readonly (typeof moments)[number][];
  readonly #heldUntilMs = new Map<Host, number>();
  #active = true;
  #isolatedUntilMs = 0;

  constructor(options: FaultsOptions) {
    this.#options = options;
    this.#moments = moments.filter((name) => options.enabled.has(name));
    const { random, network, enabled } = options;
    const { faults } = network;
    if (enabled.has('loss')) faults.lossRate = random.pick([0.01, 0.05, 0.2]);
    if (enabled.has('duplicates')) faults.duplicateRate = random.pick([0.01, 0.1, 0.3]);
    if (enabled.has('reorder')) faults.reorder = true;
    if (enabled.has('late-messages'))
      Object.assign(faults, { lateRate: random.pick([0.01, 0.05]), lateMs: [200, 3000] });
    faults.delayMs = enabled.has('delay') ? [0, random.pick([10, 50, 300])] : [0, 2];
  }

  /** Adds the continuous faults to a new host. */
  attach(host: Host): void {
    const { enabled, clock, hosts, note } = this.#options;
    const random = this.#options.random.fork();
    let lastSyncMs = 0;
    if (enabled.has('slow-write'))
      host.disk.stallMs = () => {
        // As with a disk that has spun down, the first write after a pause is the most likely to be slow.
        const chance = host.hasSeenElection && clock.monotonic() - lastSyncMs > 1500 ? 0.7 : 0.001;
        lastSyncMs = clock.monotonic();
        return this.#active && random.chance(chance) ? random.integer(200, 2000) : 0;
      };
    if (enabled.has('election-during-transfer'))
      host.transferMs = () => {
        if (!this.#active || random.chance(0.3)) return 0;
        note(`the leader changes while ${host.name} receives a snapshot`);
        for (const { running } of hosts()) void running?.member.tryTransferLeadership();
        return random.integer(0, 500);
      };
  }

  inject(): void {
    const { random, hosts, clock, note } = this.#options;
    // Most faults would end a leader's isolation, or keep the others from taking a snapshot meanwhile.
    if (this.#moments.length === 0 || (clock.monotonic() < this.#isolatedUntilMs && random.chance(0.9))) return;
    const host = this.#victim();
    const fault = random.pick(this.#moments);
    note(`${fault} ${host.name}`);
    switch (fault) {
      case 'partition':
      case 'one-way-partition':
        return this.#partition(fault);
      case 'kill':
        return this.#end(host, 'kill', random.integer(0, 4000));
      case 'crash':
        return this.#end(host, 'crash', random.integer(0, 4000));
      case 'power-loss':
        for (const each of hosts()) this.#end(each, 'crash', random.integer(0, 500));
        return undefined;
      case 'disk-fault':
        return this.#diskFault(host);
      case 'bit-rot':
        return this.#rot(host);
      case 'snapshot-rot':
        return this.#rotSnapshot(host);
      case 'live-rot':
        return this.#rotLive(host);
      case 'wipe':
        return random.chance(0.2) ? this.#wipe(host) : this.#restartAll(host);
      case 'restart-all':
        return this.#restartAll(undefined);
      case 'lost-tail':
        return this.#loseTail();
      case 'election-during-transfer':
        // The member misses enough entries to need a snapshot.
        return hosts().every(({ isUp }) => isUp) ? this.#stopFor(host, random.integer(2000, 5000)) : undefined;
      case 'pause':
        return host.pause(random.integer(10, 5000));
      case 'transfer':
        for (const { running } of hosts()) void running?.member.tryTransferLeadership();
        return undefined;
      default:
        return fault satisfies never;
    }
  }

  /** Prefers the leader, whose failure exercises more code. */
  #victim(): Host {
    const { random, hosts } = this.#options;
    const leader = hosts().find(({ running }) => running?.member.isLeader === true);
    return leader !== undefined && random.chance(0.4) ? leader : random.pick(hosts());
  }

  /** Sometimes crashes a member right after it sends a vote or an acknowledgment, and restarts it at once. */
  sent(host: Host, message: Message): void {
    const { enabled, random, clock } = this.#options;
    if (!this.#active || !enabled.has('crash-at-promise')) return;
    const isVote = message.type === 'MsgVote' || (message.type === 'MsgVoteResp' && !message.reject);
    const isAcknowledgement = message.type === 'MsgAppResp' && !message.reject;
    if (!random.chance(isVote ? 0.3 : isAcknowledgement ? 0.003 : 0)) return;
    const { life } = host;
    const [how, downMs] = [random.pick(['kill', 'crash'] as const), random.integer(0, 100)];
    clock.after(0, () => {
      if (life === host.life && this.#active) this.#end(host, how, downMs);
    });
  }

  /** Heals all faults, and injects no more. */
  healAll(): void {
    this.#active = false;
    const { network, hosts } = this.#options;
    network.heal();
    Object.assign(network.faults, { lossRate: 0, duplicateRate: 0, delayMs: [0, 2], reorder: false, lateRate: 0 });
    for (const host of hosts()) {
      host.disk.fault = undefined;
      host.disk.syncMs = QUICK_SYNC_MS;
      host.resume();
    }
  }

  #end(host: Host, how: 'kill' | 'crash', downMs: number): void {
    this.#options.note(`${how} of ${host.name} for ${downMs}`);
    host[how]();
    this.#options.clock.after(downMs, () => this.#options.restart(host));
  }

  #partition(kind: 'partition' | 'one-way-partition'): void {
    const { random, network, hosts } = this.#options;
    network.heal();
    if (random.chance(0.4)) return;
    const names = hosts().map(({ name }) => name);
    const alone = this.#victim().name;
    const others = names.filter((name) => name !== alone);
    if (kind === 'one-way-partition') {
      if (random.chance(0.5)) for (const other of others) network.cut(alone, other);
      else network.cut(random.pick(others), alone);
      return;
    }
    const second = random.pick(others);
    const size = names.length > 3 && random.chance(0.5) ? 2 : 1;
    const some = size === 2 ? [alone, second] : [alone];
    network.partition(
      some,
      names.filter((name) => !some.includes(name)),
    );
  }

  /** The leader is cut off, and appends more entries than the others commit until it returns. */
  #loseTail(): void {
    const { random, network, hosts, clock, flood } = this.#options;
    const leader = hosts().find(({ running }) => running?.member.isLeader === true);
    if (leader === undefined || clock.monotonic() < this.#isolatedUntilMs) return;
    const others = hosts().filter((each) => each !== leader);
    if (others.length === 0) return;
    network.partition(
      [leader.name],
      others.map(({ name }) => name),
    );
    flood(leader, random.integer(200, 600));
    const isolatedMs = random.integer(3000, 6000);
    this.#isolatedUntilMs = clock.monotonic() + isolatedMs + 1000;
    // The clients may all be waiting for the old leader, and the new one needs entries to take a snapshot.
    clock.after(isolatedMs - 500, () => flood(random.pick(others), 60));
    clock.after(isolatedMs, () => network.heal());
  }

  #diskFault(host: Host): void {
    const { random, clock } = this.#options;
    host.disk.fault = random.pick(['write', 'sync', 'full'] as const);
    clock.after(random.integer(0, 2000), () => {
      host.disk.fault = undefined;
    });
  }

  /** Whether the cluster can survive the loss of this member's files: only a minority may lose them. */
  #mayDamage(host: Host): boolean {
    const { hosts, enabled } = this.#options;
    const damaged = hosts().filter(({ damage }) => damage !== undefined).length;
    // With membership changes, two lost disks may be two of three votes.
    const most = enabled.has('membership') ? 1 : (hosts().length - 1) / 2;
    if (host.damage !== undefined || host.running === undefined || damaged + 1 > most) return false;
    const { members, memberId } = host.running.member.status();
    if (members.filter(({ isLearner }) => !isLearner).length < 3) return false;
    // Members that have never served cannot make up for the loss: they either cannot join, or bootstrap a new cluster.
    const haveStarted = members.every(({ id, name }) => id === memberId || name !== '');
    return haveStarted && hosts().every(({ hasSeenElection }) => hasSeenElection);
  }

  /** The member loses its data directory, or only its log, and is started again. */
  #wipe(host: Host): void {
    const { random, note, onWipe } = this.#options;
    if (host.running === undefined || !this.#mayDamage(host)) return;
    onWipe(host.running.member.status().memberId);
    this.#end(host, 'kill', random.integer(0, 200));
    const directory = random.chance(0.8) ? `/${host.name}` : join(`/${host.name}`, 'member', 'wal');
    note(`${directory} is wiped`);
    host.damage = 'wiped';
    host.disk.wipe(directory);
  }

  /**
   * One member stops early and misses writes, then all others stop. They start again in any order; with `wiped`, that member
   * loses its files, and it and the lagging one are alone for a while.
   */
  #restartAll(wiped: Host | undefined): void {
    const { random, hosts, clock } = this.#options;
    if (wiped !== undefined && !this.#mayDamage(wiped)) return;
    const lagMs = random.integer(100, 600);
    this.#stopFor(random.pick(hosts().filter((each) => each !== wiped)), lagMs + random.integer(200, 600));
    clock.after(lagMs, () => {
      if (!this.#active) return;
      if (wiped !== undefined) this.#wipe(wiped);
      const downMsMin = wiped === undefined ? 0 : 1500;
      for (const host of hosts()) if (host.isUp) this.#stopFor(host, random.integer(downMsMin, 3000));
    });
  }

  /** Kills a member, and keeps other faults from restarting it early. */
  #stopFor(host: Host, downMs: number): void {
    this.#heldUntilMs.set(host, this.#options.clock.monotonic() + downMs);
    this.#end(host, 'kill', downMs);
  }

  isHeldDown(host: Host): boolean {
    return this.#options.clock.monotonic() < (this.#heldUntilMs.get(host) ?? 0);
  }

  /** Flips a bit of the newest snapshot. The member falls back to an older one, or refuses to start. */
  #rotSnapshot(host: Host): void {
    const { random } = this.#options;
    const path = host.disk.paths().findLast((each) => each.endsWith('.snap'));
    if (path === undefined || !this.#mayDamage(host)) return;
    this.#end(host, 'kill', random.integer(0, 500));
    host.damage = 'snapshot';
    host.disk.rot(path, random.integer(0, host.disk.contents(path).length - 1));
  }

  /** Flips bits of a running member's file. It exits if it reads one, and never serves a wrong value. */
  #rotLive(host: Host): void {
    const { random } = this.#options;
    // Damage to the last segment can look like a torn write.
    const paths = host.disk
      .paths()
      .filter((each) => !each.endsWith('.tmp'))
      .slice(0, -1);
    if (paths.length === 0 || !this.#mayDamage(host)) return;
    const path = random.pick(paths);
    const { length } = host.disk.contents(path);
    host.damage = 'live';
    for (let offset = random.integer(0, length - 1); offset < length; offset += random.integer(1, 50))
      host.disk.rot(path, offset);
  }

  /** Flips a bit of the log that a restart reads, but not of its last record, where it would look like a torn write. */
  #rot(host: Host): void {
    const { random } = this.#options;
    if (!this.#mayDamage(host)) return;
    const records = replayedRecords(host).slice(0, -1);
    if (records.length === 0) return;
    const { path, offset, end, damage } = random.pick(records);
    this.#end(host, 'kill', random.integer(0, 500));
    host.damage = damage;
    host.disk.rot(path, random.integer(offset, end - 1));
  }
}
