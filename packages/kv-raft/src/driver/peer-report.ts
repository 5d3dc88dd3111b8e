import type { PeerReport } from '../peer/discovery.ts';
import type { Raft } from '../raft/raft.ts';
import type { WalMetadata } from '../wal/record.ts';
import { decodeEnvelope } from './envelope.ts';
import type { Membership } from './membership.ts';

/** The term of the founding entries. The first election opens the next one. */
export const FOUNDING_TERM = 1;

interface Reporter extends WalMetadata {
  readonly raft: Raft;
  readonly membership: Membership;
}

/** A running member's report. `heardFrom`: the members whose votes or acknowledgements it has received since it started. */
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
  // A restored member has data although it has seen no election; one that joined has no founding entries of its own.
  const isNew = raft.term === FOUNDING_TERM && raft.snapshot.index === 0 && raft.commitIndex > 0;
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
