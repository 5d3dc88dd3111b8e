import { AbandonedWork, TimeSlicer, type Clock, type LongWork, type Steps } from '@naru/component';
import { EtcdError, type KeyValue } from '@naru/etcd';
import { Archived, ArchivedVersion } from '../mvcc/version.ts';
import { keyValue, type KeyValueOf } from './results.ts';

interface PendingRead {
  readonly target: { value: KeyValue['value'] };
  /** A copy of the value's place, which a snapshot may change. */
  readonly place: Archived;
}

/**
 * Reads the values of responses from the disk. A read blocks the thread, for milliseconds unless the kernel has cached it, so all
 * requests together get one time slice of each turn of the event loop, and heartbeats go out in between.
 */
export class ValueReader implements Disposable {
  readonly #work: LongWork;
  #isDisposed = false;

  constructor(clock: Clock) {
    const slicer = new TimeSlicer(() => clock.monotonic());
    this.#work = slicer.workOf({ flow: () => ['', ''], isGone: () => this.#isDisposed });
  }

  /** Runs steps that yield before each read. The first runs at once, so work without reads never waits. */
  async run<T>(steps: Steps<T>): Promise<T> {
    const first = steps.next();
    if (first.done === true) return first.value;
    try {
      return await this.#work.run(steps);
    } catch (error) {
      throw error instanceof AbandonedWork ? new EtcdError('stopped') : error;
    }
  }

  /** Builds a response at once, and then fills in its archived values. Their files stay open until then, whatever is compacted. */
  async respond<T>(build: (keyValueOf: KeyValueOf) => T): Promise<T> {
    const reads: PendingRead[] = [];
    const response = build((version, keysOnly) => {
      if (keysOnly === true || !(version instanceof ArchivedVersion)) return keyValue(version, keysOnly);
      const target = keyValue(version, true);
      reads.push({ target, place: new Archived(version) });
      return target;
    });
    if (reads.length === 0) return response;
    for (const { place } of reads) place.source.retain();
    try {
      await this.run(readEach(reads));
      return response;
    } finally {
      for (const { place } of reads) place.source.release();
    }
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
  }
}

function* readEach(reads: readonly PendingRead[]): Steps<void> {
  for (const { target, place } of reads) {
    yield;
    target.value = Buffer.from(place.bytes());
  }
}
