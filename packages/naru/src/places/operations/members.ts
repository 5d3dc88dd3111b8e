/** `naru member list`, `replace` and `remove`. */
import { setTimeout as delay } from 'node:timers/promises';
import { UsageError } from '@naru/component';
import { poll } from '@naru/component/poll';
import { NotRunningError, RefusedError } from '../../base/errors.ts';
import { formatTable, type CommandContext } from '../../base/terminal.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { MachineRegistry } from '../../membership/control-plane/machine-registry.ts';
import { removeMembers } from '../../membership/control-plane/remove-members.ts';
import { replaceRemotely } from '../../membership/control-plane/replace-remotely.ts';
import { adminClient } from '../../state/admin-client.ts';
import { entryOf, findObstacle } from '../../store/replacement-plan.ts';
import type { StoreAdmin, StoreState } from '../../store/store-admin.ts';
import { listNames, storeCommands, type StoreCommands } from '../../store/store-advice.ts';
import { StoreRecord } from '../../store/store-record.ts';
import { describeStatus, ELECTION_WAIT } from '../../store/store-status.ts';
import type { MemberRequest } from '../backend.ts';

const POLL_MS = 200;
/** The store's own reconfiguration check delays a membership change by five seconds, so only longer waits are reported. */
const REPORT_AFTER_MS = 10_000;

async function list(controlPlane: ControlPlane, admin: StoreAdmin, context: CommandContext): Promise<number> {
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
    const name = controlPlane.allMembers.find((each) => entryOf(each, members) === entry)?.name ?? (entry.name || '-');
    const isAsked =
      controlPlane.etcd === undefined || entry.clientUrls.some((url) => controlPlane.storeEndpoints.includes(url));
    const silent = entry.name === '' ? 'unstarted' : isAsked ? 'down' : 'unknown';
    const state = status === undefined ? silent : describeStatus(status);
    return [name, entry.id.toString(16), entry.isLearner ? 'learner' : 'voter', entry.peerUrls.join(), state];
  });
  const removed = controlPlane.allMembers.filter((each) => entryOf(each, members) === undefined);
  rows.push(...removed.map(({ name, peerUrl }) => [name, '-', '-', peerUrl, 'removed']));
  const sorted = rows.toSorted(([a = ''], [b = '']) => a.localeCompare(b));
  const table = [['NAME', 'ID', 'ROLE', 'PEER URL', 'STATE'], ...sorted];
  const { machines } = controlPlane.options;
  const all = machines === undefined || controlPlane.etcd !== undefined ? [] : [machines.self, ...machines.others];
  const machineOf = (name: string): string =>
    all.find((machine) => machine.members.some((each) => each.name === name))?.name ?? '-';
  const withMachines = table.map(([name = '', ...rest], i) => [name, i === 0 ? 'MACHINE' : machineOf(name), ...rest]);
  for (const line of formatTable(all.length === 0 ? table : withMachines)) context.print(line);
  return 0;
}

/** Returns the store's state once it is safe to replace the named members. @throws RefusedError if it stays unsafe */
async function safeState(
  names: readonly string[],
  { allMembers: members }: ControlPlane,
  admin: StoreAdmin,
  commands: StoreCommands,
): Promise<StoreState> {
  const isSafe = (each: StoreState): boolean => findObstacle(names, members, each) === undefined;
  const state = await poll(async () => await admin.state(), isSafe, ELECTION_WAIT);
  const obstacle = findObstacle(names, members, state);
  if (obstacle === undefined) return state;
  const advice = `. If the other members cannot be started, stop the cluster and rebuild the store:\n  ${commands.recover}`;
  throw new RefusedError(`cannot replace ${listNames(names)}: ${obstacle}${state.members === undefined ? advice : ''}`);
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

async function remove(
  names: readonly string[],
  controlPlane: ControlPlane,
  options: { readonly admin: StoreAdmin; readonly timeoutMs: number },
  { print, signal }: CommandContext,
): Promise<number> {
  if (controlPlane.options.machines === undefined)
    throw new UsageError('the control plane has only this machine; to repair a member, use `naru member replace`');
  await using client = await adminClient(controlPlane.options.dataDir, controlPlane.server);
  const admin = controlPlane.etcd === undefined ? options.admin : undefined;
  const gone = await removeMembers(names, { ...options, admin, registry: new MachineRegistry(client), signal });
  print(`removed ${listNames(names)}`);
  for (const { name } of gone)
    print(
      `${name} is no longer a control-plane machine. If it still runs, it now stops. Delete its nodes with kubectl.`,
    );
  return 0;
}

/** @param requireRunning fails unless the process that performs replacements runs */
export async function manageMembers(
  { action, names, timeoutMs }: MemberRequest,
  controlPlane: ControlPlane,
  requireRunning: () => Promise<unknown>,
  context: CommandContext,
): Promise<number> {
  await using probe = await HealthProbe.open(controlPlane);
  if (action === 'list') return await list(controlPlane, probe.store, context);
  if (action === 'remove') return await remove(names, controlPlane, { admin: probe.store, timeoutMs }, context);
  if (controlPlane.etcd !== undefined)
    throw new UsageError('this cluster uses an external etcd; replace its members with `etcdctl member`');
  const known = controlPlane.allMembers.map(({ name }) => name);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new UsageError(`unknown store member ${unknown}; the members are ${listNames(known)}`);
  await requireRunning();
  const state = await safeState(names, controlPlane, probe.store, storeCommands(controlPlane, context));
  const record = new StoreRecord(controlPlane);
  for (const member of controlPlane.members.filter(({ name }) => names.includes(name))) {
    const { requestedAt } = await record.requestReplacement(member.name, entryOf(member, state.members)?.id);
    context.print(
      `replacing ${member.name}; its old data, if any, is kept in its directory as member.replaced-${requestedAt}`,
    );
  }
  const waiting = { print: context.print, signal: context.signal, timeoutMs };
  await waitForReplacements(names, record, waiting);
  for (const member of controlPlane.remoteMembers.filter(({ name }) => names.includes(name)))
    await replaceRemotely(member, controlPlane, probe.store, waiting);
  context.print(`replaced ${listNames(names)}`);
  return 0;
}
