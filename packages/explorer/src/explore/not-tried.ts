/** The line that says what an exploration has left out, and which option would try it. */
import type { ExploreReport, ExploreSettings } from '@naru/testing-core';
import { optionName } from '../names.ts';
import { faultTypes } from '../worker/faults/fault.ts';
import { formatSeconds } from './patience.ts';

type Results = Pick<
  ExploreReport,
  'passed' | 'failures' | 'unconfirmed' | 'notReached' | 'inapplicable' | 'limit' | 'merged'
>;

const limits = { time: 'the time limit', trials: 'the trial limit', failures: 'the failure limit' } as const;

const faultsOf = (count: number): string => `${count} ${count === 1 ? 'fault' : 'faults'}`;

/** @param waitedMs the longest that a step has waited for progress */
export function describeNotTried(
  results: Results,
  { faults, patience, replay, names }: ExploreSettings,
  waitedMs: number,
): string {
  if (replay !== undefined) return '';
  const { passed, failures, unconfirmed, notReached, inapplicable, limit, merged } = results;
  const option = (name: string): string => `(${optionName(name, names)})`;
  const reasons = {
    budget:
      limit === undefined ? 'after a run that did not end' : `beyond ${limits[limit]} ${option(`budget.${limit}`)}`,
    targets: `at other objects ${option('targets')}`,
    shard: `in other shards ${option('shard')}`,
    'not triggered': 'not triggered',
  };
  const counts = Array.from(
    Map.groupBy(notReached, ({ reason }) => reason),
    ([reason, { length }]) => `${faultsOf(length)} ${reasons[reason]}`,
  );
  const tried = [...passed, ...[...failures, ...unconfirmed].map((each) => each.replay)];
  const unselected = faultTypes.filter((each) => faults?.includes(each) === false);
  return [
    tried.length > 0 && tried.every(({ step }) => step === 0) && "any fault after the operator's start",
    ...counts,
    merged > 0 && `${faultsOf(merged)} merged with others ${option('budget.time')}`,
    unselected.length > 0 && `${unselected.join(', ')} ${option('faults')}`,
    inapplicable.length > 0 && `${inapplicable.join(', ')} (applicable to no request)`,
    patience === undefined &&
      `waiting for late damage in every trial, or for a pause above ${formatSeconds(waitedMs)} ${option('patience')}`,
  ]
    .filter(Boolean)
    .join('; ');
}
