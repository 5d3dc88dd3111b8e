/** Removes machines and store members from the control plane. */
import { UsageError } from '@naru/component';
import { poll } from '@naru/component/poll';
import type { Member } from '@naru/etcd';
import { RefusedError } from '../../base/errors.ts';
import type { ListedMachine } from '../../spec/machines.ts';
import { remoteMembers } from '../../spec/store-members.ts';
import { entryOf } from '../../store/replacement-plan.ts';
import type { StoreAdmin, StoreState } from '../../store/store-admin.ts';
import { listNames } from '../../store/store-advice.ts';
import { ELECTION_WAIT } from '../../store/store-status.ts';
import type { MachineRegistry } from './machine-registry.ts';
import { findRemovalObstacle, without } from './plan.ts';

const POLL_MS = 250;

interface RemovalOptions {
  readonly registry: MachineRegistry;
  /** Undefined with an external etcd. */
  readonly admin: StoreAdmin | undefined;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Takes one step towards removing a member from the store. A leader hands over first, so that no election delays writes. */
export async function removeFromStore(admin: StoreAdmin, state: StoreState, { id }: Member): Promise<void> {
  const obstacle = findRemovalObstacle([id], state);
  if (obstacle !== undefined) throw new Error(obstacle);
  const successor = state.statuses.find((each) => each.id !== id && each.hasLeader && !each.isLearner);
  const leads = state.statuses.some((each) => each.id === id && each.leader);
  if (leads && successor !== undefined) await admin.moveLeader(state, successor.id);
  else await admin.change(state, 'remove', id);
}

/** The store's entries for the members and machines of these names. @throws UsageError for an unknown name */
function entriesOf(names: readonly string[], machines: readonly ListedMachine[], members: readonly Member[]): Member[] {
  return names.flatMap((name) => {
    const machine = machines.find((each) => each.name === name);
    const listed = (machine === undefined ? machines : [machine])
      .flatMap(remoteMembers)
      .filter((each) => machine !== undefined || each.name === name);
    // After an interrupted removal, a member is in the store but no longer in the list.
    const unlisted = members.filter((each) => each.name === name || each.id.toString(16) === name);
    if (machine === undefined && listed.length + unlisted.length === 0) {
      const known = machines.flatMap((each) => [each.name, ...each.members.map((member) => member.name)]);
      throw new UsageError(`unknown machine or store member ${name}; the known ones are ${listNames(known)}`);
    }
    return listed.length === 0 ? unlisted : listed.flatMap((each) => entryOf(each, members) ?? []);
  });
}

/** Waits briefly until the removal is safe. @returns the IDs to remove */
async function safeIds(names: readonly string[], admin: StoreAdmin, registry: MachineRegistry): Promise<bigint[]> {
  const check = async () => {
    const state = await admin.state();
    const entries = state.members === undefined ? [] : entriesOf(names, (await registry.read()) ?? [], state.members);
    const ids = entries.map(({ id }) => id);
    return { ids, obstacle: findRemovalObstacle(ids, state) };
  };
  const { ids, obstacle } = await poll(check, (each) => each.obstacle === undefined, ELECTION_WAIT);
  if (obstacle !== undefined) throw new RefusedError(`cannot remove ${listNames(names)}: ${obstacle}`);
  return ids;
}

/**
 * Removes the members and machines of these names: first from the list, because a listed member's machine would add it again, and
 * then from the store.
 * @returns the machines that are no longer listed
 * @throws UsageError or RefusedError
 */
export async function removeMembers(
  names: readonly string[],
  options: RemovalOptions,
): Promise<readonly ListedMachine[]> {
  const { registry, admin, timeoutMs, signal } = options;
  const ids = admin === undefined ? [] : await safeIds(names, admin, registry);
  let gone: readonly ListedMachine[] = [];
  await registry.update((machines) => {
    if (admin === undefined) entriesOf(names, machines, []);
    const left = without(machines, names);
    if (left.length === 0) throw new RefusedError(`cannot remove ${listNames(names)}: no machine would remain`);
    gone = machines.filter(({ address }) => !left.some((each) => each.address === address));
    return left;
  });
  if (admin === undefined) return gone;
  let problem = 'the store has no quorum';
  const step = async (): Promise<readonly bigint[]> => {
    const state = await admin.state();
    const pending = state.members?.filter(({ id }) => ids.includes(id));
    // The store rejects a change until its voters have been connected for five seconds, so errors are retried.
    for (const entry of signal.aborted ? [] : (pending ?? []))
      await removeFromStore(admin, state, entry).catch((error: Error) => (problem = error.message));
    return pending?.map(({ id }) => id) ?? ids;
  };
  const left = await poll(step, ({ length }) => length === 0 || signal.aborted, { timeoutMs, intervalMs: POLL_MS });
  if (left.length === 0) return gone;
  const rest = left.map((id) => id.toString(16)).join(' ');
  throw new RefusedError(`the removal has not finished (${problem}); to finish it: naru member remove ${rest}`);
}
