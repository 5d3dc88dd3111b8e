/**
 * Decides whether a member without a log may bootstrap or join. Such a member may have lost its log, including its vote and the
 * entries it acknowledged. If it then voted under the same ID, it could elect a leader that lacks committed entries.
 *
 * A founder is a member listed in `--initial-cluster` when the cluster is bootstrapped.
 *
 * - With `--initial-cluster-state=new`, it bootstraps if it has no peers, or if a majority has no log or has seen no election and
 *   no peer has history. With `existing`, it never does.
 * - It exits if its ID has participated before. Otherwise it joins once the member list is authoritative, so in a cluster of three
 *   a founder that starts late needs both others, where etcd needs one.
 * - With too few responses to decide, it waits: indefinitely with `new`, and for 30 s with `existing`.
 *
 * With `new`, two cases look like a new cluster. `existing` rules out both:
 *
 * - A majority has lost its data or has never started, and no other member responds within 2 s. For example, `a` and `b`
 *   bootstrap the cluster, `a` loses its directory, and `a` starts together with `c` while `b` is down.
 * - `--initial-cluster` lists only this member, although the cluster has grown since.
 *
 * With either value, a directory that was replaced by an older copy is detected only if the same leader still tracks the member's
 * acknowledged index.
 */
import type { MemberInfo } from '../consensus.ts';
import type { LogPosition, PeerReport, RemoteCluster } from '../peer/discovery.ts';
import { idText } from '../peer/peer-protocol.ts';
import { majority } from '../raft/quorum.ts';
import type { WalMetadata } from '../wal/record.ts';
import type { InitialMember } from './membership.ts';

/**
 * How long a majority of the initial members waits for the rest before bootstrapping. A member that is slow to start may know
 * that the cluster already has history.
 */
export const ABSENT_FOUNDER_WAIT_MS = 2000;

export type Applicant =
  /** `--initial-cluster-state=new`: the IDs are derived from the flags. */
  | { readonly state: 'new'; readonly ids: WalMetadata; readonly founderIds: readonly bigint[] }
  /** `--initial-cluster-state=existing`: the cluster assigned the ID. */
  | { readonly state: 'existing'; readonly name: string; readonly initialCluster: readonly InitialMember[] };

/** `bootstrap`: write the entries that add the initial members. `join`: start with an empty log and replicate from the leader. */
export interface Admitted {
  readonly type: 'bootstrap' | 'join';
  readonly ids: WalMetadata;
}

export type Verdict = Admitted | { readonly type: 'wait'; readonly reason: string };

/** The member had a log and has lost it. */
export class LostLogError extends Error {
  override readonly name = 'LostLogError';
}

/** Decides from successive rounds of peer reports whether this member may start. Use one instance per startup. */
export class Admission {
  readonly #applicant: Applicant;
  #majoritySinceMs: number | undefined;
  /** The end of the most up-to-date log in the first usable round. That log has every entry committed before this startup. */
  #target: LogPosition | undefined;

  constructor(applicant: Applicant) {
    this.#applicant = applicant;
  }

  /** @throws LostLogError if the member has participated before; Error if the flags do not match the cluster */
  decide(answers: readonly PeerReport[], nowMs: number): Verdict {
    const applicant = this.#applicant;
    // Two URLs may lead to one member.
    const reports = [...new Map(answers.map((each) => [each.memberId, each])).values()];
    if (applicant.state === 'existing')
      return this.#join(reports, (cluster) => joinCluster(applicant.initialCluster, applicant.name, cluster));

    const { ids, founderIds } = applicant;
    const ofCluster = reports.filter(({ clusterId }) => clusterId === ids.clusterId);
    refuseParticipant(ids, ofCluster);
    const verdict = ofCluster.some(({ phase }) => phase === 'running')
      ? undefined
      : this.#bootstrap(ids, founderIds, ofCluster, nowMs);
    if (verdict?.type === 'bootstrap') return verdict;
    if (verdict === undefined) return this.#join(ofCluster, (cluster) => founderIn(cluster, ids));
    if (ofCluster.length === reports.length) return verdict;
    return {
      type: 'wait',
      reason: 'a peer belongs to another cluster: check --initial-cluster and --initial-cluster-token',
    };
  }

  #bootstrap(ids: WalMetadata, founderIds: readonly bigint[], reports: readonly PeerReport[], nowMs: number): Verdict {
    const peers = reports.filter(({ memberId }) => memberId !== ids.memberId && founderIds.includes(memberId));
    const confirmed = 1 + peers.filter(({ phase }) => phase === 'new').length;
    const needed = majority(founderIds.length);
    if (confirmed < needed)
      return {
        type: 'wait',
        reason: `${needed} members must confirm that the cluster is new; ${confirmed} confirmed so far`,
      };
    this.#majoritySinceMs ??= nowMs;
    if (1 + peers.length < founderIds.length && nowMs - this.#majoritySinceMs < ABSENT_FOUNDER_WAIT_MS)
      return {
        type: 'wait',
        reason: 'a majority confirmed that the cluster is new; waiting briefly for the remaining members',
      };
    return { type: 'bootstrap', ids };
  }

