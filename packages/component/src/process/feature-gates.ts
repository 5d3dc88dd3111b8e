/** `--feature-gates`. Most features cannot be switched, so a component honors a few gates and warns about the others. */
import { invalidArgument, type FlagTable } from './flags.ts';
import type { Logger } from './logger.ts';

/** The flag of a component that honors no gate. */
export const featureGateFlags = {
  'feature-gates': {
    type: 'list',
    default: [],
    description: 'Feature gates, as NAME=true|false. None has an effect; each is logged as a warning.',
  },
} as const satisfies FlagTable;

/** Parses the flag's values. The last setting of a gate wins. @throws UsageError for a malformed one. */
export function parseFeatureGates(settings: readonly string[]): ReadonlyMap<string, boolean> {
  return new Map(
    settings.map((setting) => {
      const [, name, value = ''] = /^\s*(\w+)\s*=\s*(true|false|[tf10])\s*$/iu.exec(setting) ?? [];
      if (name === undefined) throw invalidArgument('feature-gates', setting, 'must be NAME=true|false');
      return [name, /^[t1]/iu.test(value)];
    }),
  );
}

/** Logs a warning that names the gates which are set, but not `honored`. @throws UsageError for a malformed setting. */
export function warnOfIgnoredGates(settings: readonly string[], logger: Logger, honored: readonly string[] = []): void {
  const gates = [...parseFeatureGates(settings).keys()].filter((name) => !honored.includes(name));
  if (gates.length > 0) logger.warn({ gates }, 'these feature gates have no effect');
}
