import { statSync } from 'node:fs';
import { open, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { eventually, type SeededRandom, type StoreMember } from '@naru/testkit';
import { readItems, visitRecords } from '../../packages/kv-raft/src/wal/record.ts';
import type { Cluster } from './cluster.ts';
import type { Direction } from './network.ts';
import type { Traffic } from './traffic.ts';
import type { Watchers } from './watchers.ts';

export interface NemesisContext {
  readonly cluster: Cluster;
  readonly random: SeededRandom;
  readonly traffic: Traffic;
  readonly watchers: Watchers;
  /** How long a fault lasts. */
  readonly durationMs: () => number;
  /** The highest revision for which a compaction was requested. */
  compactRevision: number;
}

/** Injects a fault and keeps it for a while. `Cluster.heal` removes any effects that remain. */
export type Fault = (context: NemesisContext) => Promise<void>;

/** The revisions that a compaction keeps, so that late watchers have history to read. */
const HISTORY_KEPT = 60;

async function leaderOrAny({ cluster, random }: NemesisContext): Promise<StoreMember> {
  return (await cluster.leaderNow()) ?? random.pick(cluster.members);
}

async function followerOf(context: NemesisContext): Promise<StoreMember> {
  const leader = await leaderOrAny(context);
  return context.random.pick(context.cluster.members.filter((each) => each !== leader));
}

async function kill(context: NemesisContext, members: readonly StoreMember[]): Promise<void> {
  const { cluster } = context;
  await Promise.all(members.map(async (each) => await cluster.stopMember(each, 'SIGKILL')));
  await delay(context.durationMs());
  for (const member of members) cluster.startMember(member);
}

async function pause(context: NemesisContext, members: readonly StoreMember[]): Promise<void> {
  for (const member of members) context.cluster.pause(member);
  await delay(context.durationMs());
  for (const member of members) context.cluster.resume(member);
}

/** Waits until a member has exited, and checks that it logged the reason. */
async function awaitEnd(context: Pick<NemesisContext, 'cluster'>, member: StoreMember, reason: RegExp): Promise<void> {
  const { cluster } = context;
  await eventually(() => member.child === undefined);
  if (!reason.test(member.output))
    cluster.problems.push(`${member.name} did not say ${reason}: ${member.output.slice(-1500)}`);
}

async function failDisk(context: NemesisContext, member: StoreMember): Promise<void> {
  const { cluster } = context;
  cluster.expectExit(member);
  cluster.setDisk(member, { syncDelayMs: 0, errorCode: 'EIO' });
  await awaitEnd(context, member, /EIO/u);
  await delay(context.durationMs());
  cluster.startMember(member);
}

/** Stops all members gracefully, and restarts them in a random order. */
async function restartAll({ cluster, random, durationMs }: NemesisContext): Promise<void> {
  await cluster.stopAll('SIGTERM');
  for (const stopped = [...cluster.members]; stopped.length > 0;) {
    for (const member of stopped.splice(random.integer(0, stopped.length - 1), 1)) cluster.startMember(member);
    await delay(durationMs() / cluster.members.length);
  }
}

/** Starts a member whose files were damaged or deleted. It is expected to exit. */
function startDamaged(cluster: Cluster, member: StoreMember): void {
  cluster.startMember(member);
  cluster.expectExit(member);
}

/** Flips a bit in a log record that a member's restart needs. It must refuse to start, and is replaced. */
async function corruptLog(context: NemesisContext): Promise<void> {
  const { cluster, random } = context;
  await cluster.leader();
  const member = random.pick(cluster.members);
  // A linearizable read: the member has caught up, so its log has many records.
  await eventually(async () => await revisionAt(cluster, member));
  await cluster.stopMember(member, 'SIGKILL');
  const directory = join(member.dataDir, 'member', 'wal');
  // A restart may not need the earlier segments.
  const segment = join(
    directory,
    (await readdir(directory)).toSorted().findLast((name) => name.endsWith('.wal')) ?? '',
  );
  const bytes = await readFile(segment);
  const records: { readonly start: number; readonly end: number; readonly hasSnapshot: boolean }[] = [];
  visitRecords(bytes, 0, ({ end, payload }, start) => {
    records.push({ start, end, hasSnapshot: readItems(payload).some((item) => 'mark' in item) });
  });
  // Damage to the last record is treated as a torn write, and damage before the record of a snapshot may be harmless.
  while (records.at(-1)?.hasSnapshot === true) records.pop();
  const { start, end } = records.at(-2) ?? { start: 0, end: 1 };
  const offset = random.integer(start, end - 1);
  bytes.writeUInt8(bytes.readUInt8(offset) ^ 1, offset);
  await writeFile(segment, bytes.subarray(0, records.at(-1)?.end));
  startDamaged(cluster, member);
  await awaitEnd(context, member, /is corrupt at offset/u);
  await cluster.replace(member);
}

async function revisionAt(cluster: Cluster, member: StoreMember): Promise<number> {
  const answer = await cluster.post(member, '/v3/kv/range', { key: 'AA==' });
  return Number((answer as { header: { revision: string } }).header.revision);
}

/**
 * One member misses writes, the cluster stops, and another member loses its data directory. These two start first: they must not
 * form a quorum. The wiped member must refuse to start, and is replaced.
 */
export async function wipeMember(context: Pick<NemesisContext, 'cluster' | 'random' | 'traffic'>): Promise<void> {
  const { cluster, random, traffic } = context;
  await cluster.leader();
  const lagging = random.pick(cluster.members);
  const wiped = random.pick(cluster.members.filter((each) => each !== lagging));
  await eventually(async () => {
    const { members } = (await cluster.post(lagging, '/v3/cluster/member/list', {})) as {
      members: { name?: string }[];
    };
    return members.some(({ name }) => name === wiped.name);
  });
  await cluster.stopMember(lagging, 'SIGKILL');
  const missed = await eventually(async () => await revisionAt(cluster, wiped));
  await eventually(() => traffic.revision > missed);
  await cluster.stopAll('SIGKILL');
  const acknowledged = traffic.revision;
  await rm(join(wiped.dataDir, 'member'), { recursive: true });
  startDamaged(cluster, wiped);
  await eventually(() => /waiting for peers|"purpose":"client"/u.test(wiped.output));
  cluster.startMember(lagging);
  if (wiped.output.includes('"purpose":"client"')) {
    const revision = await eventually(async () => await revisionAt(cluster, lagging));
    throw new Error(
      `split: ${wiped.name} and ${lagging.name} serve revision ${revision}, after ${acknowledged} was acknowledged`,
    );
  }
  await eventually(async () => await cluster.status(lagging));
  for (const member of cluster.members) if (member !== wiped && member !== lagging) cluster.startMember(member);
  // The flags of a member that joined may be outdated by later replacements.
  await awaitEnd(context, wiped, /has already been bootstrapped|error validating peerURLs|cannot fetch cluster info/u);
  await cluster.replace(wiped);
}

/** Fills the file system of a directory to the last byte. */
export async function fillDisk(dir: string): Promise<void> {
  const file = await open(join(dir, 'ballast'), 'a');
  try {
    for (let block = Buffer.alloc(1 << 20); block.length > 0;)
      try {
        await file.appendFile(block);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
        block = block.subarray(0, block.length >>> 1);
      }
  } finally {
    await file.close();
  }
}

async function diskFull(context: NemesisContext, member: StoreMember): Promise<void> {
  const { cluster } = context;
  cluster.expectExit(member);
  await fillDisk(member.dataDir);
  if (statSync(join(member.dataDir, 'ballast')).size === 0) throw new Error('nothing was filled');
  await awaitEnd(context, member, /ENOSPC/u);
  await delay(context.durationMs());
  cluster.heal();
}

/** Cuts `members` off from the others. */
async function cut(context: NemesisContext, members: readonly StoreMember[], direction: Direction): Promise<void> {
  const { cluster } = context;
  const others = cluster.members.filter((each) => !members.includes(each));
  const peers = others.flatMap((each) => cluster.hostOf(each) ?? []).map(({ address }) => ({ address, direction }));
  for (const host of members.flatMap((each) => cluster.hostOf(each) ?? []))
    cluster.network?.setFault(host, { cut: peers });
  await delay(context.durationMs());
  cluster.network?.heal();
}

async function everyLink(
  context: NemesisContext,
  fault: { readonly lossPercent?: number; readonly bytesPerSecond?: number },
): Promise<void> {
  const { network } = context.cluster;
  for (const host of network?.hosts ?? []) network?.setFault(host, fault);
  await delay(context.durationMs());
  network?.heal();
}

async function compact(context: NemesisContext): Promise<void> {
  const { cluster, watchers, random } = context;
  const revision = Math.min(watchers.nextOfAll - 1, context.traffic.revision - HISTORY_KEPT);
  if (revision <= context.compactRevision) return;
  // Recorded before the request, because the response may be lost.
  context.compactRevision = revision;
  await cluster
    .post(random.pick(cluster.members), '/v3/kv/compaction', { revision: `${revision}` })
    .catch(() => undefined);
}

async function moveLeader(context: NemesisContext): Promise<void> {
  const { cluster, random } = context;
  const leader = await cluster.leaderNow();
  const target = random.pick(cluster.members.filter((each) => each !== leader));
  if (leader === undefined) return;
  const id = (await cluster.status(target).catch(() => undefined))?.header.member_id;
  await cluster.post(leader, '/v3/maintenance/transfer-leadership', { targetID: id }).catch(() => undefined);
}

/** Faults that need nothing but processes. */
export const processFaults: Readonly<Record<string, Fault>> = {
  killLeader: async (context) => await kill(context, [await leaderOrAny(context)]),
  killFollower: async (context) => await kill(context, [await followerOf(context)]),
  killMajority: async (context) => {
    const { members } = context.cluster;
    await kill(context, members.slice(0, Math.floor(members.length / 2) + 1));
  },
  killAll: async (context) => await kill(context, [...context.cluster.members]),
  restartAll,
  wipeMember,
  corruptLog,
  pauseLeader: async (context) => await pause(context, [await leaderOrAny(context)]),
  pauseFollower: async (context) => await pause(context, [await followerOf(context)]),
  pauseAllInTurn: async (context) => {
    for (const member of context.cluster.members) {
      context.cluster.pause(member);
      await delay(context.durationMs() / 3);
      context.cluster.resume(member);
    }
  },
  restartLeader: async (context) => {
    const { cluster } = context;
    const member = await leaderOrAny(context);
    const code = await cluster.stopMember(member, 'SIGTERM');
    if (code !== 0)
      cluster.problems.push(`${member.name} ended with ${code} after SIGTERM: ${member.output.slice(-1500)}`);
    await delay(context.durationMs() / 2);
    cluster.startMember(member);
  },
  slowDisk: async (context) => {
    const { cluster, random } = context;
    const members = random.chance(0.3) ? cluster.members : [await leaderOrAny(context)];
    for (const member of members)
      cluster.setDisk(member, { syncDelayMs: random.integer(20, 300), errorCode: undefined });
    await delay(context.durationMs());
    for (const member of members) cluster.setDisk(member, { syncDelayMs: 0, errorCode: undefined });
  },
  failingDisk: async (context) =>
    await failDisk(context, context.random.chance(0.5) ? await leaderOrAny(context) : await followerOf(context)),
  nothing: async ({ durationMs }) => await delay(durationMs()),
  moveLeader,
  compact,
  defragment: async (context) => {
    const { cluster, random } = context;
    await cluster.post(random.pick(cluster.members), '/v3/maintenance/defragment', {}).catch(() => undefined);
  },
  lateWatcher: async ({ watchers, traffic, random, compactRevision }) => {
    watchers.add(Math.max(compactRevision, traffic.revision - random.integer(0, 200), 1));
    await Promise.resolve();
  },
  replaceMember: async (context) => {
    const { cluster, random } = context;
    await cluster.leader();
    const member = random.pick(cluster.members);
    await cluster.stopMember(member, 'SIGKILL');
    await delay(context.durationMs() / 2);
    await cluster.replace(member);
  },
};

/** Faults that need a network namespace for each member. */
export const networkFaults: Readonly<Record<string, Fault>> = {
  isolateLeader: async (context) => await cut(context, [await leaderOrAny(context)], 'both'),
  isolateFollower: async (context) => await cut(context, [await followerOf(context)], 'both'),
  leaderHearsNothing: async (context) => await cut(context, [await leaderOrAny(context)], 'in'),
  leaderIsNotHeard: async (context) => await cut(context, [await leaderOrAny(context)], 'out'),
  followerHearsNothing: async (context) => await cut(context, [await followerOf(context)], 'in'),
  // Each member receives packets from all but one of its peers.
  ring: async (context) => {
    const { cluster } = context;
    const hosts = cluster.members.map((each) => cluster.hostOf(each));
    for (const [i, host] of hosts.entries()) {
      const next = hosts[(i + 1) % hosts.length];
      if (host !== undefined && next !== undefined && i !== 0)
        cluster.network?.setFault(host, { cut: [{ address: next.address, direction: 'both' }] });
    }
    await delay(context.durationMs());
    cluster.network?.heal();
  },
  isolateAndKill: async (context) => {
    const { cluster } = context;
    const leader = await leaderOrAny(context);
    await Promise.all([
      cut(context, [leader], 'both'),
      delay(context.durationMs() / 3).then(async () => {
        const other = context.random.pick(cluster.members.filter((each) => each !== leader));
        await cluster.stopMember(other, 'SIGKILL');
        cluster.startMember(other);
      }),
    ]);
  },
  lossyLinks: async (context) => await everyLink(context, { lossPercent: context.random.integer(5, 35) }),
  slowLinks: async (context) => await everyLink(context, { bytesPerSecond: context.random.integer(8, 60) * 1000 }),
};

/** Faults that need a small file system for each member. */
export const diskFaults: Readonly<Record<string, Fault>> = {
  diskFullLeader: async (context) => await diskFull(context, await leaderOrAny(context)),
  diskFullFollower: async (context) => await diskFull(context, await followerOf(context)),
};
