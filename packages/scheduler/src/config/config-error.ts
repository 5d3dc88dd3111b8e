import type { UsageError } from '@naru/component';
import { fieldError } from '@naru/component/configuration';

/** A usage error for one field of the `--config` file. */
export const configError = (path: string, why: string): UsageError => fieldError('--config', path, why);

/** @throws UsageError with the first of a validator's problems, if it found any */
export function checkField(path: string, [problem]: readonly string[]): void {
  if (problem !== undefined) throw configError(path, problem);
}