  #join(reports: readonly PeerReport[], idsIn: (cluster: RemoteCluster) => WalMetadata): Verdict {
    const witnesses = witnessesOf(reports);
    const [cluster] = witnesses;
    if (cluster === undefined)
      return { type: 'wait', reason: 'at least half of the voting members must respond and agree on the member list' };
    const ids = idsIn(cluster);
    refuseParticipant(ids, reports);
    const voters = votersOf(cluster);
    // A learner's acknowledgments never counted. With an even number of voters, any two quorums share a second member.
    if (voters.length % 2 === 0 || !voters.some(({ id }) => id === ids.memberId)) return { type: 'join', ids };
    // The member may have acknowledged entries just before it lost its log, with no peer remembering that. It can vote safely
    // once a majority of the voters, not counting itself, has those entries.
    const target = (this.#target ??= witnesses
      .map(({ lastEntry }) => lastEntry)
      .reduce((a, b) => (isAtLeast(a, b) ? a : b)));
    const caughtUp = witnesses.filter(({ lastEntry }) => isAtLeast(lastEntry, target));
    if (caughtUp.length >= majority(voters.length)) return { type: 'join', ids };
    return { type: 'wait', reason: `a majority of the members must catch up to index ${target.index}` };
  }
}

/**
 * Returns the reports of voters that agree on the member list and intersect every quorum of it, or none if there are too few.
 * Their member list is authoritative, and every committed entry is in at least one of their logs.
 */
function witnessesOf(reports: readonly PeerReport[]): readonly PeerReport[] {
  const settled = reports.filter(
    (report) => !report.isReconfiguring && votersOf(report).some(({ id }) => id === report.memberId),
  );
  const groups = [...Map.groupBy(settled, configurationKey).values()].filter((group) =>
    group.every((report) => group.length >= votersOf(report).length / 2),
  );
  return groups.length === 1 ? groups.flat() : [];
}

function configurationKey({ clusterId, members }: RemoteCluster): string {
  return `${clusterId} ${members.map(({ id, isLearner, peerUrls }) => `${id}/${isLearner}/${peerUrls.join()}`).join(' ')}`;
}

function votersOf({ members }: RemoteCluster): readonly MemberInfo[] {
  return members.filter(({ isLearner }) => !isLearner);
}

function isAtLeast(a: LogPosition, b: LogPosition): boolean {
  return a.term > b.term || (a.term === b.term && a.index >= b.index);
}

function founderIn(cluster: RemoteCluster, ids: WalMetadata): WalMetadata {
  if (cluster.members.some(({ id }) => id === ids.memberId)) return ids;
  throw new Error(
    `member ${idText(ids.memberId)} was removed from the cluster: add it again, and start it with --initial-cluster-state=existing`,
  );
}

function refuseParticipant({ clusterId, memberId }: WalMetadata, reports: readonly PeerReport[]): void {
  if (reports.some((report) => report.clusterId === clusterId && report.participants.includes(memberId)))
    throw new LostLogError(
      `member ${idText(memberId)} has already been bootstrapped, but its data directory has no log: remove the member and add it again`,
    );
}

function urlsKey(urls: readonly string[]): string {
  return urls.toSorted().join();
}

/**
 * Returns the member and cluster IDs of a joining member. The member must already have been added to the cluster, and
 * `--initial-cluster` must list exactly the cluster's members.
 * @throws Error that describes the mismatch
 */
export function joinCluster(members: readonly InitialMember[], name: string, remote: RemoteCluster): WalMetadata {
  if (members.length !== remote.members.length)
    throw new Error(
      `error validating peerURLs: member count is unequal: --initial-cluster has ${members.length}, the cluster ${remote.members.length}`,
    );
  const byUrls = new Map(remote.members.map((member) => [urlsKey(member.peerUrls), member]));
  for (const { name: each, peerUrls } of members)
    if (!byUrls.has(urlsKey(peerUrls)))
      throw new Error(
        `error validating peerURLs: unmatched member while checking PeerURLs (${each}=${peerUrls.join()})`,
      );
  const own = byUrls.get(urlsKey(members.find((each) => each.name === name)?.peerUrls ?? []));
  if (own === undefined) throw new Error(`couldn't find local name "${name}" in the initial cluster configuration`);
  return { memberId: own.id, clusterId: remote.clusterId };
}
