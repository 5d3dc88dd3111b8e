import type { Bindings, Operation, ResultHandling } from '../steps/model.ts';
import { readBindings, resolveBindings, withConstants } from './bindings.ts';
import type { Reader } from './reader.ts';
import type { Settings } from './settings.ts';

/** What the operations of one Chainsaw step are read with. */
export interface Scope {
  /** The test's directory. Paths are relative to it, also in a step template. */
  readonly dir: string;
  readonly stepName: string;
  readonly settings: Settings;
  /** The bindings that are known before the test runs. Reading an output removes the one with its name. */
  constants: Bindings;
  /** Collects the asserts that rest on a simulated result. */
  readonly warnings: string[];
}

/** Reads the fields of one operation, except `bindings`. It returns an operation for each object of a file. */
export type ReadOperation = (value: object, reader: Reader, scope: Scope) => Operation[];

export function readOutputs(
  values: readonly object[] | undefined,
  reader: Reader,
  scope: Scope,
): ResultHandling['outputs'] {
  if (values === undefined) return undefined;
  const outputs = readBindings('outputs', values, reader);
  scope.constants = withConstants(
    scope.constants,
    outputs.map(({ name }) => ({ name, value: () => undefined })),
  );
  return (object, bindings) => resolveBindings(outputs, bindings, object);
}
