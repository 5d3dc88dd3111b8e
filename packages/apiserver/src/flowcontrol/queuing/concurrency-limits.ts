/**
 * Divides the server's seats among priority levels. Nominal limits follow the configured shares. Current limits are periodically
 * adjusted to demand, within the lending and borrowing limits (KEP-1040, "Dispatching" and "Seat Borrowing").
 */
import type { PriorityLevelConfiguration } from '@naru/api';
import type { SeatDemand } from './queue-set.ts';

/** Fraction of the smoothed demand that remains after an idle period. */
const DEMAND_DECAY = 0.977;
/** Maximum fraction of a level's nominal seats that one request may occupy. */
const SEATS_OF_NOMINAL_MAX = 0.15;
/** Bisection steps in the search for the fair proportion, enough for the precision of a double. */
const SEARCH_STEPS = 64;

export interface LevelLimits {
  readonly nominal: number;
  /** Nominal seats minus lendable seats. */
  readonly min: number;
  readonly max: number;
  /** The limit until demand has been measured. */
  readonly initial: number;
}

/** Computes each priority level's limits, by name. `serverLimit` is the sum of the two max-in-flight flags. */
export function nominalLimits(
  levels: readonly PriorityLevelConfiguration[],
  serverLimit: number,
): ReadonlyMap<string, LevelLimits> {
  let total = 0;
  for (const level of levels) total += sharesOf(level);
  const limits = new Map<string, LevelLimits>();
  for (const level of levels) {
    const { lendablePercent = 0 } = level.spec?.limited ?? level.spec?.exempt ?? {};
    const borrowingPercent = level.spec?.limited?.borrowingLimitPercent;
    const nominal = total === 0 ? 0 : Math.ceil((serverLimit * sharesOf(level)) / total);
    const lendable = Math.round((nominal * lendablePercent) / 100);
    const borrowing = borrowingPercent === undefined ? serverLimit : Math.round((nominal * borrowingPercent) / 100);
    limits.set(level.metadata.name ?? '', {
      nominal,
      min: nominal - lendable,
      max: nominal + borrowing,
      initial: nominal - Math.floor(lendable / 2),
    });
  }
  return limits;
}

function sharesOf({ spec }: PriorityLevelConfiguration): number {
  return spec?.type === 'Exempt'
    ? (spec.exempt?.nominalConcurrencyShares ?? 0)
    : (spec?.limited?.nominalConcurrencyShares ?? 0);
}

/** Smooths seat demand, so that it rises immediately and decays slowly. */
export function smoothDemand(before: number, { average, deviation }: SeatDemand): number {
  const envelope = average + deviation;
  return Math.max(envelope, DEMAND_DECAY * before + (1 - DEMAND_DECAY) * envelope);
}

interface LevelDemand {
  readonly limits: LevelLimits;
  /** The latest result of `smoothDemand`. */
  readonly smoothed: number;
  /** Peak seat demand in the last period. */
  readonly high: number;
}

/** Maximum seats that one request may occupy, so that it leaves room for others at its level. */
export function seatsMaxOf(nominal: number, handSize: number): number {
  return Math.max(1, Math.min(Math.ceil(nominal * SEATS_OF_NOMINAL_MAX), Math.floor(nominal / handSize)));
}

/**
 * Computes the current concurrency limits in proportion to demand. A level keeps its non-lendable seats, and its nominal seats up
 * to its peak demand. No level exceeds its borrowing limit.
 */
export function currentLimits(levels: readonly LevelDemand[], serverLimit: number): number[] {
  const ranges = levels.map(({ limits, smoothed, high }) => {
    const min = Math.max(limits.min, Math.min(limits.nominal, high));
    return { min, max: Math.max(min, limits.max), target: Math.max(min, smoothed) };
  });
  const given = (fraction: number): number[] =>
    ranges.map(({ min, max, target }) => Math.min(max, Math.max(min, fraction * target)));
  const sum = (fraction: number): number => given(fraction).reduce((total, each) => total + each, 0);
  let low = 0;
  let high = 1;
  while (sum(high) < serverLimit && high < 2 ** 40) high *= 2;
  for (let step = 0; step < SEARCH_STEPS; step++) {
    const middle = (low + high) / 2;
    if (sum(middle) < serverLimit) low = middle;
    else high = middle;
  }
  return given(high).map((each) => Math.max(1, Math.round(each)));
}
