import type { Logger } from '@naru/component';
import { EtcdError } from '@naru/etcd';
import type { DiskQuota } from '../consensus.ts';
import type { Operation } from '../mvcc/operation.ts';
import { VERSION_OVERHEAD_BYTES } from '../mvcc/version.ts';
import type { Proposer } from './proposer.ts';
import type { KvStateMachine } from '../state-machine/state-machine.ts';

/** The NOSPACE alarm is disarmed when the store shrinks to this fraction of its quota. */
const DISARM_FRACTION = 0.9;

type Limit = 'quota' | 'disk';

interface QuotaOptions {
  readonly bytesMax: number;
  readonly heapBytesMax: number;
  readonly disk: DiskQuota | undefined;
  readonly proposer: Proposer;
  readonly machine: KvStateMachine;
  readonly memberId: bigint;
  readonly logger: Logger;
}

/**
 * Enforces the storage quota and the room on the disk. A write that would exceed either is rejected and raises the NOSPACE alarm,
 * which makes all members reject requests that can grow the store. Deletes and compaction still work, and the alarm is disarmed
 * once they free space.
 */
export class Quota {
  readonly bytesMax: number;
  readonly #options: QuotaOptions;
  #raising: Promise<void> | undefined;

  constructor(options: QuotaOptions) {
    this.bytesMax = options.bytesMax;
    this.#options = options;
    const { disk, logger } = options;
    if (disk !== undefined)
      disk.onFull = () => {
        if (this.#raising === undefined)
          this.#raise('disk').catch((error: unknown) =>
            logger.warn({ err: error }, 'failed to raise the NOSPACE alarm'),
          );
      };
  }

  /** The state machine would refuse the request too, but only after the log has grown by it. @throws EtcdError noSpace */
  async checkAlarm(): Promise<void> {
    // This member's view of the alarm may be stale.
    if (this.#isAlarmed()) await this.#options.proposer.linearize();
    if (this.#isAlarmed()) throw new EtcdError('noSpace');
  }

  /** Runs `write` if there is room for its operation. @throws EtcdError noSpace, tooManyRequests */
  async admit<T>(operation: Operation, write: () => Promise<T>): Promise<T> {
    const { disk } = this.#options;
    const cost = costOf(operation);
    if (this.#usedFraction(cost) > 1) return await this.#refuse('quota');
    if (this.#isAlarmed()) await this.checkAlarm();
    const verdict = await disk?.admit(cost);
    if (verdict === 'full') return await this.#refuse('disk');
    if (verdict === 'busy') throw new EtcdError('tooManyRequests');
    try {
      return await write();
    } finally {
      disk?.finish(cost);
    }
  }

  /**
   * Disarms this member's NOSPACE alarm if enough space is free. The leader disarms all of them, because the member that raised
   * one may be down or removed.
   */
  async disarmIfSpaceFreed({ isLeader }: { readonly isLeader: boolean }): Promise<void> {
    if (this.#usedFraction(0) > DISARM_FRACTION) return;
    const disarmed = this.#options.machine.alarms.filter(
      ({ alarm, memberId }) => alarm === 'NOSPACE' && (isLeader || memberId === this.#options.memberId),
    );
    if (disarmed.length === 0 || (await this.#options.disk?.hasRoom()) === false) return;
    for (const { memberId } of disarmed) await this.#alarm({ activate: false, memberId });
  }

  #usedFraction(addedBytes: number): number {
    const { sizeBytes, heapBytes } = this.#options.machine.store;
    return Math.max((sizeBytes + addedBytes) / this.bytesMax, (heapBytes + addedBytes) / this.#options.heapBytesMax);
  }

  #isAlarmed(): boolean {
    return this.#options.machine.alarms.some(({ alarm }) => alarm === 'NOSPACE');
  }

  async #refuse(limit: Limit): Promise<never> {
    await this.#raise(limit);
    throw new EtcdError('noSpace');
  }

  async #raise(limit: Limit): Promise<void> {
    const { machine, memberId, logger } = this.#options;
    if (machine.alarms.some((each) => each.alarm === 'NOSPACE' && each.memberId === memberId)) return;
    if (this.#raising === undefined) {
      logger.error({ limit, storeBytes: machine.sizeBytes }, 'the store is full, raising the NOSPACE alarm');
      this.#raising = this.#alarm({ activate: true, memberId }).finally(() => (this.#raising = undefined));
    }
    await this.#raising;
  }

  async #alarm(change: { readonly activate: boolean; readonly memberId: bigint }): Promise<void> {
    await this.#options.proposer.propose({ type: 'alarm', ...change, alarm: 'NOSPACE' }, 'cluster');
  }
}

function costOf(operation: Operation): number {
  if (operation.type === 'put') return operation.key.length + operation.value.length + VERSION_OVERHEAD_BYTES;
  if (operation.type !== 'txn') return 0;
  const sum = (branch: readonly Operation[]): number => branch.reduce((total, each) => total + costOf(each), 0);
  return Math.max(sum(operation.success), sum(operation.failure));
}
