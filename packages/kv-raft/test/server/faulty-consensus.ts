import { ConsensusError, type ConsensusErrorCode, type ConsensusStatus } from '../../src/consensus.ts';
import { SingleMemberConsensus } from '../../src/single-member-consensus.ts';

/** A cluster of one whose proposals and reads can be held or failed. Its IDs exceed the range of a signed 64-bit integer. */
export class FaultyConsensus<R> extends SingleMemberConsensus<R> {
  /** When set, proposals and reads fail with it. */
  failWith: ConsensusErrorCode | undefined;
  /** Whether it knows of a leader. */
  hasLeader = true;
  /** When set, proposals wait for it. */
  hold: Promise<void> | undefined;

  override async propose(command: Uint8Array): Promise<R> {
    if (this.failWith !== undefined) throw new ConsensusError(this.failWith);
    await this.hold;
    return await super.propose(command);
  }

  override async readIndex(): Promise<void> {
    if (this.failWith !== undefined) throw new ConsensusError(this.failWith);
  }

  override status(): ConsensusStatus {
    const id = 2n ** 63n + 7n;
    return {
      ...super.status(),
      memberId: id,
      clusterId: 2n ** 63n + 9n,
      leaderId: this.hasLeader ? id : 0n,
      term: 2,
      members: [{ id, name: 'real', peerUrls: ['http://127.0.0.1:1'], clientUrls: ['http://x'], isLearner: false }],
    };
  }
}
