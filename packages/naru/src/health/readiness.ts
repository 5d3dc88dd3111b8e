import { systemClock, type Clock } from '@naru/component';
import type { ProcessSpec } from '../spec/process-spec.ts';
import type { StoreStatus } from '../store/store-status.ts';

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
