/** Runs the steps of one kuttl test. */
import { setMaxListeners } from 'node:events';
import { messageOf } from '@naru/component/message-of';
import { section } from '@naru/testing/command';
import { checkCommands, runCommands, timeoutMsOf, type CommandOptions } from './commands.ts';
import type { Test } from './load-suite.ts';
import type { Step } from './load-test.ts';
import { applyObject, checkAbsent, checkDeleted, checkPresent, deleteObjects, type ObjectOptions } from './objects.ts';
import { retry } from './retry.ts';

export interface TestOptions extends ObjectOptions, Omit<CommandOptions, 'dir'> {
  /** Is called when a step has made its changes. It must wait for `asserted`, which rejects if the asserts fail. */
  readonly endStep: (step: Step, asserted: Promise<void>) => Promise<void>;
}

type Options = ObjectOptions & CommandOptions;

/** The longest that a step may take by kuttl's timeouts, if its writes succeed at once. */
export function stepMsMax({ commands, delete: deletions, timeoutMs }: Step, suiteTimeoutMs: number): number {
  const waitsMs = deletions.length > 0 ? 2 * timeoutMs : timeoutMs;
  return commands.reduce(
    (sum, each) => sum + (each.background === true ? 0 : timeoutMsOf(each, suiteTimeoutMs)),
    waitsMs,
  );
}

async function untilNoProblems(
  what: string,
  { timeoutMs }: Step,
  { signal }: Options,
  check: (leftMs: number) => Promise<string[][]>,
): Promise<void> {
  const problems = await retry(
    async (leftMs) => (await check(leftMs)).flat(),
    ({ length }) => length === 0,
    { timeoutMs, signal },
  );
  const lines = problems.flatMap((each) => each.split('\n'));
  if (lines.length > 0) throw new Error(section(`${what} within ${timeoutMs / 1000}s:`, lines, Infinity).join('\n'));
}

async function change(step: Step, options: Options): Promise<void> {
  const deleted = [];
  for (const reference of step.delete) deleted.push(await deleteObjects(reference, options));
  const references = deleted.flat();
  await untilNoProblems(
    'the deletions did not finish',
    step,
    options,
    async () => await Promise.all(references.map(async (each) => await checkDeleted(each, options))),
  );
  await runCommands(step.commands, options);
  for (const document of step.apply) await applyObject(document, options);
}

async function assert(step: Step, options: Options): Promise<void> {
  await untilNoProblems('the asserts did not pass', step, options, async (timeoutMs) => [
    ...(await Promise.all(step.asserts.map(async (each) => await checkPresent(each, options)))),
    await checkCommands(step.assertCommands, { ...options, timeoutMs }),
    ...(await Promise.all(step.errors.map(async (each) => await checkAbsent(each, options)))),
  ]);
}

/** Background commands end with the test. @throws Error that names the step */
export async function runTest({ dir, steps }: Test, given: TestOptions): Promise<void> {
  const done = new AbortController();
  const options = { ...given, dir, signal: AbortSignal.any([given.signal, done.signal]) };
  setMaxListeners(0, options.signal);
  try {
    for (const step of steps)
      try {
        await change(step, options);
        await given.endStep(step, assert(step, options));
      } catch (error) {
        throw new Error(`step ${step.name}: ${messageOf(error)}`, { cause: error });
      }
  } finally {
    done.abort();
  }
}
