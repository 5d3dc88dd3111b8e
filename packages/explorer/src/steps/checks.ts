/** Runs asserts. */
import { messageOf } from '@naru/component/message-of';
import { poll } from '@naru/component/poll';
import { section } from '../explore/summary.ts';
import { checkCommands } from './commands.ts';
import { compute } from './compute.ts';
import type { Context } from './context.ts';
import { conditionLines, DIFF_LEGEND, diffLines } from './diff.ts';
import type { Assert, Check, ExpressionCheck, Mismatch, PatternCheck } from './model.ts';
import { findObjects, labelOf } from './objects.ts';

/** Of the objects that fail to match a pattern without a name, the closest are shown. */
const CANDIDATES_SHOWN = 3;

/** Returns the lines that describe a failure. Only the last attempt's are needed, and a diff is costly. */
type Failure = () => readonly string[];

interface Candidate {
  readonly label: string;
  readonly object: object | null;
  readonly mismatches: readonly Mismatch[];
  /** Why it could not be compared. */
  readonly error?: string;
}

const conditionsOf = (object: object | null): string[] =>
  object !== null && 'status' in object ? conditionLines(object.status) : [];

function describe(source: string, { label, object, mismatches, error }: Candidate): string[] {
  if (error !== undefined)
    return section(`${source}: ${label} cannot be compared:`, [error, ...conditionsOf(object)], Infinity);
  if (mismatches.length === 0) return [`${source}: ${label} matches, but must not`];
  const conditions = mismatches.some(({ path }) => /\bstatus\b/u.test(path)) ? conditionsOf(object) : [];
  const lines = [...diffLines(mismatches), ...conditions];
  return section(`${source}: ${label} does not match ${DIFF_LEGEND}:`, lines, Infinity);
}

async function checkPattern({ type, source, objects, match }: PatternCheck, context: Context): Promise<Failure[]> {
  const address = objects && (await compute(objects, context));
  const found = address === undefined ? [null] : await findObjects(address, context);
  if (type === 'present' && address !== undefined && found.length === 0) {
    const label = labelOf(address);
    return [() => [`${source}: ${address.metadata?.name ? `${label} does not exist` : `there is no ${label}`}`]];
  }
  const candidates = await Promise.all(
    found.map(async (object): Promise<Candidate> => {
      const label = object === null ? 'the check' : labelOf(object);
      try {
        return { label, object, mismatches: await compute((bindings) => match(object, bindings), context) };
      } catch (error) {
        return { label, object, mismatches: [], error: messageOf(error) };
      }
    }),
  );
  const notRuledOut = candidates.filter(({ mismatches }) => mismatches.length === 0);
  if (type === 'present' && notRuledOut.some(({ error }) => error === undefined)) return [];
  const shown =
    type === 'absent'
      ? notRuledOut
      : candidates.toSorted((a, b) => a.mismatches.length - b.mismatches.length).slice(0, CANDIDATES_SHOWN);
  return shown.map((each) => () => describe(source, each));
}

async function checkExpressions(check: ExpressionCheck, context: Context): Promise<Failure[]> {
  const objects = new Map<string, object>();
  for (const [name, address] of check.references) {
    const [object] = await findObjects(address, context);
    if (object === undefined) throw new Error(`${labelOf(address)} does not exist`);
    objects.set(name, object);
  }
  const failures = check.evaluate(Object.fromEntries(objects));
  if (failures.length === 0) return [];
  const conditions = [...objects].flatMap(([name, object]) => conditionsOf(object).map((line) => `${name}: ${line}`));
  return [() => section(`${check.source}: the expressions do not hold:`, [...failures, ...conditions], Infinity)];
}

async function runCheck(check: Check, leftMs: number, context: Context): Promise<Failure[]> {
  if (check.type === 'commands')
    return (await checkCommands(check.commands, leftMs, context)).map((each) => () => each.split('\n'));
  try {
    return await (check.type === 'expressions' ? checkExpressions(check, context) : checkPattern(check, context));
  } catch (error) {
    // The next attempt's read may succeed.
    return [() => [`${check.source}: ${messageOf(error)}`]];
  }
}

/** @throws Error with the failures of the last attempt */
export async function runAssert({ checks, timeoutMs }: Assert, context: Context): Promise<void> {
  const attempt = async (leftMs: number): Promise<Failure[]> => {
    const failures = [];
    for (const check of checks) failures.push(await runCheck(check, leftMs, context));
    return failures.flat();
  };
  const failures = await poll(attempt, ({ length }) => length === 0, { timeoutMs, signal: context.signal });
  if (failures.length === 0) return;
  const lines = failures.flatMap((each) => each());
  throw new Error(section(`the asserts did not pass within ${timeoutMs / 1000}s:`, lines, Infinity).join('\n'));
}
