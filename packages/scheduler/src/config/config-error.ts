import type { UsageError } from '@naru/component';
import { fieldError } from '@naru/component/configuration';

/** Reports a setting that has no effect. */
export type Warn = (path: string, why: string) => void;

/** The warning for a setting that kube-scheduler refuses. Released versions accept it, so it must not be an error. */
export const notPortable = (why: string): string => `not portable: kube-scheduler refuses this file: ${why}`;

/** A usage error for one field of the `--config` file. */
export const configError = (path: string, why: string): UsageError => fieldError('--config', path, why);

/** @throws UsageError with the first of a validator's problems, if it found any */
export function checkField(path: string, [problem]: readonly string[]): void {
  if (problem !== undefined) throw configError(path, problem);
}

/** @throws UsageError for the first repeated value of a list */
export function checkUnique(path: string, values: readonly string[]): void {
  const i = values.findIndex((value, at) => values.indexOf(value) < at);
  if (i >= 0) throw configError(`${path}[${i}]`, `Duplicate value: ${JSON.stringify(values[i])}`);
}
