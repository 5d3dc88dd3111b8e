import type { RunOptions } from './context.ts';
import type { Command, Test } from './model.ts';

export interface SuiteTest extends Test {
  /** For a test whose steps depend on what the operator does. It is called once with a running operator, and returns the real test. */
  readonly generate?: (context: GenerationContext) => Promise<Test>;
}

export interface GenerationContext extends RunOptions {
  /** The time without a change after which the operator counts as finished. */
  readonly patienceMs: number;
  /** Limits each wait. */
  readonly timeoutMs: number;
}

export interface Suite {
  readonly crdFiles: readonly string[];
  readonly manifestFiles: readonly string[];
  readonly commands: readonly Command[];
  readonly namespace: string;
  readonly tests: readonly SuiteTest[];
  /** Whether the paths have more than one test, so that a replay must name its own. */
  readonly hasSeveralTests: boolean;
  readonly warnings: readonly string[];
}
