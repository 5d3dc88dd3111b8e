/** Decides how the control plane's membership changes, and which failures it tolerates. Pure. */
import type { Member } from '@naru/etcd';
import { RefusedError } from '../../base/errors.ts';
import type { ListedMachine, MachineList } from '../../spec/machines.ts';
import { remoteMembers } from '../../spec/store-members.ts';
import { entryOf } from '../../store/replacement-plan.ts';
import type { StoreState } from '../../store/store-admin.ts';
import { listNames } from '../../store/store-advice.ts';
import { quorumOf } from '../../store/store-status.ts';

/** The first machine keeps extra members until the others supply this many. Two members would survive no failure at all. */
const MEMBERS_MIN = 3;

const numberOf = (name: string): number => Number(name.slice('kv-'.length));

/**
 * Lists a joining machine. One that has the address of a listed machine takes its place, and so retries an interrupted join or
 * replaces a lost disk.
 * @param port the client port of its store member; undefined with an external etcd
 * @throws RefusedError
 */
export function withJoined(
  machines: readonly ListedMachine[],
  joining: Omit<ListedMachine, 'members'>,
  port: number | undefined,
): readonly ListedMachine[] {
  const before = machines.find(({ address }) => address === joining.address);
  const others = machines.filter((each) => each !== before);
  const inTheWay =
    others.find(({ name }) => name === joining.name) ??
    (before?.members.some((member) => member.port !== port) === true ? before : undefined);
  if (inTheWay !== undefined)
    throw new RefusedError(
      `the control plane already has the machine ${inTheWay.name} (${inTheWay.address}); ` +
        `choose another --node-name or address, or run \`naru member remove ${inTheWay.name} --data-dir DIR\` on a control-plane machine`,
    );
  const highest = Math.max(0, ...machines.flatMap(({ members }) => members.map(({ name }) => numberOf(name))));
  const name = before?.members[0]?.name ?? `kv-${highest + 1}`;
  return [...others, { ...joining, members: port === undefined ? [] : [{ name, port }] }];
}

/** Removes members from the list, and the machines that are named or have no member left. */
export function without(machines: readonly ListedMachine[], names: readonly string[]): readonly ListedMachine[] {
  return machines.flatMap((machine) => {
    const members = machine.members.filter(({ name }) => !names.includes(name));
    const isGone = names.includes(machine.name) || (members.length === 0 && machine.members.length > 0);
    return isGone ? [] : [{ ...machine, members }];
  });
}

/** Sets or clears the request to replace a member. */
export function withReplacement(
  machines: readonly ListedMachine[],
  name: string,
  replace: string | undefined,
): readonly ListedMachine[] {
  return machines.map((machine) => ({
    ...machine,
    members: machine.members.map((member) => (member.name === name ? { ...member, replace } : member)),
  }));
}

const isHealthy = ({ id }: Member, { statuses }: StoreState): boolean =>
  statuses.some((status) => status.id === id && status.hasLeader);

/** The number of a machine's members that vote and respond. */
function healthyVoters(machine: ListedMachine, state: StoreState): number {
  const entries = remoteMembers(machine).flatMap((member) => entryOf(member, state.members) ?? []);
  return entries.filter((entry) => !entry.isLearner && isHealthy(entry, state)).length;
}

/** The reason why removing these members is unsafe; undefined if the healthy voters that remain are a quorum. */
export function findRemovalObstacle(ids: readonly bigint[], state: StoreState): string | undefined {
  if (state.members === undefined) return 'the store has no quorum';
  const left = state.members.filter(({ id, isLearner }) => !isLearner && !ids.includes(id));
  if (left.length === 0) return 'no other member has the data';
  const down = left.filter((each) => !isHealthy(each, state)).map(({ name, id }) => name || id.toString(16));
  if (left.length - down.length >= quorumOf(left.length)) return undefined;
  return `the store would lose its quorum, because ${listNames(down)} ${down.length === 1 ? 'is' : 'are'} down`;
}

/** Whether a machine has more members than it needs, given the number of other machines that have one. */
export const hasSurplus = ({ members }: ListedMachine, elsewhere: number): boolean =>
  elsewhere > 0 && members.length > Math.max(1, MEMBERS_MIN - elsewhere);

/** The member that this machine should give up because other machines now have members; undefined if there is none. */
export function surplusMember({ self, others }: MachineList, state: StoreState): string | undefined {
  const isSettled = state.members?.every((each) => !each.isLearner && isHealthy(each, state)) === true;
  const elsewhere = others.filter((machine) => healthyVoters(machine, state) > 0).length;
  return isSettled && hasSurplus(self, elsewhere) ? self.members.at(-1)?.name : undefined;
}

/** How many machines may fail, in the worst case, before the store loses its quorum. */
export function storeTolerance(machines: readonly ListedMachine[], state: StoreState): number {
  const needed = quorumOf(state.members?.filter(({ isLearner }) => !isLearner).length ?? Infinity);
  const votes = machines.map((machine) => healthyVoters(machine, state)).toSorted((a, b) => b - a);
  const leftAfter = (failures: number): number => votes.slice(failures).reduce((sum, each) => sum + each, 0);
  return votes.filter((_, i) => leftAfter(i + 1) >= needed).length;
}
