/** The store's part of `naru status`, and `naru leader`. */
import { setTimeout as delay } from 'node:timers/promises';
import { RefusedError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import type { Topology } from '../../spec/topology.ts';
import { describeCorruption, describeDegraded, storeCommands } from '../../store/store-advice.ts';
import { describeStatus, leaderOf, quorumOf, type StoreStatus } from '../../store/store-status.ts';
import { HealthProbe } from '../../supervisor/health.ts';

/** How long to wait for a leader election in progress. */
const ELECTION_WAIT_MS = 5000;
const POLL_MS = 200;

export function storeColumn(members: readonly StoreStatus[], name: string): string {
  const member = members.find((each) => each.member === name);
  return member === undefined ? '' : describeStatus(member);
}

/** Warnings, with repair commands, if the built-in store is degraded or corrupt. */
export function storeAdvice(
  topology: Topology,
  members: readonly StoreStatus[],
  context: CommandContext,
): readonly string[] {
  const total = topology.allMembers.length;
  if (total === 0) return [];
  const commands = storeCommands(topology, context);
  const down = topology.allMembers.map(({ name }) => name).filter((name) => storeColumn(members, name) === '');
  const isDegraded = down.length > 0 && members.length >= quorumOf(total);
  return [
    isDegraded ? describeDegraded(down, total, commands) : undefined,
    describeCorruption(members, total, commands),
  ].filter((each) => each !== undefined);
}

export async function printLeader(topology: Topology, { print }: CommandContext): Promise<void> {
  await using probe = await HealthProbe.open(topology);
  for (const deadline = performance.now() + ELECTION_WAIT_MS; performance.now() < deadline; await delay(POLL_MS)) {
    const leader = leaderOf(await probe.storeStatus());
    if (leader !== undefined) return print(leader);
  }
  throw new RefusedError('the store has no leader; check its members with `naru status`');
}
