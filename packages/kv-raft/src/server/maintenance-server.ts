import { timeoutSignal, type Clock } from '@naru/component';
import {
  EtcdError,
  type AlarmMember,
  type AlarmRequest,
  type AlarmResponse,
  type ResponseHeader,
  type StatusResponse,
} from '@naru/etcd';
import { backupBytes, CHECKSUM_BYTES, encodeBackup } from '../backup/backup-file.ts';
import { ConsensusError, type Consensus } from '../consensus.ts';
import type { Credentials } from './auth-guard.ts';
import { hashKeySpace, type KeySpaceHash } from '../state-machine/key-space-hash.ts';
import type { Proposer } from './proposer.ts';
import type { CommandResult, KvStateMachine } from '../state-machine/state-machine.ts';
import { ETCD_VERSION } from './version.ts';

/** Timeout for a leadership transfer. */
const MOVE_LEADER_TIMEOUT_MS = 5000;
/** How long a client may take to read one snapshot chunk. A snapshot in progress blocks compaction. */
const SNAPSHOT_STALL_MS = 60_000;
/** Minimum reported database size. etcd's is at least one page, and etcdctl 3.6 divides by it. */
const DB_BYTES_MIN = 4096;

/** etcd's Maintenance service on one member. */
export class MaintenanceServer {
  readonly #consensus: Consensus<CommandResult>;
  readonly #proposer: Proposer;
  readonly #machine: KvStateMachine;
  readonly #clock: Clock;

  constructor(options: {
    readonly consensus: Consensus<CommandResult>;
    readonly proposer: Proposer;
    readonly machine: KvStateMachine;
    readonly clock: Clock;
  }) {
    this.#consensus = options.consensus;
    this.#proposer = options.proposer;
    this.#machine = options.machine;
    this.#clock = options.clock;
  }

  status(): StatusResponse {
    const status = this.#consensus.status();
    const { store } = this.#machine;
    const alarms = this.#machine.alarms.map((each) => `memberID:${each.memberId} alarm:${each.alarm} `);
    return {
      header: this.#proposer.header(store.revision),
      version: ETCD_VERSION,
      dbSize: this.dbSize,
      dbSizeInUse: this.dbSize,
      leader: status.leaderId,
      raftIndex: status.commitIndex,
      raftTerm: status.term,
      raftAppliedIndex: status.appliedIndex,
      errors: status.leaderId === 0n ? ['etcdserver: no leader', ...alarms] : alarms,
      isLearner: status.members.find((each) => each.id === status.memberId)?.isLearner ?? false,
    };
  }

  /** Hashes all uncompacted versions up to `revision` (0 for the latest). Healthy members return the same hash. */
  async hashKv(revision: number): Promise<KeySpaceHash & { readonly header: ResponseHeader }> {
    const { store } = this.#machine;
    const header = this.#proposer.header(store.revision);
    return { ...(await hashKeySpace(store, revision, () => this.#clock.monotonic())), header };
  }

  /**
   * Streams a backup of this member's current state, with the number of bytes that remain after each chunk. The caller must
   * exhaust the generator or call its `return`.
   */
  async *snapshot(): AsyncGenerator<{ readonly blob: Uint8Array; readonly remainingBytes: number }> {
    // Take two snapshots of the same state. The first only measures the length, which the client needs in advance.
    const [measured, sent] = [this.#machine.snapshot().chunks, this.#machine.snapshot().chunks];
    const source = sent[Symbol.asyncIterator]();
    try {
      let length = 0;
      for await (const chunk of measured) length += chunk.length;
      // The reported remainder includes the padding and length trailer, but not the checksum.
      let remaining = backupBytes(length);
      for await (const blob of encodeBackup(sent, length)) {
        remaining -= blob.length;
        let isStalled = false;
        const cancel = this.#clock.after(SNAPSHOT_STALL_MS, () => {
          isStalled = true;
          void source.return?.();
        });
        yield { blob, remainingBytes: Math.max(0, remaining - CHECKSUM_BYTES) };
        cancel();
        if (isStalled) throw new EtcdError('timeout');
      }
    } finally {
      await source.return?.();
    }
  }

  /** The store's size in bytes, as status and metrics report it. */
  get dbSize(): number {
    return Math.max(this.#machine.store.sizeBytes, DB_BYTES_MIN);
  }

  get hasLeader(): boolean {
    return this.#consensus.status().leaderId !== 0n;
  }

  /** Transfers leadership to another member, and resolves when that member is the leader. */
  async moveLeader(targetId: bigint): Promise<{ readonly header: ResponseHeader }> {
    const { members } = this.#consensus.status();
    if (!this.#consensus.isLeader) throw new EtcdError('notLeader');
    const target = members.find((each) => each.id === targetId);
    if (target === undefined || target.isLearner) throw new EtcdError('badLeaderTransferee');
    try {
      await this.#consensus.transferLeader(targetId, { signal: timeoutSignal(MOVE_LEADER_TIMEOUT_MS) });
    } catch (error) {
      if (error instanceof ConsensusError) throw new EtcdError('timeout', { cause: error });
      throw error;
    }
    return { header: this.#proposer.header(0) };
  }

  async alarm(request: AlarmRequest, credentials?: Credentials): Promise<AlarmResponse> {
    const { action, memberId, alarm } = request;
    if (action === 'GET') return { alarms: this.#machine.alarms.filter((each) => matches(each, memberId, alarm)) };
    if (action === 'ACTIVATE') {
      if (alarm === 'NONE') return { alarms: [] };
      await this.#proposer.propose({ type: 'alarm', activate: true, memberId, alarm }, credentials);
      return { alarms: [{ memberId, alarm }] };
    }
    const disarmed = this.#machine.alarms.filter((each) => matches(each, memberId, alarm));
    for (const each of disarmed) await this.#proposer.propose({ type: 'alarm', activate: false, ...each }, credentials);
    return { alarms: disarmed };
  }
}

function matches(alarm: AlarmMember, memberId: bigint, type: AlarmMember['alarm']): boolean {
  return (memberId === 0n || alarm.memberId === memberId) && (type === 'NONE' || alarm.alarm === type);
}
