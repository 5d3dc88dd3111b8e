/** Decides when a machine that has started is ready, under a supervisor and under Compose. */
import { systemClock, type Clock } from '@naru/component';
import type { ProcessSpec } from '../spec/process-spec.ts';
import { quorumOf, type StoreStatus } from '../store/store-status.ts';

export type HeartbeatCheck = (timeMs: number) => boolean;

/** Accepts the heartbeats from now on. They are in whole seconds, and the clock may be set meanwhile, as it often is after a boot. */
export function heartbeatsFromNow(clock: Pick<Clock, 'now' | 'monotonic'> = systemClock): HeartbeatCheck {
  const [startMs, since] = [clock.now(), clock.monotonic()];
  return (timeMs) => {
    const elapsedMs = clock.monotonic() - since;
    const starts = [startMs, clock.now() - elapsedMs];
    return starts.some((from) => timeMs > from - 1000 && timeMs <= from + elapsedMs + 1000);
  };
}

/** The health checks that the supervisor runs. */
export interface Probe {
  /** With a `pid`, the answer of another process on the same port does not count. */
  isHealthy(spec: ProcessSpec, pid?: number): Promise<boolean>;
  /** Undefined if the process is healthy. */
  whyUnhealthy(spec: ProcessSpec): Promise<string | undefined>;
  /** Names of the nodes that are Ready, by a heartbeat whose time `isCurrent` accepts. */
  readyNodes(isCurrent?: HeartbeatCheck): Promise<readonly string[]>;
  storeStatus(): Promise<readonly StoreStatus[]>;
}

/** Determines when a cluster counts as ready although a minority of its store members is down. */
export interface StoreGrace {
  /** Whether members are being replaced. */
  readonly isBusy: () => boolean;
  /** Whether other machines have members, which can serve while the local ones fail. */
  readonly hasRemoteMembers?: boolean | undefined;
  /** The time since startup after which the supervisor stops waiting for the missing members. */
  readonly deadlineMs: number;
}

/** How long an otherwise ready cluster waits for store members that are still starting or being replaced. */
const MEMBER_GRACE_MS = 15_000;

interface Process {
  readonly role: string;
  readonly state: string;
  /** Set if it has exited since the start. */
  readonly exit?: string;
}

export class Readiness {
  readonly #nodeCount: number;
  readonly #findReadyNodes: () => Promise<readonly string[]>;
  readonly #grace: StoreGrace | undefined;
  readonly #started = performance.now();
  #servingSince: number | undefined;
  #readyNodes: readonly string[] = [];
  #seconds: number | undefined;

  constructor(nodeCount: number, findReadyNodes: () => Promise<readonly string[]>, grace?: StoreGrace) {
    this.#nodeCount = nodeCount;
    this.#findReadyNodes = findReadyNodes;
    this.#grace = grace;
  }

  get readyNodes(): readonly string[] {
    return this.#readyNodes;
  }

  /** The seconds from startup to readiness; undefined until the machine is ready. */
  get seconds(): number | undefined {
    return this.#seconds;
  }

  /** Checks the nodes, if the processes that they need are running. Does nothing once the machine is ready. */
  async update(processes: readonly Process[]): Promise<void> {
    const missing = processes.filter(({ state }) => state !== 'running');
    if (this.#seconds !== undefined || !this.#canServeWithout(missing, processes)) return;
    this.#readyNodes = await this.#findReadyNodes();
    if (this.#readyNodes.length < this.#nodeCount) return;
    const now = performance.now();
    this.#servingSince ??= now;
    const isSettled = this.#grace?.isBusy() !== true && missing.every(({ exit }) => exit !== undefined);
    const isLate = now - this.#started > (this.#grace?.deadlineMs ?? Infinity);
    if (isSettled || isLate || now - this.#servingSince > MEMBER_GRACE_MS) this.#seconds = (now - this.#started) / 1000;
  }

  /** True if the only missing processes are a minority of the store's members, on all machines. */
  #canServeWithout(missing: readonly Process[], all: readonly Process[]): boolean {
    if (missing.some(({ role }) => role !== 'kv')) return false;
    if (this.#grace?.hasRemoteMembers === true && missing.every(({ state }) => state === 'exited')) return true;
    const members = all.filter(({ role }) => role === 'kv').length;
    return missing.length <= Math.max(0, members - quorumOf(members));
  }
}
