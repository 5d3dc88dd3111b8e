import { silentLogger, systemClock, type Environment } from '@naru/component';
import { SeededRandom } from './seeded-random.ts';

/** Each environment gets the next seed, so that two components in one test never generate the same UID or identity. */
let lastSeed = 0;

/**
 * An `Environment` for a component under test: the system clock, seeded `random` and `uuid`, a silent logger and a signal
 * that never aborts. Pass `{ clock: new VirtualClock() }` to control time.
 */
export function testEnvironment(overrides: Partial<Environment> = {}): Environment {
  const random = new SeededRandom(++lastSeed);
  const uuids = random.fork();
  const hex = (length: number): string => Array.from({ length }, () => uuids.integer(0, 15).toString(16)).join('');
  return {
    clock: systemClock,
    random: random.next,
    uuid: () => `${hex(8)}-${hex(4)}-4${hex(3)}-8${hex(3)}-${hex(12)}`,
    logger: silentLogger(),
    signal: new AbortController().signal,
    ...overrides,
  };
}
