/**
 * One operation as its client observed it. `call` and `return` are times from one monotonic clock, in any unit. Equal times count
 * as concurrent.
 */
export interface Operation<I, O> {
  readonly client: string;
  readonly input: I;
  /** Undefined if the response was lost. The operation may then have taken effect at any time after `call`, or never. */
  readonly output: O | undefined;
  readonly call: number;
  /** Infinity if there was no response. */
  readonly return: number;
}

/** The sequential specification that a history is checked against. */
export interface Model<S, I, O> {
  readonly initial: S;
  /**
   * Returns the state after the operation, or undefined if `output` is impossible in this state. An undefined `output` matches
   * any result. Must be pure, and must return the same state object if nothing changes.
   */
  step(state: S, input: I, output: O | undefined): S | undefined;
  /** A memoization key. Different states must have different keys. */
  key(state: S): string;
}
