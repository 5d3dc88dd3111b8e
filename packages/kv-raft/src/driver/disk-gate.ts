import type { Clock } from '@naru/component';
import type { DiskQuota, MemberInfo } from '../consensus.ts';
import type { Discovery } from '../peer/discovery.ts';
import { isDiskLow, marginBytes } from '../snapshot/disk-budget.ts';
import type { DiskMonitor } from './disk-monitor.ts';

/** Writes in flight may take this share of the room. Every member admits some, and all may write them to the same disk. */
const IN_FLIGHT_SHARE = 1 / 16;
const IN_FLIGHT_MIB_MIN = 0.25;
/** While a snapshot is about to free space, the writes that other members admit may exceed the room by this much. */
const OVERRUN_MIB = 4;
/** How long a write waits for others in flight, or for a snapshot to free space. */
const WAIT_MS_MAX = 4000;
const POLL_MS = 10;
/** How long the peers' answers are reused. */
const ANSWER_MS = 250;

interface DiskGateOptions {
  readonly monitor: DiskMonitor;
  /** Starts to free space if it can. @returns whether that is in progress */
  readonly reclaim: () => boolean;
  readonly memberId: bigint;
  readonly members: () => readonly MemberInfo[];
  readonly discovery: Discovery | undefined;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * Admits writes while the disk has room for them. A member whose disk is full stops the cluster's writes only if the others
 * are no quorum without it: one machine's disk must not do more harm than the loss of that machine.
 */
export class DiskGate implements DiskQuota {
  onFull: () => void = () => {};
  readonly #options: DiskGateOptions;
  #inFlightBytes = 0;
  #answer: { readonly canSpareMember: Promise<boolean>; expiresMs: number } | undefined;

  constructor(options: DiskGateOptions) {
    this.#options = options;
  }

  async admit(bytes: number): ReturnType<DiskQuota['admit']> {
    const { monitor, reclaim, clock } = this.#options;
    for (let deadlineMs: number | undefined; ;) {
      const fits = bytes <= monitor.roomBytes || (await this.#canSpareMember());
      const limit = Math.max(monitor.roomBytes * IN_FLIGHT_SHARE, marginBytes(monitor.usage, IN_FLIGHT_MIB_MIN));
      if (fits && (this.#inFlightBytes === 0 || this.#inFlightBytes + bytes <= limit)) break;
      if (!fits && !reclaim() && bytes > monitor.roomBytes) return 'full';
      if (clock.monotonic() >= (deadlineMs ??= clock.monotonic() + WAIT_MS_MAX)) return 'busy';
      await clock.sleep(POLL_MS);
    }
    this.#inFlightBytes += bytes;
    return 'admitted';
  }

  finish(bytes: number): void {
    this.#inFlightBytes -= bytes;
  }

  async hasRoom(): Promise<boolean> {
    return await this.#isQuorumWithRoom({ countsSelf: !isDiskLow(this.#options.monitor.measure()) });
  }

  /** Called when other programs, or the writes that other members admit, have used up the room. */
  async overrun(): Promise<void> {
    const { monitor, reclaim, signal } = this.#options;
    if ((await this.#canSpareMember()) || signal.aborted) return;
    const overrunBytes = reclaim() ? marginBytes(monitor.usage, OVERRUN_MIB) : 0;
    if (monitor.roomBytes < -overrunBytes) this.onFull();
  }

  async #canSpareMember(): Promise<boolean> {
    const { clock } = this.#options;
    if (this.#answer === undefined || clock.monotonic() > this.#answer.expiresMs) {
      const answer = { canSpareMember: this.#isQuorumWithRoom({ countsSelf: false }), expiresMs: Infinity };
      this.#answer = answer;
      await answer.canSpareMember;
      answer.expiresMs = clock.monotonic() + ANSWER_MS;
    }
    return await this.#answer.canSpareMember;
  }

  /** Resolves as soon as the answers decide it, so that a peer that hangs delays it only if it matters. */
  async #isQuorumWithRoom({ countsSelf }: { readonly countsSelf: boolean }): Promise<boolean> {
    const { memberId, members, discovery, signal } = this.#options;
    const voters = members().filter(({ isLearner }) => !isLearner);
    // A member that is joining knows no voters yet.
    if (voters.length === 0) return true;
    const hasRoom = async ({ id, peerUrls }: MemberInfo): Promise<boolean> => {
      if (id === memberId) return countsSelf;
      const report = await discovery?.fetchReport(peerUrls, { signal });
      return report?.memberId === id && report.isDiskLow !== true;
    };
    const { promise, resolve } = Promise.withResolvers<boolean>();
    let [withRoom, without] = [0, 0];
    const ask = async (voter: MemberInfo): Promise<void> => {
      const answer = await hasRoom(voter);
      if (answer ? ++withRoom > voters.length / 2 : ++without >= voters.length / 2) resolve(answer);
    };
    for (const voter of voters) void ask(voter);
    return await promise;
  }
}
