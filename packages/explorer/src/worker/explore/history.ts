/** Finds damage that the objects at the end of a step do not show: values that were replaced, and objects that were deleted. */
import type { Pod, Stored } from '@naru/api';
import { kindOf, leavesOf, uuids, type Comparison, type Difference, type State } from './comparison.ts';

/** These follow from the passing of time, from errors, from other objects, or from the start of a webhook server. */
const transientPaths = /(?:uid|UID|[mM]essage|caBundle)$|\.conditions\[/u;
/** RFC 3339, or the seconds, milliseconds, microseconds or nanoseconds since the epoch. */
const time = /^(?:\d{4}-\d\d-\d\dT|[12]\d{9}(?:\d{3}){0,3}$)/u;

/** An object that is deleted in the step of its creation has had no effect, unless it has run a task. */
const isTask = (object: Stored): boolean =>
  object.kind === 'Job' || (object.kind === 'Pod' && (object as Stored<Pod>).spec?.restartPolicy !== 'Always');

const times = (count: number): string => (count === 1 ? 'once' : `${count} times`);

/** What has happened in a run up to the end of one step. */
interface Past {
  /** By `LABEL:PATH`, the varying fields that have had several values. Those that did not return to the first are differences. */
  readonly changed: ReadonlyMap<string, Difference | undefined>;
  /** By label and namespace, the deletions of objects with a stable name. */
  readonly deletions: ReadonlyMap<string, readonly { readonly label: string }[]>;
}

export class History {
  readonly #comparison: Comparison;
  /** By run and step. */
  readonly #faultFree: readonly (readonly State[])[];
  /** By step and written kinds. */
  readonly #usual = new Map<string, readonly Past[]>();

  /** @param runs the states of the fault-free runs, from which the comparison has learned */
  constructor(comparison: Comparison, runs: readonly (readonly State[])[]) {
    this.#comparison = comparison;
    this.#faultFree = runs;
  }

  /** What has happened up to this step, and in none of the fault-free runs. */
  differences(step: number, state: State): readonly Difference[] {
    const usual = this.#usualAt(step, state.written);
    const { changed, deletions } = this.#pastOf(state);
    const replaced = [...changed].flatMap(([field, each]) =>
      usual.some((past) => past.changed.has(field)) ? [] : (each ?? []),
    );
    const deleted = [...deletions].flatMap(([subject, { length, 0: first }]) => {
      const expected = Math.max(0, ...usual.map((past) => past.deletions.get(subject)?.length ?? 0));
      if (first === undefined || length <= expected) return [];
      // The control plane's deletions only follow from other changes, which are compared themselves.
      if (![first.label, `${kindOf(first.label)}/`].some((each) => state.deletionRequests.has(each))) return [];
      const text = `${subject} was deleted ${times(length)}${expected === 0 ? ', but never without faults' : ` instead of ${times(expected)}`}`;
      return { label: first.label, path: undefined, text };
    });
    return [...replaced, ...deleted];
  }

  /** A kind that the operator writes only after a fault is then compared, so it must count in the fault-free runs too. */
  #usualAt(step: number, written: State['written']): readonly Past[] {
    const key = [step, ...[...written].toSorted()].join();
    const usual =
      this.#usual.get(key) ??
      this.#faultFree
        .flatMap((run) => run[step] ?? run.at(-1) ?? [])
        .map((state) => this.#pastOf({ ...state, written: state.written.union(written) }));
    this.#usual.set(key, usual);
    return usual;
  }

  #pastOf({ changed, deleted, shortLived, written }: State): Past {
    const comparison = this.#comparison;
    const fields = new Map<string, Difference | undefined>();
    for (const observed of changed.values()) {
      const subject = observed && comparison.subjectOf(observed.object, written);
      if (observed === undefined || subject === undefined) continue;
      const { label, where } = subject;
      const varying = leavesOf(observed.object).filter(
        ([path, value]) =>
          comparison.isVarying(label, path) || (typeof value === 'string' && value.search(uuids) !== -1),
      );
      for (const [path, last] of varying) {
        if (transientPaths.test(path) || time.test(String(last)) || comparison.isExcluded(label, path)) continue;
        const values = observed.versions().flatMap((each) =>
          leavesOf(each)
            .filter(([other]) => other === path)
            .map(([, value]) => value),
        );
        if (values.every((value) => value === last)) continue;
        // The values stay out of the report, since they may be secrets.
        const difference = { label, path, text: `${label}:${path}${where} has changed, but never does without faults` };
        fields.set(`${label}:${path}`, values[0] === last ? fields.get(`${label}:${path}`) : difference);
      }
    }
    const subjects = deleted
      .filter((each) => (!shortLived.has(each) || isTask(each)) && !comparison.isReplaceable(each))
      .flatMap((object) => comparison.subjectOf(object, written) ?? []);
    const stable = subjects.filter(({ label }) => !label.endsWith('/*'));
    return { changed: fields, deletions: Map.groupBy(stable, ({ label, where }) => label + where) };
  }
}
