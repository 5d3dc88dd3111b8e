import type { PeerReport } from '../peer/discovery.ts';
import type { Raft } from '../raft/raft.ts';
import type { WalMetadata } from '../wal/record.ts';
import { decodeEnvelope } from './envelope.ts';
import type { Membership } from './membership.ts';

/** The term of the bootstrap entries. The first election starts the next term. */
export const BOOTSTRAP_TERM = 1;

interface Reporter extends WalMetadata {
  readonly raft: Raft;
  readonly membership: Membership;
}

/** Builds a running member's report. `heardFrom` lists the members that have sent it votes or acknowledgments since startup. */
export function peerReportOf(reporter: Reporter, heardFrom: ReadonlySet<bigint>): PeerReport {
  const { clusterId, memberId, raft } = reporter;
  const { members } = reporter.membership;
  const published = members.filter(({ name }) => name !== '').map(({ id }) => id);
  const participants = new Set([memberId, ...heardFrom, ...published]);
  const unapplied = raft.unappliedEntries;
  let isReconfiguring = unapplied === undefined;
  for (const { type, data } of unapplied ?? []) {
    const envelope = type === 'normal' && data.length > 0 ? decodeEnvelope(data) : undefined;
    if (envelope?.type === 'attributes') participants.add(envelope.attributes.id);
    if (type === 'conf-change' || envelope?.type === 'peer-urls') isReconfiguring = true;
  }
  // A member restored from a backup has data without an election, and a member that joined has no bootstrap entries of its own.
  // Neither counts as new.
  const isNew = raft.term === BOOTSTRAP_TERM && raft.snapshot.index === 0 && raft.commitIndex > 0;
  return {
    clusterId,
    memberId,
    phase: isNew ? 'new' : 'running',
    members,
    participants: [...participants],
    isReconfiguring,
    lastEntry: raft.lastStableEntry,
  };
}
