/** `naru status` and `naru leader`. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { nodeNames } from '../compose/compose-cluster.ts';
import { RefusedError } from '../errors.ts';
import { findCluster, findComposeCluster } from '../find-cluster.ts';
import { readJoinOptions } from '../joining/node-file.ts';
import { storeMembersOf } from '../observer/cluster-access.ts';
import { firstEnd } from '../pki/certificate-ends.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import { HealthProbe, leaderOf, type StoreStatus } from '../supervisor/health.ts';
import type { ProcessStatus } from '../supervisor/managed-process.ts';
import { files, type Topology } from '../topology.ts';
import { dataDirFlag, formatTable, parseWords, type Command } from './command.ts';

/** Long enough for an election that is under way. */
const ELECTION_WAIT_MS = 5000;
const POLL_MS = 200;

/** Resident memory in MiB, from /proc. */
async function residentMiB(pid: number | undefined): Promise<number | undefined> {
  if (pid === undefined) return undefined;
  const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
  const kib = /^VmRSS:\s+(\d+) kB$/mu.exec(status)?.[1];
  return kib === undefined ? undefined : Number(kib) / 1024;
}

function storeColumn(members: readonly StoreStatus[], name: string): string {
  const member = members.find((each) => each.member === name);
  if (member === undefined) return '';
  return `${member.leader ? 'leader' : 'follower'}, term ${member.term}, revision ${member.revision}`;
}

async function storeStatus(dataDir: string): Promise<readonly StoreStatus[]> {
  await using probe = await HealthProbe.open(await findCluster(dataDir));
  return await probe.storeStatus();
}

async function supervisedRows(dataDir: string, isJoined: boolean): Promise<readonly (readonly string[])[]> {
  const { processes } = await new ControlClient(dataDir).status();
  const members = isJoined ? [] : await storeStatus(dataDir);
  const row = async ({ name, role, pid, state, restarts }: ProcessStatus): Promise<readonly string[]> => {
    const memory = await residentMiB(pid);
    const mib = memory === undefined ? '-' : `${memory.toFixed(0)} MiB`;
    return [name, role, String(pid ?? '-'), state, String(restarts), mib, storeColumn(members, name)];
  };
  const topology = isJoined ? undefined : await findCluster(dataDir);
  const external = (topology?.etcd === undefined ? [] : storeMembersOf(topology)).map(({ name }) => {
    const store = storeColumn(members, name);
    return [name, 'etcd', '-', store === '' ? 'unavailable' : 'running', '-', '-', store];
  });
  const header = ['NAME', 'ROLE', 'PID', 'STATE', 'RESTARTS', 'MEMORY', 'STORE'];
  return [header, ...external, ...(await Promise.all(processes.map(row)))];
}

/** Only the engine knows pids and restarts; the state is that of each service's health check. */
async function composeRows(topology: Topology): Promise<readonly (readonly string[])[]> {
  await using probe = await HealthProbe.open(topology);
  const [members, nodes, healthy] = await Promise.all([
    probe.storeStatus(),
    probe.nodeStates(),
    Promise.all(topology.processes.map(async (each) => await probe.isHealthy(each))),
  ]);
  // Without the API, the state of a node is unknown.
  const states = new Map(nodeNames.map((name) => [name, 'unknown']));
  for (const { name, state } of nodes) states.set(name, state);
  return [
    ['NAME', 'ROLE', 'STATE', 'STORE'],
    ...topology.processes.map(({ name, role }, i) => {
      const store = storeColumn(members, name);
      // A member without quorum answers, but fails its health check.
      return [name, role, healthy[i] === true || store !== '' ? 'running' : 'unavailable', store];
    }),
    ...Array.from(states, ([name, state]) => [name, 'node', state]),
  ];
}

export const statusCommand: Command = {
  summary: "show each process, and the store's leader and term",
  usage: 'naru status [--data-dir D]',
  flags: dataDirFlag,
  async run(context) {
    const { dataDir } = parseWords(context, 0, this.usage);
    const compose = await findComposeCluster(dataDir);
    const isJoined = (await readJoinOptions(dataDir)) !== undefined;
    const rows = compose === undefined ? await supervisedRows(dataDir, isJoined) : await composeRows(compose);
    for (const line of formatTable(rows)) context.print(line);
    // The kubelet of a joined node renews its certificates itself.
    if (isJoined) return 0;
    context.remark(
      `the first certificate ends on ${await firstEnd(compose?.pki ?? join(dataDir, files.pki), dataDir)}`,
    );
    return 0;
  },
};

export const leaderCommand: Command = {
  summary: "print the name of the store's leader",
  usage: 'naru leader [--data-dir D]',
  flags: dataDirFlag,
  async run(context) {
    const { dataDir } = parseWords(context, 0, this.usage);
    for (const deadline = performance.now() + ELECTION_WAIT_MS; performance.now() < deadline; await delay(POLL_MS)) {
      const leader = leaderOf(await storeStatus(dataDir));
      if (leader === undefined) continue;
      context.print(leader);
      return 0;
    }
    throw new RefusedError('the store has no leader; `naru status` shows its members');
  },
};
