import type { Patience } from '../explore/patience.ts';
import type { RunOptions } from './context.ts';
import type { Command, Test } from './model.ts';

export interface SuiteTest extends Test {
  /** For a test whose steps depend on what the operator does. It is called once with a running operator, and returns the real test. */
  readonly generate?: (context: GenerationContext) => Promise<Test>;
}

export interface GenerationContext extends RunOptions {
  readonly patience: Patience;
  /** How many fields of each sample to increase, to switch and to remove. */
  readonly changesMax: number;
  /** The operator's errors since the previous call. */
  readonly takeErrors: () => Promise<readonly string[]>;
  /** Is told of each change before it is tried. */
  readonly onChange: (description: string) => void;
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
