/** Signs that an operator is not healthy even without faults. It may then never reach a state that the trials could be compared with. */
import { describeCall, isError, targetOf, type Call } from '../faults/fault.ts';
import { isErrorLine, linesOf, withoutNumbers } from './output.ts';
import type { Run } from './run.ts';
import { errorsIn } from './status.ts';

/** An error that comes this often after the last progress of a step is being retried in vain. */
const REPETITIONS_MIN = 2;

const repeatedIn = (texts: readonly string[]): string[] =>
  Array.from(Map.groupBy(texts, withoutNumbers).values()).flatMap((each) =>
    each.length >= REPETITIONS_MIN ? each.slice(-1) : [],
  );

/** The failed requests that have not succeeded in the end, as one after a conflict does. */
const lastingErrors = (calls: readonly Call[]): Call[] =>
  Array.from(Map.groupBy(calls, (each) => `${each.deployment} ${each.verb} ${targetOf(each)}`).values()).flatMap(
    (attempts) =>
      attempts
        .slice(attempts.findLastIndex((each) => each.outcome !== undefined && !isError(each)) + 1)
        .filter(isError),
  );

/** @param run the first one, whose steps last for the whole patience */
export async function warningsOf({ calls, states, idleness, outputFile }: Run): Promise<string[]> {
  const requests = idleness.flatMap((each) => repeatedIn(lastingErrors(calls.slice(...each.calls)).map(describeCall)));
  let logged: string | undefined;
  for (const { output } of idleness) {
    const lines = await Array.fromAsync(linesOf(outputFile, ...output));
    logged ??= repeatedIn(lines.filter(isErrorLine))[0];
  }
  const warnings = [
    ...requests.map((each) => `the operator keeps repeating a request that fails: ${each}`),
    ...(logged === undefined ? [] : [`the operator keeps logging an error: ${logged}`]),
    ...states.flatMap((each) => errorsIn(each, calls)),
  ];
  return Array.from(new Set(warnings), (each) => `without any fault, ${each}`);
}
