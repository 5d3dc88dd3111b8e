import { describeStore, type StoreView } from './store-view.ts';

/** Turns store views into terminal lines: one per state change, and one with the measured write gap per disruption. Pure. */
export class StoreReport {
  #members: string | undefined;
  #trouble: string | undefined;
  /** Whether the next successful write should be reported. */
  #awaitsWrite = false;

  /** @returns the line to print, if any */
  next(view: StoreView): string | undefined {
    const { writes } = view;
    const members = describeStore({ members: view.members });
    const isFirst = this.#members === undefined;
    const hasChanged = members !== this.#members;
    this.#members = members;
    if (hasChanged && !isFirst) this.#awaitsWrite = true;
    if (writes !== undefined && writes.state !== 'succeed') {
      const trouble = describeStore(view);
      const isNew = trouble !== this.#trouble;
      this.#trouble = trouble;
      this.#awaitsWrite = true;
      return isNew ? trouble : undefined;
    }
    const hadTrouble = this.#trouble !== undefined;
    const hasLeader = view.members.some(({ up, leads }) => up && leads);
    if (writes !== undefined && hasLeader && this.#awaitsWrite) {
      this.#awaitsWrite = false;
      this.#trouble = undefined;
      return describeStore(view);
    }
    // No write probe is running or expected, for example after a follower has come back.
    if (writes === undefined && hasLeader && !hadTrouble && view.members.every(({ up }) => up))
      this.#awaitsWrite = false;
    return hasChanged ? members : undefined;
  }
}
