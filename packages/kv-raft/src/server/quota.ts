import { EtcdError, type ServerErrorCode } from '@naru/etcd';
import type { Operation } from '../mvcc/operation.ts';
import { VERSION_OVERHEAD_BYTES } from '../mvcc/version.ts';
import type { Proposer } from './proposer.ts';
import type { KvStateMachine } from '../state-machine/state-machine.ts';

/** The alarm is lifted when the store has shrunk to this share of its quota. */
const LIFT_SHARE = 0.9;

/**
 * The limit of the store's size. What would exceed it is refused and raises the NOSPACE alarm, which makes all members
 * refuse whatever can grow the store; deletes and compaction still work, and lift the alarm when they have made room.
 */
export class Quota {
  readonly bytesMax: number;
  readonly #proposer: Proposer;
  readonly #machine: KvStateMachine;
  readonly #memberId: bigint;

  constructor(options: {
    readonly bytesMax: number;
    readonly proposer: Proposer;
    readonly machine: KvStateMachine;
    readonly memberId: bigint;
  }) {
    this.bytesMax = options.bytesMax;
    this.#proposer = options.proposer;
    this.#machine = options.machine;
    this.#memberId = options.memberId;
  }

  get exhausted(): boolean {
    return this.#machine.alarms.some((each) => each.alarm === 'NOSPACE');
  }

  /** @throws EtcdError noSpace */
  async check(operation: Operation): Promise<void> {
    if (this.#machine.store.sizeBytes + costOf(operation) <= this.bytesMax) return;
    if (!this.#raised()) await this.#alarm({ activate: true, memberId: this.#memberId });
    throw new EtcdError('noSpace' satisfies ServerErrorCode);
  }

  /** If there is room again, lifts this member's alarm. The leader lifts all: the member that raised one may be down or removed. */
  async lift({ isLeader }: { readonly isLeader: boolean }): Promise<void> {
    if (this.#machine.store.sizeBytes > this.bytesMax * LIFT_SHARE) return;
    const lifted = this.#machine.alarms.filter(
      ({ alarm, memberId }) => alarm === 'NOSPACE' && (isLeader || memberId === this.#memberId),
    );
    for (const { memberId } of lifted) await this.#alarm({ activate: false, memberId });
  }

  #raised(): boolean {
    return this.#machine.alarms.some((each) => each.alarm === 'NOSPACE' && each.memberId === this.#memberId);
  }

  async #alarm(change: { readonly activate: boolean; readonly memberId: bigint }): Promise<void> {
    await this.#proposer.propose({ type: 'alarm', ...change, alarm: 'NOSPACE' }, 'cluster');
  }
}

function costOf(operation: Operation): number {
  if (operation.type === 'put') return operation.key.length + operation.value.length + VERSION_OVERHEAD_BYTES;
  if (operation.type !== 'txn') return 0;
  const sum = (branch: readonly Operation[]): number => branch.reduce((total, each) => total + costOf(each), 0);
  return Math.max(sum(operation.success), sum(operation.failure));
}
