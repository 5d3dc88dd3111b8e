import { describeStore, type StoreView } from './store-view.ts';

/** Turns the views of an observer into lines for a terminal: one per change of state, and one measured gap per disturbance. Pure. */
export class StoreReport {
  #members: string | undefined;
  #trouble: string | undefined;
  /** Whether the next successful write is news. */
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
    // No measurement runs and none is due, as when a follower has returned.
    if (writes === undefined && hasLeader && !hadTrouble && view.members.every(({ up }) => up))
      this.#awaitsWrite = false;
    return hasChanged ? members : undefined;
  }
}
