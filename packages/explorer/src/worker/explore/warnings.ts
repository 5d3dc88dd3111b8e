/** Signs that an operator is not healthy even without faults. It may then never reach a state that the trials could be compared with. */
import type { Stored } from '@naru/api';
import { describeCall, isEvent, isIncidental, type Call } from '../faults/fault.ts';
import { errorLine, linesOf } from './output.ts';
import type { Run } from './run.ts';

/** An error that comes this often after the last progress of a step is being retried in vain. */
const REPETITIONS_MIN = 2;
const MESSAGE_CHARACTERS_MAX = 200;
const failureWord = /error|fail|degraded/iu;

interface Status {
  readonly phase?: unknown;
  readonly state?: unknown;
  readonly conditions?: unknown;
}

/** An absent object and one that exists already are how operators ask. */
function isError(call: Call): boolean {
  const code = Number(call.outcome);
  const isAnswer = code === 404 ? ['get', 'delete'].includes(call.verb) : code === 409 && call.verb === 'create';
  return !isEvent(call) && !isIncidental(call.kind) && code >= 400 && !isAnswer;
}

function errorStatusOf({ status }: Stored & { readonly status?: unknown }): string | undefined {
  const { phase, state, conditions } = (status ?? {}) as Status;
  const all = (Array.isArray(conditions) ? conditions : []) as readonly (Readonly<Record<string, string>> | null)[];
  // Some operators append to their conditions, so that only the last one is current.
  const isHistory = new Set(all.map((each) => each?.['type'])).size < all.length;
  const { type, reason, message } =
    all
      .slice(isHistory ? -1 : 0)
      .map((each) => each ?? {})
      .find(({ type = '', status, reason = '' }) =>
        failureWord.test(type) ? status === 'True' : status === 'False' && failureWord.test(reason),
      ) ?? {};
  if (type !== undefined) return `the condition ${[type, message ?? reason].filter(Boolean).join(': ')}`;
  const word = [phase, state].find((each) => typeof each === 'string' && failureWord.test(each)) as string | undefined;
  return word && `the status ${word}`;
}

const repeatedIn = (texts: readonly string[]): string[] =>
  Array.from(
    Map.groupBy(texts, (each) => each.replaceAll(/\w+/gu, (word) => (/\d/u.test(word) ? '' : word))).values(),
  ).flatMap((each) => (each.length >= REPETITIONS_MIN ? each.slice(-1) : []));

/** @param run the first one, whose steps last for the whole patience */
export async function warningsOf({ calls, states, idleness, outputFile }: Run): Promise<string[]> {
  const requests = idleness.flatMap((each) =>
    repeatedIn(
      calls
        .slice(...each.calls)
        .filter(isError)
        .map(describeCall),
    ),
  );
  let logged: string | undefined;
  for (const { output } of idleness) {
    const lines = await Array.fromAsync(linesOf(outputFile, ...output));
    logged ??= repeatedIn(lines.filter((line) => errorLine.test(line)))[0];
  }
  const reporting = new Set(calls.flatMap(({ kind, effect }) => (effect === undefined ? [] : kind)));
  const conditions = states.flatMap(({ changed }) =>
    [...changed.values()].flatMap((each) => {
      const status = each !== undefined && reporting.has(each.object.kind) && errorStatusOf(each.object);
      return status
        ? `${each.object.kind}/${each.object.metadata.name} has ${status.slice(0, MESSAGE_CHARACTERS_MAX)}`
        : [];
    }),
  );
  const warnings = [
    ...requests.map((each) => `the operator keeps repeating a request that fails: ${each}`),
    ...(logged === undefined ? [] : [`the operator keeps logging an error: ${logged}`]),
    ...conditions,
  ];
  return Array.from(new Set(warnings), (each) => `without any fault, ${each}`);
}
