import { rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { eventually, type SeededRandom } from '@naru/testkit';
import { fillDisk } from '../nemesis.ts';
import type { ClusterProcesses } from './cluster-processes.ts';
import type { Isolation } from './isolation.ts';

export interface FaultContext {
  readonly cluster: ClusterProcesses;
  readonly random: SeededRandom;
  /** How long a short fault lasts. */
  readonly durationMs: () => number;
  /** Nodes whose pods may have been evicted. */
  readonly lostNodes: Set<string>;
}

export interface Fault {
  readonly run: (context: FaultContext) => Promise<void>;
  /** Whether the fault must be invisible to clients. */
  readonly unnoticed?: boolean;
  /** A prerequisite of the fault. */
  readonly needs?: 'isolation';
}

/** Longer than a renew deadline, a lease of a controller and a heartbeat. */
const HUNG_MS = 20_000;
const EVICTION_DEADLINE_MS = 60_000;
const END_DEADLINE_MS = 30_000;
/** The deadline for a process to serve again after a clean stop. */
const START_DEADLINE_MS = 30_000;

async function kill({ cluster, durationMs }: FaultContext, ...names: readonly string[]): Promise<void> {
  const killed = await Promise.all(names.map(async (name) => await cluster.act('kill', name)));
  await delay(durationMs());
  await Promise.all(killed.flat().map(async (name) => await cluster.act('restart', name)));
}

async function pause({ cluster }: FaultContext, name: string, ms: number): Promise<void> {
  const paused = await cluster.act('pause', name);
  await delay(ms);
  await Promise.all(paused.map(async (each) => await cluster.act('resume', each)));
}

/** Restarts a process gracefully, and resolves when it serves. */
async function restart({ cluster }: FaultContext, name: string): Promise<void> {
  await cluster.act('restart', name);
  await eventually(
    async () => {
      await delay(100);
      return (await cluster.status()).processes.find((each) => each.name === name)?.state === 'running';
    },
    { deadlineMs: START_DEADLINE_MS },
  );
}

function isolationOf({ cluster }: FaultContext): Isolation {
  const { isolation } = cluster;
  if (isolation === undefined) throw new Error('needs namespaces');
  return isolation;
}

/** The client and peer ports of the store's members. */
function storePorts({ cluster }: FaultContext): {
  readonly client: readonly number[];
  readonly peer: readonly number[];
} {
  const client = cluster.topology.storeEndpoints.map((each) => Number(new URL(each).port));
  return { client, peer: client.map((each) => each + 1) };
}

async function storeMember({ cluster, random }: FaultContext, role: 'leader' | 'follower'): Promise<string> {
  const leader = await cluster.storeLeader();
  const members = cluster.namesOf('kv');
  return role === 'leader' ? (leader ?? random.pick(members)) : random.pick(members.filter((each) => each !== leader));
}

/** Cuts a member off from the others; API servers still reach it. */
async function cutMember(context: FaultContext, role: 'leader' | 'follower'): Promise<void> {
  const name = await storeMember(context, role);
  const { peer } = storePorts(context);
  const own = peer[context.cluster.namesOf('kv').indexOf(name)] ?? 0;
  const isolation = isolationOf(context);
  isolation.cut(await context.cluster.pidOf(name), {
    remotePorts: peer.filter((each) => each !== own),
    ownPorts: [own],
  });
  await delay(context.durationMs() * 3);
  isolation.heal();
}

/** A member exits on a full disk and logs the reason. It recovers when space is freed. */
async function fullDisk(context: FaultContext, role: 'leader' | 'follower'): Promise<void> {
  const { cluster } = context;
  isolationOf(context);
  const name = await storeMember(context, role);
  const dir = join(cluster.dataDir, name);
  cluster.mayEnd.add(name);
  cluster.note(name);
  cluster.logOf(name);
  const status = async () => (await cluster.status()).processes.find((each) => each.name === name);
  const before = await status();
  await fillDisk(dir);
  if (statSync(join(dir, 'ballast')).size === 0) throw new Error('nothing was filled');
  try {
    await eventually(
      async () => {
        await delay(100);
        // It may have exited while the disk was being filled. If it then needs a snapshot, it refuses that and keeps running.
        const now = await status();
        return now?.state === 'exited' || now?.restarts !== before?.restarts;
      },
      { deadlineMs: END_DEADLINE_MS },
    );
    await delay(context.durationMs());
  } finally {
    rmSync(join(dir, 'ballast'));
  }
  const said = cluster.logOf(name).map(({ msg, err }) => `${msg}: ${err?.message}`);
  if (!said.some((each) => each.includes('ENOSPC')))
    throw new Error(`${name} did not say that its disk is full: ${said.slice(-5).join('; ')}`);
}

/** Waits until a node's pods have been evicted. */
async function awaitEviction(context: FaultContext, node: string, hasPods: () => Promise<boolean>): Promise<void> {
  context.lostNodes.add(node);
  await eventually(
    async () => {
      await delay(250);
      return !(await hasPods());
    },
    { deadlineMs: EVICTION_DEADLINE_MS },
  );
}

export interface NodeView {
  /** Whether pods are bound to the node that neither have ended nor are being deleted. */
  readonly hasPods: (node: string) => Promise<boolean>;
}

/** The first API server is never stopped, because a slow leak shows only in a long-lived process. */
function mortalApiserver({ cluster, random }: FaultContext): string {
  return random.pick(cluster.namesOf('apiserver').slice(1));
}

/** All faults, by name. */
export function faultsOf(view: NodeView): Readonly<Record<string, Fault>> {
  const nodeOf = ({ cluster, random }: FaultContext): { readonly node: string; readonly kubelet: string } => {
    const kubelet = random.pick(cluster.namesOf('kubelet').filter((name) => name.startsWith('kubelet-')));
    return { kubelet, node: kubelet.replace('kubelet', 'node') };
  };
  return {
    nothing: { unnoticed: true, run: async ({ durationMs }) => await delay(durationMs()) },
    restartMember: {
      unnoticed: true,
      run: async (context) => await restart(context, await storeMember(context, 'follower')),
    },
    restartStoreLeader: {
      unnoticed: true,
      run: async (context) => await restart(context, await storeMember(context, 'leader')),
    },
    restartApiserver: {
      unnoticed: true,
      run: async (context) => await restart(context, mortalApiserver(context)),
    },
    restartControllers: {
      unnoticed: true,
      run: async (context) => {
        await Promise.all(['controller-manager', 'scheduler'].map(async (each) => await restart(context, each)));
      },
    },
    killStoreLeader: { run: async (context) => await kill(context, await storeMember(context, 'leader')) },
    killMinority: {
      run: async (context) => {
        const leader = await storeMember(context, 'leader');
        const others = context.cluster.namesOf('kv').filter((each) => each !== leader);
        await kill(context, leader, ...others.slice(0, Math.floor(others.length / 2) - 1));
      },
    },
    pauseStoreLeader: {
      run: async (context) => await pause(context, await storeMember(context, 'leader'), context.durationMs()),
    },
    fullDisk: { needs: 'isolation', run: async (context) => await fullDisk(context, 'follower') },
    fullDiskLeader: { needs: 'isolation', run: async (context) => await fullDisk(context, 'leader') },
    cutMember: { needs: 'isolation', run: async (context) => await cutMember(context, 'follower') },
    cutStoreLeader: { needs: 'isolation', run: async (context) => await cutMember(context, 'leader') },
    cutApiserver: {
      needs: 'isolation',
      run: async (context) => {
        const { cluster, random, durationMs } = context;
        const pid = await cluster.pidOf(random.pick(cluster.namesOf('apiserver')));
        isolationOf(context).cut(pid, { remotePorts: storePorts(context).client, ownPorts: [] });
        await delay(durationMs() * 2);
        isolationOf(context).heal();
      },
    },
    hangApiserver: {
      run: async (context) => await pause(context, context.random.pick(context.cluster.namesOf('apiserver')), HUNG_MS),
    },
    killApiserver: {
      run: async (context) => await kill(context, mortalApiserver(context)),
    },
    killControllerManager: { run: async (context) => await kill(context, 'controller-manager') },
    killScheduler: { run: async (context) => await kill(context, 'scheduler') },
    pauseControllerManager: { run: async (context) => await pause(context, 'controller-manager', HUNG_MS) },
    killKubelet: { run: async (context) => await kill(context, nodeOf(context).kubelet) },
    pauseKubelet: { run: async (context) => await pause(context, nodeOf(context).kubelet, context.durationMs()) },
    loseNode: {
      run: async (context) => {
        const { node } = nodeOf(context);
        const killed = await context.cluster.act('kill', node);
        await awaitEviction(context, node, async () => await view.hasPods(node));
        for (const each of killed) await context.cluster.act('restart', each);
      },
    },
    cutNode: {
      needs: 'isolation',
      run: async (context) => {
        const { node, kubelet } = nodeOf(context);
        const { cluster } = context;
        cluster.note(kubelet);
        isolationOf(context).cut(await cluster.pidOf(kubelet), {
          remotePorts: [cluster.topology.apiserverPort],
          ownPorts: [],
        });
        await awaitEviction(context, node, async () => await view.hasPods(node));
        isolationOf(context).heal();
      },
    },
  };
}

/** The names of the faults that are available, with or without namespaces. */
export function faultNames({ isolated }: { readonly isolated: boolean }): readonly string[] {
  const all = faultsOf({ hasPods: async () => false });
  return Object.keys(all).filter((name) => isolated || all[name]?.needs === undefined);
}
