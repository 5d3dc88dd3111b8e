/** Divides a suite's time among its tests, so that it is spent on faults that no test has had yet. Pure. */
import { isJsonObject } from '@naru/api';
import type { Series } from '../explore/schedule.ts';
import { stepsOf, type Operation, type Test } from '../steps/model.ts';
import { isCustomResource } from '../steps/objects.ts';
import type { Exploration } from './results.ts';

const fieldsOf = (value: unknown, path: string): string[] => {
  if (Array.isArray(value)) return value.flatMap((each) => fieldsOf(each, path));
  return isJsonObject(value)
    ? Object.entries(value).flatMap(([key, each]) => fieldsOf(each, `${path}.${key}`))
    : [path];
};

/** The fields of custom resources that an operation writes. */
function customFieldsOf(operation: Operation): string[] {
  try {
    const object = operation.type === 'write' ? operation.object({ namespace: 'any' }) : undefined;
    return object !== undefined && isCustomResource(object) ? fieldsOf(object, object.kind) : [];
  } catch {
    // The object needs bindings that only a run has.
    return [];
  }
}

/** Next comes the test that has the most new fields of custom resources for each of its steps, since those lead to new requests. */
export function mostVariedFirst(tests: readonly Test[]): Test[] {
  let left = tests.map((test) => {
    const steps = stepsOf(test);
    return {
      test,
      steps: steps.length || 1,
      fields: new Set(steps.flatMap(({ changes }) => changes.flatMap(customFieldsOf))),
    };
  });
  return tests.flatMap(() => {
    const [best, ...others] = left.toSorted((a, b) => b.fields.size / b.steps - a.fields.size / a.steps);
    left = others.map((each) => ({ ...each, fields: each.fields.difference(best?.fields ?? new Set()) }));
    return best?.test ?? [];
  });
}

export class SuiteBudget {
  readonly #covered = new Set<string>();
  /** Whether a test has had no time for some of its new faults. */
  #isTight = false;

  /** New faults may take half of the time that is left. The others get only an equal share, and none once time is short. */
  seriesFor(leftMs: number, testsLeft: number): Series {
    const shareMs = Math.ceil(leftMs / testsLeft);
    return {
      covered: [...this.#covered],
      newMs: Math.max(shareMs, Math.ceil(leftMs / 2)),
      restMs: this.#isTight && testsLeft > 1 ? 0 : shareMs,
    };
  }

  /** @param usedMs the time that the test has taken */
  record({ covered, limit }: Exploration, usedMs: number, { newMs }: Series): void {
    for (const each of covered) this.#covered.add(each);
    this.#isTight ||= limit === 'time' && usedMs >= newMs;
  }
}
