/** Sorts failed trials into groups that probably have one cause. */
import type { ExploreFailure } from '@naru/testing-core';

export interface UngroupedFailure extends Omit<ExploreFailure, 'group'> {
  /** What has gone wrong, in a form that the trials of one bug share. */
  readonly symptoms: readonly string[];
}

export class FailureGroups {
  /** The symptoms of each group's first failure. */
  readonly #groups: ReadonlySet<string>[] = [];

  get size(): number {
    return this.#groups.length;
  }

  /** A bug does more or less damage at another fault, so a failure joins a group if either has all symptoms of the other. */
  add({ symptoms, ...failure }: UngroupedFailure): ExploreFailure {
    const own = new Set(symptoms);
    const index = this.#groups.findIndex((each) => each.isSubsetOf(own) || own.isSubsetOf(each));
    return { ...failure, group: index === -1 ? this.#groups.push(own) : index + 1 };
  }
}
