/** The store's part of `naru status`, and `naru leader`. */
import { poll } from '@naru/component/poll';
import { RefusedError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import type { StoreMember } from '../../spec/store-members.ts';
import { entryOf } from '../../store/replacement-plan.ts';
import type { StoreState } from '../../store/store-admin.ts';
import {
  describeCorruption,
  describeDegraded,
  describeFailedQuorum,
  describeFullStore,
  describeSilence,
  storeCommands,
} from '../../store/store-advice.ts';
import { describeStatus, ELECTION_WAIT, leaderOf, quorumOf, type StoreStatus } from '../../store/store-status.ts';

export function storeColumn(members: readonly StoreStatus[], name: string): string {
  const member = members.find((each) => each.member === name);
  return member === undefined ? '' : describeStatus(member);
}

/** Warnings, with repair commands, if the built-in store is degraded, corrupt or full, or has no quorum. */
export function storeAdvice(
  controlPlane: ControlPlane,
  { statuses: members, members: entries, silent: allSilent = [] }: StoreState,
  context: CommandContext,
): readonly string[] {
  // The member of a machine that is still joining is not down.
  const isJoining = (member: StoreMember): boolean =>
    controlPlane.remoteMembers.length > 0 && entries !== undefined && entryOf(member, entries)?.isLearner !== false;
  const expected = controlPlane.allMembers.filter((each) => !isJoining(each));
  const total = expected.length;
  if (total === 0) return [];
  const commands = storeCommands(controlPlane, context);
  const down = expected.map(({ name }) => name).filter((name) => storeColumn(members, name) === '');
  const silent = down.filter((name) => allSilent.includes(name));
  const degraded = down.length > 0 ? describeDegraded(down, total, commands, silent) : undefined;
  const mayHaveQuorum = members.length + silent.length >= quorumOf(total);
  const unavailable = mayHaveQuorum ? describeSilence(silent, commands) : describeFailedQuorum(commands);
  return [
    members.length >= quorumOf(total) ? degraded : unavailable,
    describeCorruption(members, total, commands),
    describeFullStore(members, commands),
  ].filter((each) => each !== undefined);
}

export async function printLeader(controlPlane: ControlPlane, { print }: CommandContext): Promise<void> {
  await using probe = await HealthProbe.open(controlPlane);
  const findLeader = async () => leaderOf(await probe.storeStatus());
  const leader = await poll(findLeader, Boolean, ELECTION_WAIT);
  if (leader === undefined) throw new RefusedError('the store has no leader; check its members with `naru status`');
  print(leader);
}
