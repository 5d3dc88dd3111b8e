import { BoundedMap, getOrInsert } from '@naru/api';
import type * as Cel from '@naru/cel';
import type { PoolDevice } from './pool.ts';

const SELECTORS_MAX = 128;

/** Whether a selector matches a device, or why it failed, and the cost of the evaluation. */
export interface SelectorResult {
  readonly verdict: boolean | Error;
  readonly cost: number;
}

/** Evaluates CEL device selectors, and remembers the verdicts of the recent ones until a device's pool changes. */
export class DeviceSelectors {
  readonly #cel: typeof Cel;
  readonly #compiled = new BoundedMap<
    string,
    { program: Cel.CelProgram; verdicts: WeakMap<PoolDevice, boolean | Error> }
  >(SELECTORS_MAX);

  constructor(cel: typeof Cel) {
    this.#cel = cel;
  }

  /** @throws CelError if the expression does not compile */
  evaluate(expression: string, target: PoolDevice): SelectorResult {
    const compiled = getOrInsert(this.#compiled, expression, () => ({
      program: this.#cel.compileDeviceSelector(expression),
      verdicts: new WeakMap<PoolDevice, boolean | Error>(),
    }));
    const { program, verdicts } = compiled;
    let verdict = verdicts.get(target);
    if (verdict !== undefined) return { verdict, cost: 0 };
    try {
      verdict = this.#cel.deviceMatches(program, target.pool.driver, target.device);
    } catch (error) {
      if (!(error instanceof this.#cel.CelError)) throw error;
      verdict = error;
    }
    verdicts.set(target, verdict);
    return { verdict, cost: program.cost };
  }
}
