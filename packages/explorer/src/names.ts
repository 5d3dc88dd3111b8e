/** How messages refer to an option or a step. `naru explore` has names of its own for both. */
import type { ExploreSettings } from '@naru/testing-core';

export type Names = ExploreSettings['names'];

export const optionName = (option: string, names: Names): string => names?.options?.[option] ?? `"${option}"`;

/** Steps count from 1, since step 0 is the operator's start. */
export function stepName(step: number, names: Names): string {
  const name = names?.steps?.[step - 1];
  return name === undefined ? `step ${step}` : `step ${step} (${name})`;
}
