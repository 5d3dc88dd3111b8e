import type { UsageError } from '@naru/component';
import { fieldError } from '@naru/component/configuration';

/** A usage error for one field of the `--config` file. */
export const configError = (path: string, why: string): UsageError => fieldError('--config', path, why);
