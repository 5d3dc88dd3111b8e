import assert from 'node:assert/strict';
import type { Logger } from '@naru/component';
import { MembershipError, type CommandEntry, type StateMachine } from '../consensus.ts';
import { decodeConfChange } from '../raft/conf-change.ts';
import type { Entry } from '../raft/message.ts';
import type { Raft } from '../raft/raft.ts';
import type { Wal } from '../wal/wal.ts';
import { decodeEnvelope, type PeerUrlsUpdate, type RequestId } from './envelope.ts';
import { decodeConfChangeContext, type Membership } from './membership.ts';
import type { PendingProposals } from './proposals.ts';

interface ApplierOptions<R> {
  readonly raft: Raft;
  readonly wal: Wal;
  readonly membership: Membership;
  readonly stateMachine: StateMachine<R>;
  readonly proposals: PendingProposals<R>;
  readonly logger: Logger;
  readonly membershipChanged: () => void;
}

/** Applies committed entries to the state machine and the membership. */
export class Applier<R> {
  readonly #options: ApplierOptions<R>;

  constructor(options: ApplierOptions<R>) {
    this.#options = options;
  }

  apply(entries: readonly Entry[]): void {
    const last = entries.at(-1);
    if (last === undefined) return;
    const { raft, wal, stateMachine, proposals } = this.#options;
    const commands: CommandEntry[] = [];
    const ids: RequestId[] = [];
    for (const entry of entries) {
      if (entry.type === 'conf-change') {
        this.#applyConfChange(entry);
        continue;
      }
      // Skip the no-op entry that a leader appends at the start of its term.
      if (entry.data.length === 0) continue;
      const envelope = decodeEnvelope(entry.data);
      if (envelope.type === 'attributes') {
        this.#options.membership.applyAttributes(envelope.attributes);
        proposals.resolve(envelope.id, undefined as R);
      } else if (envelope.type === 'peer-urls') {
        this.#applyPeerUrls(envelope.id, envelope.update);
      } else {
        const { source, position } = wal.placeOf(entry);
        const stored = { source, position, data: entry.data };
        commands.push({ index: entry.index, term: entry.term, data: envelope.command, stored });
        ids.push(envelope.id);
      }
    }
    if (commands.length > 0) {
      const results = stateMachine.apply(commands);
      assert(results.length === commands.length, 'the state machine must return one result per command');
      for (const [i, id] of ids.entries()) proposals.resolve(id, results[i] as R);
    }
    proposals.termApplied(last.term);
    raft.advance({ applied: last.index });
  }

  #applyConfChange(entry: Entry): void {
    const { raft, membership, proposals, logger } = this.#options;
    const change = decodeConfChange(entry.data);
    const context = decodeConfChangeContext(change.context);
    // Validate at apply time, because another change may have been committed since this one was proposed.
    let code = membership.refusal(change, context);
    if (code === undefined) {
      const outcome = raft.applyConfChange(change);
      if (outcome.ok) membership.applyConfChange(change, context);
      else code = 'not-enough-started';
    }
    if (code === undefined) {
      if (context !== undefined) proposals.resolve(context.id, undefined as R);
      this.#options.membershipChanged();
      return;
    }
    logger.warn({ index: entry.index, reason: code }, 'configuration change skipped');
    if (context !== undefined) proposals.fail(context.id, new MembershipError(code));
  }

  #applyPeerUrls(id: RequestId, update: PeerUrlsUpdate): void {
    const { membership, proposals } = this.#options;
    const code = membership.applyPeerUrls(update);
    if (code !== undefined) {
      proposals.fail(id, new MembershipError(code));
      return;
    }
    this.#options.membershipChanged();
    proposals.resolve(id, undefined as R);
  }
}
