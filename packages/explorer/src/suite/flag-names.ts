/** The flags of `naru explore`, by the library's name for the option. */
export const flagsByOption: Readonly<Record<string, string>> = {
  allowedExitCodes: '--allowed-exit-code',
  'budget.failures': '--budget failures=N',
  'budget.time': '--budget DURATION',
  'budget.trials': '--budget trials=N',
  container: '--container',
  deployment: '--deployment',
  faults: '--faults',
  ignore: '--ignore',
  patience: '--patience',
  replay: '--replay',
  shard: '--shard',
  targets: '--target',
  time: '--budget',
  timeout: '--timeout',
};
