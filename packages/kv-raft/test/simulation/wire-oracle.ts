import { crc32 } from 'node:zlib';
import type { Message, MsgApp } from '../../src/raft/message.ts';
import type { Oracle } from './oracle.ts';

interface Term {
  readonly leader: bigint;
  /** Commit index of its leader's first append. */
  firstCommit: number | undefined;
  /** Index of its first entry. */
  firstIndex: number | undefined;
}

/** Entries that are remembered for the check that logs match. */
const ENTRIES_KEPT = 20_000;

/** Checks Raft's safety properties on every message that members send, even if it is lost. */
export class WireOracle {
  readonly #oracle: Oracle;
  readonly #terms = new Map<number, Term>();
  /** Each member's vote, by term and member. */
  readonly #votes = new Map<string, bigint>();
  /** Each entry's content and previous term, by index and term. */
  readonly #entries = new Map<string, number>();
  readonly #before = new Map<string, number>();

  constructor(oracle: Oracle) {
    this.#oracle = oracle;
  }

  get termCount(): number {
    return this.#terms.size;
  }

  sent(message: Message): void {
    const { from, term } = message;
    if (message.type !== 'MsgPreVote' && message.type !== 'MsgPreVoteResp')
      this.#oracle.termMax = Math.max(this.#oracle.termMax, term);
    switch (message.type) {
      case 'MsgVote':
        this.#voted(from, term, from);
        return;
      case 'MsgVoteResp':
        if (!message.reject) this.#voted(from, term, message.to);
        return;
      case 'MsgHeartbeat':
      case 'MsgSnap':
      case 'MsgTimeoutNow':
        this.#leads(from, term);
        return;
      case 'MsgApp':
        this.#append(message, this.#leads(from, term));
        return;
      default:
    }
  }

  /** Forgets the votes of a member that has lost its files. The consequences of a second vote are still checked. */
  forgetVotes(id: bigint): void {
    for (const key of this.#votes.keys()) if (key.endsWith(`/${id}`)) this.#votes.delete(key);
  }

  /** Election safety (Raft thesis, 3.2): one leader in a term. */
  #leads(id: bigint, term: number): Term {
    let known = this.#terms.get(term);
    if (known === undefined) {
      known = { leader: id, firstCommit: undefined, firstIndex: undefined };
      this.#terms.set(term, known);
      this.#oracle.note(`${id} leads term ${term}`);
    }
    if (known.leader !== id) this.#oracle.fail(`${known.leader} and ${id} lead term ${term}`);
    return known;
  }

  /** One vote of each member in a term. */
  #voted(id: bigint, term: number, candidate: bigint): void {
    const key = `${term}/${id}`;
    const known = this.#votes.get(key);
    if (known !== undefined && known !== candidate)
      this.#oracle.fail(`${id} votes for ${known} and for ${candidate} in term ${term}`);
    this.#votes.set(key, candidate);
  }

  #append(message: MsgApp, term: Term): void {
    this.#holds(message, message.index, message.logTerm);
    let before = message.logTerm;
    for (const entry of message.entries) {
      this.#holds(message, entry.index, entry.term);
      this.#matches(`${entry.index}/${entry.term}`, this.#entries, crc32(entry.data, entry.type.length));
      this.#matches(`${entry.index}/${entry.term}`, this.#before, before);
      before = entry.term;
      if (entry.term === message.term)
        term.firstIndex = Math.min(term.firstIndex ?? Number.POSITIVE_INFINITY, entry.index);
    }
    term.firstCommit ??= message.commit;
    // Raft thesis, 3.6.2: a leader commits by counting replicas only for entries of its own term.
    if (message.commit > term.firstCommit && message.commit < (term.firstIndex ?? Number.POSITIVE_INFINITY))
      this.#oracle.fail(`the leader of term ${message.term} commits ${message.commit} of an earlier term by counting`);
    if (this.#entries.size > ENTRIES_KEPT) {
      this.#entries.clear();
      this.#before.clear();
    }
  }

  /** Leader completeness (Raft thesis, 3.2): every applied entry is in the log of every later leader. */
  #holds(message: MsgApp, index: number, term: number): void {
    const applied = this.#oracle.applied(index);
    if (applied === undefined || message.term <= applied.term) return;
    const committed = Number.parseInt(applied.content, 10);
    if (committed !== term)
      this.#oracle.fail(`the leader of term ${message.term} has ${index} of term ${term}; applied was ${committed}`);
  }

  /** Log matching (Raft thesis, 3.2): entries with the same index and term are equal, and so are all earlier ones. */
  #matches(key: string, known: Map<string, number>, value: number): void {
    const other = known.get(key);
    if (other !== undefined && other !== value) this.#oracle.fail(`two logs differ at ${key} or before`);
    known.set(key, value);
  }
}
