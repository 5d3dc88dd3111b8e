/** `naru member list` and `naru member replace`. */
import { resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseFlags, UsageError, type FlagTable } from '@naru/component';
import { NotRunningError, RefusedError } from '../errors.ts';
import { findCluster, findComposeCluster } from '../find-cluster.ts';
import { entryOf, findObstacle } from '../store/replacement-plan.ts';
import type { StoreAdmin, StoreState } from '../store/store-admin.ts';
import { listNames, type StoreCommands } from '../store/store-advice.ts';
import { StoreRecord } from '../store/store-record.ts';
import { describeStatus } from '../store/store-status.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import { HealthProbe } from '../supervisor/health.ts';
import type { Topology } from '../topology.ts';
import { dataDirFlag, formatTable, splitArguments, type Command, type CommandContext } from './command.ts';
import { storeCommands } from './store-commands.ts';

const memberFlags = {
  ...dataDirFlag,
  timeout: { type: 'duration', default: 120_000, description: 'How long `replace` waits for the new member.' },
} as const satisfies FlagTable;

const POLL_MS = 200;
/** How long to retry the safety checks, so that a leader election in progress can finish. */
const ELECTION_WAIT_MS = 5000;
/** The store's own reconfiguration check delays a membership change by five seconds, so only longer waits are reported. */
const REPORT_AFTER_MS = 10_000;

async function list(topology: Topology, admin: StoreAdmin, context: CommandContext): Promise<number> {
  const { statuses, members: confirmed } = await admin.state();
  const [answering] = statuses;
  if (answering === undefined) throw new NotRunningError('no store member is reachable');
  if (confirmed === undefined)
    context.remark(`the store has no quorum; this list is from ${answering.member} and may be out of date`);
  const members =
    confirmed ??
    (await admin.knownMembers(answering.member).catch((error: Error) => {
      throw new RefusedError(`${answering.member}: ${error.message}`);
    }));
  const rows = members.map((entry) => {
    const status = statuses.find(({ id }) => id === entry.id);
    const name = topology.members.find((each) => entryOf(each, members) === entry)?.name ?? (entry.name || '-');
    const isAsked =
      topology.etcd === undefined || entry.clientUrls.some((url) => topology.storeEndpoints.includes(url));
    const silent = entry.name === '' ? 'unstarted' : isAsked ? 'down' : 'unknown';
    const state = status === undefined ? silent : describeStatus(status);
    return [name, entry.id.toString(16), entry.isLearner ? 'learner' : 'voter', entry.peerUrls.join(), state];
  });
  const removed = topology.members.filter((each) => entryOf(each, members) === undefined);
  rows.push(...removed.map(({ name, peerUrl }) => [name, '-', '-', peerUrl, 'removed']));
  const sorted = rows.toSorted(([a = ''], [b = '']) => a.localeCompare(b));
  for (const line of formatTable([['NAME', 'ID', 'ROLE', 'PEER URL', 'STATE'], ...sorted])) context.print(line);
  return 0;
}

/** Returns the store's state once it is safe to replace the named members. @throws RefusedError if it stays unsafe */
async function safeState(
  names: readonly string[],
  { members }: Topology,
  admin: StoreAdmin,
  commands: StoreCommands,
): Promise<StoreState> {
  for (const deadline = performance.now() + ELECTION_WAIT_MS; ; await delay(POLL_MS)) {
    const state = await admin.state();
    const obstacle = findObstacle(names, members, state);
    if (obstacle === undefined) return state;
    if (performance.now() < deadline) continue;
    const advice =
      state.members === undefined
        ? `. If the other members cannot be started, stop the cluster and rebuild the store:\n  ${commands.recover}`
        : '';
    throw new RefusedError(`cannot replace ${listNames(names)}: ${obstacle}${advice}`);
  }
}

/**
 * Waits for the replacements to finish. The supervisor or the Compose service `naru` performs them, and continues if this command
 * exits.
 * @throws RefusedError on timeout or interruption
 */
async function waitForReplacements(
  names: readonly string[],
  record: StoreRecord,
  { timeoutMs, print, signal }: Pick<CommandContext, 'print' | 'signal'> & { readonly timeoutMs: number },
): Promise<void> {
  const started = performance.now();
  const said = new Set<string>();
  for (;;) {
    const pending = (await Promise.all(names.map(async (name) => await record.replacement(name)))).filter(
      (each) => each !== undefined,
    );
    if (pending.length === 0) return;
    const elapsedMs = performance.now() - started;
    const reasons = pending.flatMap(({ waitingFor }) => waitingFor ?? []);
    if (elapsedMs > timeoutMs || signal.aborted)
      throw new RefusedError(
        `the replacement has not finished yet${reasons.length === 0 ? '' : ` (${reasons.join('; ')})`}; it continues while the cluster runs`,
      );
    for (const reason of elapsedMs > REPORT_AFTER_MS ? reasons : []) {
      if (!said.has(reason)) print(`waiting: ${reason}`);
      said.add(reason);
    }
    await delay(POLL_MS);
  }
}

export const memberCommand: Command = {
  summary: 'List or replace store members',
  details: `Subcommands:
  list             Show each member's ID, role, peer URL and state
  replace NAME...  Replace members, such as kv-2, whose data is lost or damaged

A replacement removes the member, adds an empty learner in its place, and promotes the learner when it has
caught up. It requires a quorum, and all other members must be healthy.`,
  usage: 'naru member (list | replace NAME...) [flags]',
  flags: memberFlags,
  async run(context) {
    const { words, flags } = splitArguments(context.argv);
    const values = parseFlags(memberFlags, flags);
    const [action, ...rest] = words;
    const names = [...new Set(rest)];
    if (action !== (names.length === 0 ? 'list' : 'replace')) throw new UsageError(`usage: ${this.usage}`);
    const dataDir = resolve(context.cwd, values['data-dir']);
    const topology = await findCluster(dataDir);
    await using probe = await HealthProbe.open(topology);
    if (action === 'list') return await list(topology, probe.store, context);
    if (topology.etcd !== undefined)
      throw new UsageError('this cluster uses an external etcd; replace its members with `etcdctl member`');
    const known = topology.members.map(({ name }) => name);
    const unknown = names.find((name) => !known.includes(name));
    if (unknown !== undefined)
      throw new UsageError(`unknown store member ${unknown}; the members are ${listNames(known)}`);
    // Throws if no cluster runs.
    if ((await findComposeCluster(dataDir)) === undefined) await new ControlClient(dataDir).status();
    const state = await safeState(names, topology, probe.store, storeCommands(topology, context));
    const record = new StoreRecord(topology);
    for (const member of topology.members.filter(({ name }) => names.includes(name))) {
      const { requestedAt } = await record.requestReplacement(member.name, entryOf(member, state.members)?.id);
      context.print(
        `replacing ${member.name}; its old data, if any, is kept in its directory as member.replaced-${requestedAt}`,
      );
    }
    await waitForReplacements(names, record, {
      print: context.print,
      signal: context.signal,
      timeoutMs: values.timeout,
    });
    context.print(`replaced ${listNames(names)}`);
    return 0;
  },
};
