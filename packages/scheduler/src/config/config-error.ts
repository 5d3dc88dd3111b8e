import type { UsageError } from '@naru/component';
import { fieldError } from '@naru/component/configuration';

/** The error of a field of the configuration. */
export const configError = (path: string, why: string): UsageError => fieldError('--config', path, why);
