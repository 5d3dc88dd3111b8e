import {
  MembershipError,
  type Consensus,
  type ConsensusStatus,
  type MemberInfo,
  type StateMachine,
} from './consensus.ts';

const MEMBER_ID = 1n;
const CLUSTER_ID = 1n;
const TERM = 1;

/** A cluster of one member without a log: each proposal is applied at once, and nothing is persisted. */
export class SingleMemberConsensus<R> implements Consensus<R> {
  readonly #failure = Promise.withResolvers<never>();
  readonly failed = this.#failure.promise;
  readonly isLeader = true;
  readonly #machine: StateMachine<R>;
  #index = 0;

  constructor(machine: StateMachine<R>) {
    this.#machine = machine;
    this.failed.catch(() => {});
    machine.leadershipChanged?.(TERM);
  }

  async propose(command: Uint8Array): Promise<R> {
    // As with Raft, a command is never applied within the call that proposes it.
    await Promise.resolve();
    try {
      const [result] = this.#machine.apply([{ index: ++this.#index, term: TERM, data: command }]);
      return result as R;
    } catch (error) {
      this.#failure.reject(error);
      throw error;
    }
  }

  async readIndex(): Promise<void> {}

  async transferLeader(): Promise<void> {}

  async changeMembership(): Promise<MemberInfo> {
    return await Promise.reject(new MembershipError('not-enough-started'));
  }

  status(): ConsensusStatus {
    return {
      memberId: MEMBER_ID,
      clusterId: CLUSTER_ID,
      leaderId: MEMBER_ID,
      leaderChanges: 1,
      term: TERM,
      commitIndex: this.#index,
      appliedIndex: this.#index,
      members: [{ id: MEMBER_ID, name: 'default', peerUrls: [], clientUrls: [], isLearner: false }],
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {}
}
