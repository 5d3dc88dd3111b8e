import { compute } from './compute.ts';
import { withBindings, type Context } from './context.ts';
import { diffLines } from './diff.ts';
import type { Bindings, ResultHandling } from './model.ts';

export type Verdict =
  | { readonly ok: true; readonly outputs: Bindings }
  /** The diff is empty if no expectation applied, and the error itself is the failure. */
  | { readonly ok: false; readonly diff: readonly string[] };

export interface Result {
  readonly object: unknown;
  readonly error: string | null;
  readonly stdout?: string;
  readonly stderr?: string;
}

/** Decides whether an operation with this result has passed. */
export async function verdictOn(
  { object, ...result }: Result,
  { expect, outputs }: ResultHandling,
  context: Context,
): Promise<Verdict> {
  return await compute(
    (bindings): Verdict => {
      const mismatches = expect?.(object, bindings);
      const ok = mismatches === undefined ? result.error === null : mismatches.length === 0;
      return ok ? { ok, outputs: outputs?.(object, bindings) ?? {} } : { ok, diff: diffLines(mismatches ?? []) };
    },
    withBindings(context, result),
  );
}
