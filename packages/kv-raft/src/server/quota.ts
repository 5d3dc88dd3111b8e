import { EtcdError, type ServerErrorCode } from '@naru/etcd';
import type { Operation } from '../mvcc/operation.ts';
import { VERSION_OVERHEAD_BYTES } from '../mvcc/version.ts';
import type { Proposer } from './proposer.ts';
import type { KvStateMachine } from '../state-machine/state-machine.ts';

/** The NOSPACE alarm is disarmed when the store shrinks to this fraction of its quota. */
const DISARM_FRACTION = 0.9;

/**
 * Enforces the storage quota. A write that would exceed it is rejected and raises the NOSPACE alarm, which makes all members
 * reject requests that can grow the store. Deletes and compaction still work, and the alarm is disarmed once they free space.
 */
export class Quota {
  readonly bytesMax: number;
  readonly #heapBytesMax: number;
  readonly #proposer: Proposer;
  readonly #machine: KvStateMachine;
  readonly #memberId: bigint;

  constructor(options: {
    readonly bytesMax: number;
    readonly heapBytesMax: number;
    readonly proposer: Proposer;
    readonly machine: KvStateMachine;
    readonly memberId: bigint;
  }) {
    this.bytesMax = options.bytesMax;
    this.#heapBytesMax = options.heapBytesMax;
    this.#proposer = options.proposer;
    this.#machine = options.machine;
    this.#memberId = options.memberId;
  }

  /** @throws EtcdError noSpace */
  async check(operation: Operation): Promise<void> {
    if (this.#usedFraction(costOf(operation)) <= 1) return;
    if (!this.#raised()) await this.#alarm({ activate: true, memberId: this.#memberId });
    throw new EtcdError('noSpace' satisfies ServerErrorCode);
  }

  /**
   * Disarms this member's NOSPACE alarm if enough space is free. The leader disarms all of them, because the member that raised
   * one may be down or removed.
   */
  async disarmIfSpaceFreed({ isLeader }: { readonly isLeader: boolean }): Promise<void> {
    if (this.#usedFraction(0) > DISARM_FRACTION) return;
    const disarmed = this.#machine.alarms.filter(
      ({ alarm, memberId }) => alarm === 'NOSPACE' && (isLeader || memberId === this.#memberId),
    );
    for (const { memberId } of disarmed) await this.#alarm({ activate: false, memberId });
  }

  #usedFraction(addedBytes: number): number {
    const { sizeBytes, heapBytes } = this.#machine.store;
    return Math.max((sizeBytes + addedBytes) / this.bytesMax, (heapBytes + addedBytes) / this.#heapBytesMax);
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
