/** Describes a failed run for the report. */
import type { Fault } from '@naru/testing-core';
import type { UngroupedFailure } from '../../explore/failure-groups.ts';
import type { Names } from '../../names.ts';
import {
  describeCall,
  describeFault,
  isDiscovery,
  isEvent,
  isIncidental,
  isWatchFault,
  isWrite,
  prefixOf,
  type Call,
} from '../faults/fault.ts';
import type { ArmedFault } from '../faults/injector.ts';
import { kindOf, type Difference } from './comparison.ts';
import { excerptOf, sizeOf, withoutNumbers } from './output.ts';
import { writeAfter, type PlanOptions } from './plan.ts';
import type { Run } from './run.ts';

const CALLS_BEFORE_FAULT = 4;
const CALLS_AFTER_FAULT = 6;
/** These are shown even if many lists or events come first, as after a restart. */
const WRITES_AFTER_FAULT = 3;
const DAMAGING_WRITES_MAX = 5;
const LAST_CALLS = 7;

type Reference = Pick<PlanOptions, 'calls' | 'isStable'>;

/** The trigger of a stale list only chooses the state. What the operator sees are the lists of the kinds that have changed since. */
function affectedBy({ fault, trigger }: ArmedFault, calls: readonly Call[]): readonly Call[] {
  const stale = calls.filter(({ isStale }) => isStale);
  if (fault.type !== 'stale-list' || stale[0] === undefined) return trigger === undefined ? [] : [trigger];
  const since = calls.slice(trigger === undefined ? 0 : calls.indexOf(trigger), calls.indexOf(stale[0]));
  const changed = stale.filter(({ kind }) => since.some((each) => isEvent(each) && each.kind === kind));
  return changed.length > 0 ? changed : stale;
}

/** Of the changes after the fault, those that the fault-free step lacks. If there are none, the last change of each differing object. */
function damageOf(after: readonly Call[], { differences }: Run, { calls, isStable }: Reference): readonly Call[] {
  const labelOf = ({ kind, name }: Call): string => `${kind}/${isStable(name) ? name : '*'}`;
  const keyOf = (call: Call): string => `${call.step} ${call.effect} ${labelOf(call)} ${call.subresource}`;
  const usual = new Set(calls.map(keyOf));
  const changes = after.filter(({ effect }) => effect !== undefined);
  const isDiffering = (call: Call): boolean =>
    differences.some(({ label, path, surplus = 0 }) => {
      const isPart =
        path === undefined ? call.effect !== 'update' : path.startsWith('status') === (call.subresource === 'status');
      return (
        label === labelOf(call) && isPart && call.effect !== (surplus < 0 ? 'create' : surplus > 0 ? 'delete' : '')
      );
    });
  const unusual = changes.filter((each) => !usual.has(keyOf(each)));
  // If several objects with varying names were created, any of them may be the extra one.
  const last = Array.from(Map.groupBy(changes.filter(isDiffering), labelOf)).flatMap(([label, each]) =>
    label.endsWith('/*') && each.filter(({ effect }) => effect === 'create').length > 1 ? [] : each.slice(-1),
  );
  // A deletion also damages other objects, such as the pods of a StatefulSet.
  const suspects = [unusual.filter((each) => each.effect === 'delete'), unusual.filter(isDiffering), last];
  return differences.length === 0
    ? []
    : (suspects.find(({ length }) => length > 0) ?? []).slice(0, DAMAGING_WRITES_MAX);
}

/** The first call of each process after each of its restarts. */
const firstAfterRestarts = (calls: readonly Call[]): ReadonlySet<Call> =>
  new Set(
    Map.groupBy(calls, ({ deployment, restarts }) => `${deployment} ${restarts}`)
      .values()
      .flatMap(([first]) => (first?.restarts ? [first] : [])),
  );

function requestsOf(run: Run, armed: ArmedFault | undefined, reference: Reference): string[] {
  const calls = run.calls.filter((each) => !isIncidental(each.kind) && !isDiscovery(each));
  const restarts = firstAfterRestarts(calls);
  const affected = armed === undefined ? [] : affectedBy(armed, calls);
  const at = affected[0] === undefined ? Infinity : calls.indexOf(affected[0]);
  const after = calls.slice(at + 1);
  const damage = damageOf(after, run, reference);
  const shown = new Set([
    ...calls.slice(Math.max(at - CALLS_BEFORE_FAULT, 0), at + CALLS_AFTER_FAULT + 1),
    ...affected,
    ...after.filter(isWrite).slice(0, WRITES_AFTER_FAULT),
    ...damage,
    ...restarts,
    ...calls.slice(-LAST_CALLS),
  ]);
  return calls.flatMap((call, i) => {
    const mark = affected.includes(call) ? '   <- the fault' : damage.includes(call) ? '   <- the damage' : '';
    const restart = restarts.has(call) ? [`${prefixOf(call.deployment)}--- the operator has restarted ---`] : [];
    if (shown.has(call)) return [...restart, describeCall(call) + mark];
    const next = calls[i + 1];
    return next !== undefined && shown.has(next) ? '...' : [];
  });
}

/** What has gone wrong, without the names, values and steps in which the trials of one bug differ. */
function symptomsOf({ failure, differences }: Run, armed: ArmedFault | undefined): string[] {
  // One handler often gets the events of all kinds.
  const watched = armed !== undefined && isWatchFault(armed.fault) ? armed.trigger?.kind : undefined;
  const isOnlyWatched = differences.every(({ label }) => kindOf(label) === watched);
  const symptomOf = ({ label, path, surplus = 0 }: Difference): string =>
    `${isOnlyWatched ? armed?.fault.type : kindOf(label)} ${path?.replaceAll(/\[\d+\]/gu, '[]') ?? Math.sign(surplus)}`;
  if (differences.length > 0) return [...new Set(differences.map(symptomOf))];
  const reason = (failure?.reason ?? '').replace(/^step .*?: /u, '');
  return [withoutNumbers(reason)];
}

/** @param run one that has failed, and has had this fault among others */
export async function failureOf(
  replay: Fault,
  run: Run,
  reference: Reference,
  names: Names,
): Promise<UngroupedFailure> {
  const { failure, differences, outputFile } = run;
  const armed = run.armed.find(({ fault }) => fault === replay);
  const describe = ({ fault, trigger }: ArmedFault): string =>
    describeFault(fault, trigger, writeAfter(fault, reference), names);
  const others = run.armed.filter((each) => each !== armed && each.hasHappened);
  const prefix = prefixOf((run.crashed ?? armed)?.deployment);
  const output = await excerptOf(outputFile, {
    offset: run.outputAtFault,
    hasCrashed: run.crashed !== undefined,
    prefix,
  });
  const crash = `crash ${prefix}${withoutNumbers(output.split('\n')[0] ?? '')}`;
  return {
    symptoms: run.crashed === undefined ? symptomsOf(run, armed) : [crash],
    fault: armed?.hasHappened === true ? describe(armed) : 'none: the run failed before its fault',
    reason: [failure?.reason ?? '', ...others.map((each) => `another fault of this run: ${describe(each)}`)].join('\n'),
    differences: differences.map(({ text }) => text),
    requests: requestsOf(run, armed, reference),
    output,
    ...(sizeOf(outputFile) > 0 && { outputFile }),
    replay,
  };
}
