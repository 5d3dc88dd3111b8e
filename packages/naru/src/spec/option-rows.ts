/** What follows from the rows of `optionFlags`: parsing, the components' flags, the flags of `naru join`, and Compose variables. Pure. */
import { flagValues, invalidArgument, UsageError, type FlagTable } from '@naru/component';
import { messageOf } from '@naru/component/message-of';
import {
  optionFlags,
  optionTable,
  type ChosenOptions,
  type ClusterOptions,
  type OptionRow,
  type RowOptions,
} from './options.ts';

/** Whether the option's component also runs on a node that is not part of the control plane. */
export const isForNodes = ({ passTo }: OptionRow): boolean => /^(?:kubelet|kube-proxy)\./u.test(passTo ?? '');

/** Whether a machine that joins the control plane starts with the value of the machine that created its token. */
const isInherited = (row: OptionRow): boolean => row.isShared ?? (row.passTo !== undefined && !isForNodes(row));

/** The options of some rows that are set, to be passed on or compared. */
const pickRows = (options: RowOptions, rows: readonly OptionRow[]) =>
  rows.flatMap((row) => (options[row.option] === undefined ? [] : { ...row, value: options[row.option] }));

const asOptions = (picked: ReturnType<typeof pickRows>): Partial<ClusterOptions> =>
  Object.fromEntries(picked.map(({ option, value }) => [option, value]));

export const inheritedOptions = (options: RowOptions) => asOptions(pickRows(options, optionTable.filter(isInherited)));

/** The options that a machine keeps when it joins the control plane again. */
export const optionsOfNode = (options: RowOptions) => asOptions(pickRows(options, joinRows.filter(isForNodes)));

/** The options on which all control-plane machines must agree. */
export const sharedRows = (options: RowOptions) =>
  pickRows(
    options,
    optionTable.filter(({ isShared }) => isShared),
  );

/** A joined machine is never a process node. */
export const joinRows = optionTable.filter(
  (row) => row.option !== 'hostImages' && (isForNodes(row) || (row.passTo !== undefined && !row.isShared)),
);

export const joinOptionFlags: FlagTable = Object.fromEntries(
  joinRows.map((row) => {
    const description = 'With --control-plane, as for `naru up`. (default that of the machine that created the token)';
    return [row.flag, { ...optionFlags[row.flag], ...(!isForNodes(row) && { description }) }];
  }),
);

export const composeRows = optionTable.filter(({ passTo, hasVariable }) => hasVariable ?? passTo !== undefined);

export const variableOf = ({ flag }: OptionRow): string => `NARU_${flag.toUpperCase().replaceAll('-', '_')}`;

/** The options whose flags are given. @throws UsageError */
export function optionsOfFlags(values: Readonly<Record<string, unknown>>): ChosenOptions {
  const given = optionTable.filter(({ flag }) => values[flag] !== undefined);
  const entries = given.map(({ flag, option, check, savedSeparator }) => {
    const value = values[flag];
    for (const each of [value].flat()) {
      const problem = typeof each === 'string' && each !== '' ? check?.(each) : undefined;
      if (problem !== undefined) throw invalidArgument(flag, each as string, problem);
    }
    return [option, Array.isArray(value) ? value.join(savedSeparator) : value];
  });
  return Object.fromEntries(entries) as ChosenOptions;
}

/** The options whose Compose variables are set. Spaces also separate the elements of a list. @throws UsageError */
export function optionsOfVariables(env: NodeJS.ProcessEnv): ChosenOptions {
  const options: ChosenOptions = {};
  for (const row of composeRows) {
    const text = env[variableOf(row)];
    if (!text) continue;
    try {
      const given = new Map([[row.flag, row.type === 'list' ? text.split(/\s/u) : [text]]]);
      Object.assign(options, optionsOfFlags(flagValues(optionFlags, given)));
    } catch (cause) {
      throw new UsageError(`${variableOf(row)}: ${messageOf(cause)}`, { cause });
    }
  }
  return withoutDefaults(options);
}

/** Unsets the options that are empty or name their default. The default then has one spelling, on which all machines agree. */
export function withoutDefaults<T extends RowOptions>(options: T): T {
  const unset = optionTable.filter(
    ({ option, defaultValue = '' }) => options[option] === '' || options[option] === defaultValue,
  );
  return { ...options, ...Object.fromEntries(unset.map(({ option }) => [option, undefined])) };
}

/** The component flags that the options set, in the format of --extra-config. */
export const passedSettings = (options: RowOptions, rows = optionTable): readonly string[] =>
  rows.flatMap(({ option, passTo, type }) =>
    passTo === undefined || (options[option] ?? '') === ''
      ? []
      : `${passTo}=${options[option]}${type === 'duration' ? 'ms' : ''}`,
  );
