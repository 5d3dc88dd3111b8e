/** A kuttl step in the runner's model. */
import { basename } from 'node:path';
import type { Check, PatternCheck, Step, TestObject, Write } from '../steps/model.ts';
import { simulatedInCommand, simulatedInPattern } from '../steps/simulated-results.ts';
import type { CelAsserts } from './cel-asserts.ts';
import { commandOf, type CommandDefaults, type KuttlCommand } from './commands.ts';
import type { Document } from './documents.ts';
import { mismatches } from './subset.ts';

export interface KuttlStep {
  /** The number and name of its first file to apply, such as `01-scale`. */
  readonly name: string;
  /** The files of its TestStep and its TestAssert. */
  readonly stepFile: string;
  readonly assertFile: string;
  readonly delete: readonly TestObject[];
  readonly commands: readonly KuttlCommand[];
  readonly apply: readonly Document[];
  readonly asserts: readonly Document[];
  readonly assertCommands: readonly KuttlCommand[];
  readonly cel: CelAsserts;
  readonly errors: readonly Document[];
  /** Limits the wait for the deletions, and that for the asserts. */
  readonly timeoutMs: number;
}

const checkOf = (type: PatternCheck['type'], { file, object }: Document): Check => ({
  type,
  source: basename(file),
  objects: () => object,
  match: (actual) => mismatches(object, actual),
});

export function stepOf(step: KuttlStep, defaults: CommandDefaults): Step {
  const { name, timeoutMs } = step;
  const deletion = { type: 'delete', source: basename(step.stepFile), objects: () => step.delete, timeoutMs } as const;
  const writeOf = ({ file, object }: Document): Write => ({
    type: 'write',
    verb: 'apply',
    source: basename(file),
    object: () => object,
    timeoutMs: defaults.timeoutMs,
  });
  const checks: Check[] = [
    ...step.asserts.map((each) => checkOf('present', each)),
    { type: 'commands', commands: step.assertCommands.map((each) => commandOf(each, defaults)) },
    step.cel.check,
    ...step.errors.map((each) => checkOf('absent', each)),
  ];
  return {
    name,
    changes: [
      ...(step.delete.length > 0 ? [deletion] : []),
      ...step.commands.map((each) => commandOf(each, defaults)),
      ...step.apply.map(writeOf),
    ],
    waits: [{ type: 'assert', checks, timeoutMs }],
  };
}

export function warningsOf(step: KuttlStep): string[] {
  const inCommands = (file: string, commands: readonly KuttlCommand[]): string[] =>
    commands.flatMap(({ command, script }) => simulatedInCommand(basename(file), command ?? script ?? ''));
  return [
    ...inCommands(step.stepFile, step.commands),
    ...[...step.asserts, ...step.errors].flatMap(({ file, object }) => simulatedInPattern(basename(file), object)),
    ...inCommands(step.assertFile, step.assertCommands),
    ...step.cel.warnings,
  ];
}
