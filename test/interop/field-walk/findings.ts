/** Compares the outcomes of probes. Two refusals are equal, whatever their messages. */
import { compareAnswers } from '../differential/compare.ts';
import { knownFindings } from './known-findings-data.ts';
import type { Outcome } from './walk.ts';

const TEXT_LENGTH_MAX = 200;

const show = (value: unknown): string =>
  (JSON.stringify(value) ?? 'as sent').replaceAll(/a{64,}/gu, 'a…').slice(0, TEXT_LENGTH_MAX);

const isListed = (line: string): boolean => knownFindings.some(({ finding }) => finding.test(line));

function differences(
  [ourStatus, ours, ourWarnings = []]: Outcome,
  [upstreamStatus, upstream, warnings = []]: Outcome,
): string[] {
  if (ourStatus === 500 && upstreamStatus !== 500) return [`naru fails: ${show(ours)}`];
  if (ourStatus === 200 && upstreamStatus !== 200)
    return [`only upstream refuses: ${show(upstream ?? upstreamStatus)}`];
  if (ourStatus !== 200) return upstreamStatus === 200 ? [`only naru refuses: ${show(ours)}`] : [];
  const answer = (body: unknown) => ({ status: 200, headers: {}, body: body ?? {} });
  return [
    ...compareAnswers('', { ours: answer(ours), upstream: answer(upstream) }).map(
      (each) => `stored ${each.at.slice('body.'.length)}: naru ${show(each.ours)}, upstream ${show(each.upstream)}`,
    ),
    ...ourWarnings.filter((each) => !warnings.includes(each)).map((each) => `only naru warns: ${show(each)}`),
    ...warnings.filter((each) => !ourWarnings.includes(each)).map((each) => `only upstream warns: ${show(each)}`),
  ];
}

/** Drops the message of one of upstream's refusals, unless a listed finding needs it. Messages would fill most of the recording. */
export function withoutMessage(probe: string, outcome: Outcome): Outcome {
  const [status] = outcome;
  const isListedAs = (each: Outcome): boolean => findingsOf(probe, [200], each).length === 0;
  return status === 200 || (isListedAs(outcome) && !isListedAs([status])) ? outcome : [status];
}

/** One line for each difference that is not listed: `PROBE => DIFFERENCE`. */
export function findingsOf(probe: string, ours: Outcome, upstream: Outcome): string[] {
  return differences(ours, upstream)
    .map((each) => `${probe} => ${each}`)
    .filter((line) => !isListed(line));
}
