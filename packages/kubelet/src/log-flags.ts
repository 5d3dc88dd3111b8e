/** The flags of container log rotation. */
import { tryParseQuantity } from '@naru/api';
import { invalidArgument, type FlagTable, type FlagValues } from '@naru/component';
import { defaultLogRotation, type LogRotationPolicy } from './log/log-manager.ts';

export const logFlags = {
  'container-log-max-size': {
    type: 'string',
    default: `${defaultLogRotation.maxBytes >> 20}Mi`,
    description:
      "Size at which a container's log is rotated. `kubectl logs` shows only the current file. A negative size turns rotation off.",
  },
  'container-log-max-files': {
    type: 'integer',
    default: defaultLogRotation.maxFiles,
    min: 2,
    description: 'Log files to keep per container, including the current one. All but the newest two are compressed.',
  },
  'container-log-max-workers': {
    type: 'integer',
    default: defaultLogRotation.maxWorkers,
    min: 1,
    description: 'Number of logs that are rotated at once.',
  },
  'container-log-monitor-interval': {
    type: 'duration',
    default: defaultLogRotation.intervalMs,
    min: 3000,
    description: 'How often the sizes of container logs are checked.',
  },
} as const satisfies FlagTable;

/** @throws UsageError */
export function logRotationOf(values: FlagValues<typeof logFlags>): LogRotationPolicy {
  const size = values['container-log-max-size'];
  const bytes = tryParseQuantity(size)?.value();
  if (bytes === undefined) throw invalidArgument('container-log-max-size', size, 'must be a quantity, such as 10Mi');
  return {
    maxBytes: bytes < 0 ? Infinity : bytes,
    maxFiles: values['container-log-max-files'],
    maxWorkers: values['container-log-max-workers'],
    intervalMs: values['container-log-monitor-interval'],
  };
}
