import { configOf, isVoter, memberIds, type Config } from './conf-change.ts';
import type { ConfState } from './message.ts';
import { Progress, type InflightBounds } from './progress.ts';
import { reachedByQuorum, voteResult, type VoteResult } from './quorum.ts';

/** Maps each voter that responded to whether it granted its vote. */
type Votes = Map<bigint, boolean>;

/** Tracks the configuration, each member's replication progress (on a leader) and the vote tally (on a candidate). */
export class Tracker {
  config: Config;
  readonly progress = new Map<bigint, Progress>();
  /** Votes for the current term. */
  readonly votes: Votes = new Map();
  /** Pre-votes for the next term. */
  readonly preVotes: Votes = new Map();
  readonly #bounds: InflightBounds;

  constructor(confState: ConfState, bounds: InflightBounds) {
    this.#bounds = bounds;
    this.config = configOf(confState);
    this.setConfig(this.config, 1);
  }

  /** Switches to a configuration. New members start with `next` as their next index. */
  setConfig(config: Config, next: number): void {
    this.config = config;
    const ids = new Set(memberIds(config));
    for (const id of this.progress.keys()) if (!ids.has(id)) this.progress.delete(id);
    for (const id of ids) {
      const isLearner = !isVoter(config, id);
      const known = this.progress.get(id);
      if (known !== undefined) {
        known.isLearner = isLearner;
        continue;
      }
      const progress = new Progress({ next, isLearner, bounds: this.#bounds });
      // Otherwise the first quorum check could count a new member as inactive before it can respond.
      progress.recentActive = true;
      this.progress.set(id, progress);
    }
  }

  /** Resets every member's replication progress, at the start of a term. */
  resetProgress(next: number): void {
    for (const [id, old] of this.progress)
      this.progress.set(id, new Progress({ next, isLearner: old.isLearner, bounds: this.#bounds }));
  }

  isVoter(id: bigint): boolean {
    return isVoter(this.config, id);
  }

  committedIndex(): number {
    const committed = reachedByQuorum(this.config, (id) => this.progress.get(id)?.match ?? 0);
    return Number.isFinite(committed) ? committed : 0;
  }

  /** The latest ReadIndex round that a quorum has acknowledged. */
  ackedRound(): number {
    const round = reachedByQuorum(this.config, (id) => this.progress.get(id)?.ackedRound ?? 0);
    return Number.isFinite(round) ? round : 0;
  }

  quorumActive(): boolean {
    const active = new Map<bigint, boolean>();
    for (const [id, progress] of this.progress) if (!progress.isLearner) active.set(id, progress.recentActive);
    return voteResult(this.config, active) === 'won';
  }

  /** Records a member's vote and returns the election's result so far. Only its first response counts. */
  recordVote(votes: Votes, id: bigint, granted: boolean): VoteResult {
    if (!votes.has(id)) votes.set(id, granted);
    return voteResult(this.config, votes);
  }
}
