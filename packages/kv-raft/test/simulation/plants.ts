import type { FaultName } from './faults.ts';

/** A deliberate bug: a snippet of one source file, and its replacement. */
export interface Plant {
  readonly name: string;
  /** Under packages/kv-raft/src. */
  readonly file: string;
  /** Must occur in the file exactly once. */
  readonly find: string;
  readonly replace: string;
  /** Seeds, from 1 on, within which the simulation must find it. */
  readonly budget: number;
  /** A test under packages/kv-raft/test that must find the bug instead, because the simulation rarely or never reaches it. */
  readonly test?: string;
  /** The only faults to inject, if the others would usually mask the bug. */
  readonly faults?: readonly FaultName[];
}

/** The simulation must find each of these bugs. A bug that survives shows a gap in its checks. */
export const plants: readonly Plant[] = [
  {
    name: 'acknowledge-before-fsync',
    file: 'wal/wal.ts',
    find: '    await this.#file.datasync();\n    onSync',
    replace: '    this.#file.datasync().catch(() => undefined);\n    onSync',
    budget: 40,
  },
  {
    name: 'acknowledge-entries-before-fsync',
    file: 'raft/state.ts',
    find: "      case 'MsgAppResp':\n        this.messagesAfterPersist",
    replace: '        this.messagesAfterPersist',
    budget: 40,
  },
  {
    name: 'skip-current-term-commit-rule',
    file: 'raft/replication.ts',
    find: 'if (index <= before || state.log.term(index) !== state.term) return;',
    replace: 'if (index <= before) return;',
    budget: 120,
  },
  {
    name: 'forget-the-vote',
    file: 'wal/record.ts',
    find: '.u64(item.hardState.vote)',
    replace: '.u64(0n)',
    budget: 40,
  },
  {
    name: 'vote-before-fsync',
    file: 'raft/state.ts',
    find: '  send(message: Message): void {\n',
    replace:
      '  send(message: Message): void {\n' +
      "    if (message.type === 'MsgVoteResp' && message.to !== this.id) return void this.messages.push(message);\n",
    budget: 40,
  },
  {
    name: 'vote-twice-in-a-term',
    file: 'raft/election.ts',
    find: 'state.vote === NONE && state.leaderId === NONE',
    replace: 'state.leaderId === NONE',
    budget: 40,
  },
  {
    name: 'apply-twice-after-a-restart',
    file: 'driver/recover.ts',
    find: 'snapshot = { index: header.index, term: header.term, confState: header.confState };',
    replace: 'snapshot = { index: header.index - 1, term: header.term, confState: header.confState };',
    budget: 40,
  },
  {
    name: 'apply-while-a-snapshot-is-restored',
    file: 'raft/log.ts',
    find: 'return !this.#restoring && this.#applying',
    replace: 'return this.#applying',
    budget: 1,
    test: 'raft/configuration.test.ts',
  },
  {
    name: 'drop-a-watch-event',
    file: 'watch/watch-hub.ts',
    find: 'watcher.next = Math.max(watcher.next, first);',
    replace: 'watcher.next = Math.max(watcher.next, first + 1);',
    budget: 15,
  },
  {
    name: 'deliver-half-a-revision',
    file: 'watch/watch-hub.ts',
    find: '      group.pending = [];\n',
    replace: '      group.pending = events.splice(2);\n',
    budget: 15,
  },
  {
    name: 'progress-before-events',
    file: 'watch/watch-hub.ts',
    find: 'if (!stream.progressRequested || stream.lagging.size > 0) return;',
    replace: 'if (!stream.progressRequested) return;',
    budget: 15,
  },
  {
    name: 'read-without-a-quorum',
    file: 'raft/read-index.ts',
    find: 'state.reads.takeAcked(state.tracker.ackedRound())',
    replace: 'state.reads.takeAcked(state.reads.round)',
    budget: 1,
    test: 'raft/configuration.test.ts',
  },
  {
    name: 'read-before-the-own-term',
    file: 'raft/read-index.ts',
    find: 'if (!hasCommittedInTerm(state)) state.reads.postpone(read);\n  else openRound',
    replace: 'openRound',
    budget: 40,
  },
  {
    name: 'read-before-it-is-applied',
    file: 'driver/pending-reads.ts',
    find: 'if (state.index <= applied) for',
    replace: 'if (applied >= 0) for',
    budget: 40,
  },
  {
    name: 'lease-expires-early',
    file: 'lease/lease-clock.ts',
    find: 'nowMs + lease.ttl * 1000',
    replace: 'nowMs + lease.ttl * 700',
    budget: 15,
  },
  {
    name: 'lease-is-not-renewed',
    file: 'state-machine/state-machine.ts',
    find: 'lease.renewedIndex = index;\n          this.leaseClock.renew(lease, this.#now());',
    replace: 'lease.renewedIndex = index;',
    budget: 15,
  },
  {
    name: 'lease-never-expires-after-a-change-of-the-leader',
    file: 'server/lease-server.ts',
    find: 'this.#term = term;',
    replace: 'this.#term ??= term;',
    budget: 15,
    // A member must lead twice without a restart.
    faults: ['transfer'],
  },
  {
    name: 'lease-ended-by-a-late-decision',
    file: 'state-machine/state-machine.ts',
    find: 'lease !== undefined && lease.renewedIndex !== command.renewedIndex',
    replace: 'false',
    budget: 100,
  },
  {
    name: 'quorum-of-one-less',
    file: 'raft/quorum.ts',
    find: 'return Math.floor(size / 2) + 1;',
    replace: 'return Math.floor(size / 2);',
    budget: 15,
  },
  {
    name: 'quorum-of-half',
    file: 'raft/quorum.ts',
    find: 'return Math.floor(size / 2) + 1;',
    replace: 'return Math.ceil(size / 2);',
    budget: 200,
  },
  {
    name: 'commit-without-the-outgoing-majority',
    file: 'raft/quorum.ts',
    find: 'return Math.min(reachedByMajority(config.voters, valueOf), reachedByMajority(config.votersOutgoing, valueOf));',
    replace: 'return reachedByMajority(config.voters, valueOf);',
    budget: 1,
    test: 'raft/configuration.test.ts',
  },
  {
    name: 'elect-without-the-outgoing-majority',
    file: 'raft/quorum.ts',
    find: 'const outgoing = votesOf(config.votersOutgoing, votes);',
    replace: 'const outgoing = incoming;',
    budget: 1,
    test: 'raft/configuration.test.ts',
  },
  {
    name: 'cut-the-log-where-it-matches',
    file: 'raft/log.ts',
    find: 'if (conflict !== -1) this.append(conflict === 0 ? entries : entries.slice(conflict));',
    replace: 'this.append(entries.filter((entry) => entry.index > this.committed));',
    budget: 40,
  },
  {
    name: 'append-without-the-term-before',
    file: 'raft/log.ts',
    find: 'if (!this.matches(index, term)) return undefined;',
    replace: 'if (index > this.lastIndex) return undefined;',
    budget: 1,
    test: 'raft/property.test.ts',
  },
  {
    name: 'snapshot-without-some-keys',
    file: 'state-machine/snapshot.ts',
    find: 'if (versions.length === 0) return true;',
    replace: 'if (versions.length === 0 || seen === 5) return true;',
    budget: 15,
  },
  {
    name: 'snapshot-with-another-index-than-its-data',
    file: 'driver/snapshotter.ts',
    find: 'const metadata = { index, term,',
    replace: 'const metadata = { index: index - 1, term,',
    budget: 40,
  },
  {
    name: 'torn-tail-not-cut',
    file: 'wal/replay.ts',
    find: 'await cut(disk, path, end);',
    replace: '',
    budget: 40,
  },
  {
    name: 'accept-damage-in-the-middle',
    file: 'wal/replay.ts',
    find: 'if (next === undefined) return end;',
    replace: 'return end;',
    budget: 15,
    faults: ['bit-rot'],
  },
  {
    name: 'discarded-entries-stay-stable',
    file: 'raft/log.ts',
    find: 'this.#truncateAfter(this.committed);',
    replace: 'this.stableIndex = Math.min(this.stableIndex, snapshot.index);',
    budget: 15,
    faults: ['lost-tail', 'slow-write'],
  },
  {
    name: 'refused-snapshot-stays',
    file: 'driver/snapshotter.ts',
    find: '!this.#isNeeded(index)',
    replace: 'index < this.#latest.index && !this.#isNeeded(index)',
    budget: 15,
    faults: ['election-during-transfer', 'tight-disk'],
  },
  {
    name: 'trust-the-cache-after-a-failed-sync',
    file: 'wal/replay.ts',
    find: 'if (replay.lastRecord !== undefined) await',
    replace: 'if (replay.sequence < 0) await',
    budget: 40,
    faults: ['disk-fault', 'power-loss'],
  },
  {
    // As the releases did: an empty member bootstraps unless the first peer that answers knows its name.
    name: 'bootstrap-again-after-a-wipe',
    file: 'driver/admission.ts',
    find: 'refuseParticipant(ids, ofCluster);',
    replace: "refuseParticipant(ids, ofCluster.slice(0, 1));\n    return { type: 'bootstrap', ids };",
    budget: 15,
    faults: ['wipe'],
  },
  {
    name: 'join-on-the-word-of-one-peer',
    file: 'driver/admission.ts',
    find: 'group.length >= votersOf(report).length / 2',
    replace: 'group.length >= 1',
    budget: 1,
    test: 'driver/admission.test.ts',
  },
  {
    name: 'compaction-drops-live-versions',
    file: 'mvcc/key-record.ts',
    find: 'this.#entries = this.#entries.slice(keepFrom);',
    replace: 'this.#entries = this.#entries.slice(keepFrom + 1);',
    budget: 15,
  },
  {
    name: 'moved-value-keeps-its-old-position',
    file: 'mvcc/version-archive.ts',
    find: 'item.position = position;',
    replace: '',
    budget: 15,
  },
  {
    name: 'read-an-overwritten-entry',
    file: 'wal/entry-places.ts',
    find: 'findLast(({ firstIndex }) => firstIndex <= index)',
    replace: 'find(({ firstIndex, positions }) => firstIndex <= index && index < firstIndex + positions.length)',
    budget: 40,
    faults: ['partition'],
  },
  {
    name: 'log-outlives-its-segments',
    file: 'driver/snapshotter.ts',
    find: 'raft.compact(Math.min(oldest.index, wal.firstIndexFor(oldest.index) - 1));',
    replace: '',
    budget: 40,
    faults: ['small-disk', 'kill'],
  },
  {
    name: 'serve-damaged-bytes',
    file: 'disk/file-sources.ts',
    find: 'checksumOf(bytes) !== checksum',
    replace: 'false',
    budget: 15,
    faults: ['live-rot'],
  },
  {
    name: 'old-files-stay-open',
    file: 'snapshot/snapshot-store.ts',
    find: 'options.onSaved?.(source);',
    replace: '',
    budget: 1,
    test: 'simulation/disks.test.ts',
  },
  {
    name: 'compare-before-the-proposal',
    file: 'server/kv-server.ts',
    find: 'const write = ',
    replace:
      'const { succeeded } = executeTxn(this.#machine.store, { ...operation, success: [], failure: [] });\n' +
      '    operation = { ...operation, compare: [], success: succeeded ? operation.success : operation.failure };\n' +
      '    const write = ',
    budget: 40,
  },
  {
    name: 'propose-again-what-may-be-done',
    file: 'server/proposer.ts',
    find: "if (error.code !== 'no-leader' || signal.aborted)",
    replace: "if ((error.code !== 'no-leader' && error.code !== 'leader-lost') || signal.aborted)",
    budget: 15,
  },
];
