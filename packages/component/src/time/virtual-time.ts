/** What a component tells a clock that a test can advance. With any other clock, these functions have no effect. */
import type { Socket } from 'node:net';
import type { Clock } from './clock.ts';

/** Work that waits for something other than a timer or the event loop. Virtual time stands still until it ends. */
export interface Work {
  /** Names the work in an error message. */
  readonly description: string;
  /** Set for an API request. */
  readonly request?: {
    readonly socket: Socket;
    readonly isWrite: boolean;
    /** A watch or stream, which does not hold up virtual time. */
    readonly isLongRunning: boolean;
  };
}

/** The extension of a Clock in an embedded cluster, which has two timelines. */
export interface VirtualTime {
  /** Drives what the API shows: timestamps, schedules, TTLs and backoff. */
  readonly cluster: Clock;
  /** Drives transport, and dates certificates, which TLS checks against the real date. */
  readonly real: Clock;
  /** Disposing the result ends the work. */
  begin(work: Work): Disposable;
}

export function clusterTime(clock: Clock): Clock {
  return clock.virtual?.cluster ?? clock;
}

export function realTime(clock: Clock): Clock {
  return clock.virtual?.real ?? clock;
}
