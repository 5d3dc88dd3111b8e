/** Recognizes asserts on the outcome of a pod's program, which a hollow node only simulates. Pure. */
import { isJsonObject } from '@naru/api';

/** The fields and values of a status that tell how a program has ended, by kind. */
const outcomes = new Map([
  ['Job', /\b(?:succeeded|failed\w*|complete\w*|completionTime|SuccessCriteriaMet|FailureTarget)\b/iu],
  ['CronJob', /\blastSuccessfulTime\b/u],
  ['Pod', /\b(?:Succeeded|Failed|(?:Pod)?Completed|CrashLoopBackOff|terminated|exitCode|restartCount)\b/u],
]);

const warning = (source: string, subject: string): string =>
  `${source}: ${subject} rests on a simulated result, since hollow pods run no program`;

export interface Subject {
  readonly kind?: unknown;
  readonly metadata?: unknown;
}

/** @param text the part of the assert that concerns the object's status */
export function simulatedInText(source: string, { kind, metadata }: Subject, text: string): string[] {
  if (typeof kind !== 'string' || outcomes.get(kind)?.test(text) !== true) return [];
  const name = isJsonObject(metadata) ? metadata['name'] : undefined;
  return [warning(source, `the assert on ${typeof name === 'string' ? `${kind}/${name}` : `a ${kind}`}`)];
}

export function simulatedInPattern(source: string, pattern: Subject): string[] {
  const fields = Object.entries(pattern).filter(([key]) => /\bstatus\b/u.test(key));
  return simulatedInText(source, pattern, JSON.stringify(fields));
}

/** Finds the usual forms: a line that runs kubectl to read a pod's logs, to run a program in one, or to get an outcome. */
export function simulatedInCommand(source: string, script: string, title?: string): string[] {
  const isSimulated = (line: string): boolean => {
    if (line.startsWith('#') || !/\b(?:kubectl|oc)\b/iu.test(line)) return false;
    if (/ (?:logs|exec|rsh) /u.test(line)) return true;
    const words = new Set(line.toLowerCase().split(/[^\w-]+/u));
    return [...outcomes].some(
      ([kind, outcome]) => ['', 's'].some((end) => words.has(kind.toLowerCase() + end)) && outcome.test(line),
    );
  };
  const lines = script.replaceAll('\\\n', ' ').split('\n');
  const found = lines.map((line) => line.trim().replaceAll(/\s+/gu, ' ')).find(isSimulated);
  return found === undefined ? [] : [warning(source, title ?? `the command "${found}"`)];
}
