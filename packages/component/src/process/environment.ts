import { randomUUID } from 'node:crypto';
import { systemClock, type Clock } from '../time/clock.ts';
import type { Logger } from './logger.ts';

/**
 * The second argument of every component's `start(options, environment)`: the dependencies that a test replaces.
 * Keys, tokens and other secrets do not use `random`; they come from node:crypto.
 */
export interface Environment {
  readonly clock: Clock;
  /** Returns a number in [0, 1), for jitter, generated names and load balancing. */
  readonly random: () => number;
  /** Returns a new UUID, for object UIDs and leader election identities. */
  readonly uuid: () => string;
  readonly logger: Logger;
  /** Aborts a start that is in progress. A running component is stopped by disposing it. */
  readonly signal: AbortSignal;
}

/** An environment with the system's clock and randomness. */
export function systemEnvironment(logger: Logger, signal: AbortSignal): Environment {
  return { clock: systemClock, random: Math.random, uuid: randomUUID, logger, signal };
}
