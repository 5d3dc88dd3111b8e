/** Derives the trials from the calls of a fault-free run, and orders them. */
import { createHash } from 'node:crypto';
import type { Fault, FaultType } from '../../operators.ts';
import { isEvent, isIncidental, isWrite, matches, refusalCodes, type Call } from '../faults/fault.ts';

export interface PlanOptions {
  readonly calls: readonly Call[];
  readonly lastStep: number;
  /** Whether an object has this name in every run. */
  readonly isStable: (name: string) => boolean;
  readonly types: readonly FaultType[];
  readonly seed: number;
}

/** The faults that fit a call, without their position. */
function faultsAt(call: Call, restartSteps: readonly number[]): readonly Fault[] {
  if (isEvent(call)) return [{ type: 'lag-watch' }, { type: 'expire-watch' }];
  if (!isWrite(call)) return [];
  const verb = call.verb as Fault['verb'];
  return [
    ...refusalCodes.map((code): Fault => ({ type: 'refuse', code, verb })),
    { type: 'lose-response', verb },
    { type: 'restart', verb },
    ...restartSteps.map((restartStep): Fault => ({ type: 'stale-list', verb, restartStep })),
  ];
}

/** Alternates between the types of fault, so that a small budget tries each. Within a type, the seed decides. */
function ordered(faults: readonly Fault[], seed: number): readonly Fault[] {
  const turns = new Map<FaultType, number>();
  return faults
    .map((fault) => ({
      fault,
      key: createHash('sha256')
        .update(JSON.stringify([seed, fault]))
        .digest('hex'),
    }))
    .toSorted((a, b) => a.key.localeCompare(b.key))
    .map(({ fault }) => {
      const turn = turns.get(fault.type) ?? 0;
      turns.set(fault.type, turn + 1);
      return { fault, turn };
    })
    .toSorted((a, b) => a.turn - b.turn)
    .map(({ fault }) => fault);
}

export function planTrials({ calls, lastStep, isStable, types, seed }: PlanOptions): readonly Fault[] {
  const steps = calls.some(({ acceptsStale }) => acceptsStale) ? [...Array(lastStep + 1).keys()] : [];
  const counts = new Map<string, number>();
  const faults = calls.flatMap((call) => {
    if (isIncidental(call.kind)) return [];
    const { kind, name, subresource, step } = call;
    const [any, named] = ['*', name].map((each) =>
      subresource === '' ? `${kind}/${each}` : `${kind}/${each}/${subresource}`,
    );
    return faultsAt(call, steps.slice(step))
      .filter((fault) => types.includes(fault.type) && matches(fault, call))
      .flatMap((fault) => {
        // A target with `*` matches the calls with a stable name too.
        const counted = (isStable(name) ? [any, named] : [any]).map((target) => {
          const key = JSON.stringify([fault, target, step]);
          const occurrence = (counts.get(key) ?? 0) + 1;
          counts.set(key, occurrence);
          return { ...fault, target, step, occurrence };
        });
        return counted.slice(-1);
      });
  });
  return ordered(faults, seed);
}

/** The write that follows a fault's trigger in the same step of the fault-free run. */
export function writeAfter(
  fault: Fault,
  { calls, isStable }: Pick<PlanOptions, 'calls' | 'isStable'>,
): Call | undefined {
  const trigger = calls.filter((each) => matches(fault, each))[(fault.occurrence ?? 1) - 1];
  if (trigger === undefined) return undefined;
  const next = calls
    .slice(calls.indexOf(trigger) + 1)
    .find((each) => each.step === trigger.step && isWrite(each) && !isIncidental(each.kind));
  return next === undefined || next.name === '' || isStable(next.name) ? next : { ...next, name: '*' };
}
