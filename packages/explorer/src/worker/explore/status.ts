/** Reads from an object's status that its operator has failed, or has not finished. Both rest on conventions. */
import type { Stored } from '@naru/api';
import { isCustomResource } from '../../steps/objects.ts';
import type { Call } from '../faults/fault.ts';
import type { State } from './comparison.ts';

const MESSAGE_CHARACTERS_MAX = 200;
const failureWord = /error|fail|degraded/iu;
const transitionWord =
  /^(?:pending|in.?progress|(?:creat|deploy|initializ|install|progress|provision|reconcil|scal|start|updat|upgrad|wait)ing)$/iu;

interface Status {
  readonly phase?: unknown;
  readonly state?: unknown;
  readonly conditions?: unknown;
}

type Condition = Readonly<Record<string, string | undefined>>;

const statusOf = (object: Stored): Status => (object as { readonly status?: Status }).status ?? {};

function conditionsOf(object: Stored): readonly Condition[] {
  const { conditions } = statusOf(object);
  const all = (Array.isArray(conditions) ? conditions : []).map((each: Condition | null) => each ?? {});
  // Some operators append to their conditions, so that only the last one is current.
  return new Set(all.map(({ type }) => type)).size < all.length ? all.slice(-1) : all;
}

function phaseOf(object: Stored, pattern: RegExp): string | undefined {
  const { phase, state } = statusOf(object);
  const word = [phase, state].find((each): each is string => typeof each === 'string' && pattern.test(each));
  return word && `the status ${word}`;
}

export function errorOf(object: Stored): string | undefined {
  const { type, reason, message } =
    conditionsOf(object).find(({ type = '', status, reason = '' }) =>
      failureWord.test(type) ? status === 'True' : status === 'False' && failureWord.test(reason),
    ) ?? {};
  if (type === undefined) return phaseOf(object, failureWord);
  return `the condition ${[type, message ?? reason].filter(Boolean).join(': ')}`;
}

function transitionOf(object: Stored): string | undefined {
  if (!isCustomResource(object) || errorOf(object) !== undefined) return undefined;
  const found = conditionsOf(object).find(({ type, status }) =>
    type === 'Ready' || type === 'Available' ? status !== 'True' : type === 'Reconciling' && status === 'True',
  );
  return found === undefined ? phaseOf(object, transitionWord) : `the condition ${found['type']}=${found['status']}`;
}

/** Only the kinds that the operator changes tell something about it. */
function describeAll({ changed }: State, calls: readonly Call[], describe: typeof errorOf): string[] {
  const kinds = new Set(calls.flatMap(({ kind, effect }) => (effect === undefined ? [] : kind)));
  return [...changed.values()].flatMap((each) => {
    const text = each !== undefined && kinds.has(each.object.kind) && describe(each.object);
    return text ? `${each.object.kind}/${each.object.metadata.name} has ${text.slice(0, MESSAGE_CHARACTERS_MAX)}` : [];
  });
}

export const errorsIn = (state: State, calls: readonly Call[]): string[] => describeAll(state, calls, errorOf);
export const transitionsIn = (state: State, calls: readonly Call[]): string[] =>
  describeAll(state, calls, transitionOf);
