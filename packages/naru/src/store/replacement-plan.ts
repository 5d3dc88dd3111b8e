/** Decides whether members can be replaced safely, and plans the next step of a replacement. Pure. */
import type { Member } from '@naru/etcd';
import type { StoreMember } from '../spec/store-members.ts';
import type { StoreState } from './store-admin.ts';
import type { Replacement } from './store-record.ts';
import { quorumOf } from './store-status.ts';

export type ManagedMember = Pick<StoreMember, 'name' | 'peerUrl' | 'loopbackPeerUrl'>;

/**
 * Finds a member by its peer URL, which survives a replacement. The ID changes, and the name is empty until the member starts.
 */
export function entryOf(member: ManagedMember, members: readonly Member[] = []): Member | undefined {
  return members.find(({ peerUrls }) =>
    peerUrls.some((url) => url === member.peerUrl || url === member.loopbackPeerUrl),
  );
}

/** The reason why replacing the named members is unsafe; undefined if all other voters are healthy and enough of them remain. */
export function findObstacle(
  names: readonly string[],
  managed: readonly ManagedMember[],
  { statuses, members }: StoreState,
): string | undefined {
  if (members === undefined) return 'the store has no quorum';
  const others = managed.filter((each) => !names.includes(each.name) && entryOf(each, members)?.isLearner === false);
  for (const { name } of others) {
    const status = statuses.find(({ member }) => member === name);
    if (status?.hasLeader !== true) return `${name} is also down`;
    if (status.alarms.includes('CORRUPT')) return `${name} has the CORRUPT alarm`;
  }
  const voters = members.filter(({ isLearner }) => !isLearner);
  const named = managed.filter((each) => names.includes(each.name) && entryOf(each, voters) !== undefined);
  const left = voters.length - named.length;
  if (left === 0) return 'no other member has the data';
  return named.length > 1 && left < quorumOf(voters.length) ? 'a majority of the members must remain' : undefined;
}

export type Step =
  | { readonly type: 'remove' | 'promote'; readonly id: bigint }
  | { readonly type: 'start'; readonly initialCluster: string }
  | { readonly type: 'add' | 'wait' | 'done' };

/** The next step is derived from the current membership, so it is safe to retry after an unknown outcome or a restart. */
export function nextStep(
  member: ManagedMember,
  { oldId, initialCluster }: Replacement,
  cluster: { readonly managed: readonly ManagedMember[]; readonly members: readonly Member[] },
): Step {
  const entry = entryOf(member, cluster.members);
  if (entry === undefined) return { type: 'add' };
  if (entry.id.toString(16) === oldId) return { type: 'remove', id: entry.id };
  if (entry.name !== '') return entry.isLearner ? { type: 'promote', id: entry.id } : { type: 'done' };
  const current = cluster.members
    .flatMap(({ id, name, peerUrls }) => {
      const known = cluster.managed.find((each) => entryOf(each, cluster.members)?.id === id)?.name;
      return peerUrls.map((url) => `${known ?? (name || id.toString(16))}=${url}`);
    })
    .toSorted()
    .join(',');
  return current === initialCluster ? { type: 'wait' } : { type: 'start', initialCluster: current };
}

export interface Voter {
  readonly name: string;
  readonly isUp: boolean;
}

/**
 * The members whose absence makes a restart of `name` unsafe; empty if it is safe. A store of one or two members loses its quorum
 * with any restart, so only an avoidable loss counts.
 */
export function blockersOfRestart(name: string, voters: readonly Voter[]): readonly string[] {
  const quorum = quorumOf(voters.length);
  const others = voters.filter((each) => each.name !== name);
  if (!voters.some((each) => each.name === name && each.isUp) || others.length < quorum) return [];
  const down = others.filter(({ isUp }) => !isUp).map((each) => each.name);
  return others.length - down.length < quorum ? down : [];
}
