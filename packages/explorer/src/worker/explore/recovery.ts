/** The recovery after a fault: the operator gets time to act on it, and then a held watch is released. */
import { setTimeout as delay } from 'node:timers/promises';
import { until } from '@naru/component/poll';
import { isEvent, isIncidental, isRead, isWrite, targetOf, type Call } from '../faults/fault.ts';
import { watchKeyOf, type ArmedFault } from '../faults/injector.ts';
import type { Operator } from '../faults/operator.ts';

/** How long the operator gets to react to a failed request. It is longer than `Retry-After`. */
const RETRY_MS_MAX = 1500;
/** client-go checks every 100 ms whether its caches have synced. */
const CACHE_SYNC_MS = 100;
/** An idle cluster may go on after a short timer, as a kubelet does when it stops a pod. */
const CLUSTER_PAUSE_MS_MAX = 1000;
/** An operator that makes one write this often while its watch is held back is in a loop. */
const REPEATED_WRITES_MAX = 20;

/** The operator's behavior in the fault-free run. */
export interface BaselineTiming {
  readonly patienceMs: number;
  /** An operator that has been silent for this long has reacted. */
  readonly silenceMs: number;
  /** What it watches after its start, as the results of `watchKeyOf`. */
  readonly watched: ReadonlySet<string>;
  readonly calls: readonly Call[];
  /** Whether an object has this name in every run. */
  readonly isStable: (name: string) => boolean;
  /** The results of `lastRequestSignature` after which it has been seen to do nothing new for the whole patience. */
  readonly knownIdleAfter: ReadonlySet<string>;
}

export const isRequest = (call: Call): boolean => !isEvent(call) && !isIncidental(call.kind);

/** An operator that has just opened a watch has no reason to go on. */
export const WATCH_SIGNATURE = 'watch';

/** The latest request of one Deployment, or of any, without the object's name. */
export function lastRequestSignature({ injector }: Operator, deployment: string | undefined): string {
  const isOwn = (call: Call): boolean => isRequest(call) && (deployment ?? call.deployment) === call.deployment;
  const { verb = 'watch', kind, subresource, outcome } = injector.calls.findLast(isOwn) ?? {};
  // An operator that is ahead of its cache gets these for any object.
  if (outcome === '404' || outcome === '409') return `${verb === 'get' ? verb : 'write'} ${outcome}`;
  return verb === 'watch' ? WATCH_SIGNATURE : [verb, kind, subresource, outcome].join(' ');
}

export const watchedBy = ({ injector }: Operator): ReadonlySet<string> =>
  new Set(Array.from(injector.watches, watchKeyOf));

export async function untilWatching(operator: Operator, { watched, patienceMs }: BaselineTiming): Promise<void> {
  const isWatching = (): boolean => watched.isSubsetOf(watchedBy(operator));
  // `ready` restarts an operator that has exited during its start.
  await until(async () => isWatching() || (await operator.ready().then(isWatching)), patienceMs);
}

export async function untilSilent(operator: Operator, { silenceMs }: Pick<BaselineTiming, 'silenceMs'>): Promise<void> {
  const { injector } = operator;
  const isSilent = (): boolean => injector.inFlight === 0 && performance.now() >= injector.activeMs + silenceMs;
  // An operator that polls is never silent.
  await until(async () => isSilent() && (await operator.ready().then(isSilent)), RETRY_MS_MAX + silenceMs);
}

/** By verb and kind, the number of different requests that a step has after its last change. Names may vary, so they are counted. */
export function lastPassOf(calls: readonly Call[], step: number): ReadonlyMap<string, number> {
  const own = calls.filter((each) => each.step === step && (isRead(each) || isWrite(each)) && !isIncidental(each.kind));
  const last = own.slice(own.findLastIndex(({ effect }) => effect !== undefined) + 1);
  // Whether a write has a conflict depends on timing.
  const usual = last.filter(({ isConditional, outcome }) => !(isConditional && outcome === '409'));
  return new Map(
    Array.from(
      Map.groupBy(usual, (each) => `${each.verb} ${watchKeyOf(each)} ${each.subresource}`),
      ([key, each]) => [key, new Set(each.map(({ name, scope }) => `${name} ${scope}`)).size],
    ),
  );
}

/** Waits until the operator has repeated the requests that follow its last change in the baseline, or `isWanted` is false. */
export async function untilLastPass(
  { injector }: Operator,
  { calls, patienceMs }: BaselineTiming,
  isWanted: () => boolean,
): Promise<void> {
  const expected = [...lastPassOf(calls, injector.step)];
  const isComplete = (): boolean => {
    const found = lastPassOf(injector.calls, injector.step);
    return expected.every(([key, count]) => (found.get(key) ?? 0) >= count);
  };
  await until(() => !isWanted() || isComplete(), patienceMs);
}

/** Waits until the process that has had a fault sends a request after the first `count` calls, for any kind or the given one. */
async function untilRequest(
  { injector }: Operator,
  armed: ArmedFault,
  { count, ms, kind }: { readonly count: number; readonly ms: number; readonly kind?: string | undefined },
): Promise<void> {
  const isAwaited = (call: Call): boolean =>
    isRequest(call) && armed.affects(call) && (kind ?? call.kind) === call.kind;
  await until(() => injector.calls.slice(count).some(isAwaited), ms);
}

/** A watch is held back until the changes that come after a pause in the fault-free step have had their time. */
async function untilSlowChanges(
  { injector }: Operator,
  { calls, patienceMs, silenceMs }: BaselineTiming,
): Promise<void> {
  const own = calls.filter((each) => each.step === injector.step && isRequest(each));
  const untilLastChange = own.slice(0, own.findLastIndex(({ effect }) => effect !== undefined) + 1);
  const pauseMs = untilLastChange.reduce((longest, each) => Math.max(longest, each.pauseMs ?? 0), 0);
  await until(() => performance.now() >= injector.activeMs + pauseMs + silenceMs, patienceMs);
}

/** Waits until a watch has missed the deletions of the fault-free step, so that no terminating object is left for the next list. */
async function untilMissed({ injector }: Operator, trigger: Call, timing: BaselineTiming): Promise<void> {
  const { step, kind } = trigger;
  const countIn = (calls: readonly Call[]): number =>
    calls.filter((each) => each.verb === 'DELETED' && each.step === step && watchKeyOf(each) === watchKeyOf(trigger))
      .length;
  // A deletion never comes if it follows from the operator's reaction.
  const isOwn = timing.calls.some(
    (each) => each.effect === 'delete' && each.step === step && each.kind === kind && each.verb !== 'delete',
  );
  const expected = isOwn ? 0 : countIn(timing.calls);
  const hasMissedAll = (): boolean =>
    countIn(injector.calls) >= expected || performance.now() >= injector.activeMs + CLUSTER_PAUSE_MS_MAX;
  await until(hasMissedAll, timing.patienceMs);
}

function release({ injector }: Operator, armed: ArmedFault): void {
  armed.release();
  injector.activeMs = performance.now();
}

/** Call it once, when the cluster is idle after the fault. @param callsAtFault the number of calls when the fault happened */
export async function recover(
  operator: Operator,
  armed: ArmedFault,
  timing: BaselineTiming,
  callsAtFault: number,
): Promise<void> {
  const { injector } = operator;
  const { fault, trigger } = armed;
  const { type } = fault;
  const kind = trigger?.kind;
  if (type === 'pause') release(operator, armed);
  await operator.ready();
  if (type === 'restart' || type === 'stale-list') {
    await untilWatching(operator, timing);
    await delay(CACHE_SYNC_MS);
  }
  // The objects may match already, and still a retry would add a duplicate.
  if (type === 'lose-response' && trigger?.effect === 'create' && !timing.isStable(trigger.name))
    await untilRequest(operator, armed, { count: callsAtFault, ms: timing.patienceMs, kind });
  else if (
    ['refuse', 'lose-response', 'fail-read'].includes(type) &&
    !timing.knownIdleAfter.has(lastRequestSignature(operator, armed.deployment))
  )
    await untilRequest(operator, armed, { count: callsAtFault, ms: RETRY_MS_MAX });
  const mayLackWatches = trigger?.isFailedByFault === true && (trigger.verb === 'list' || trigger.step === 0);
  if (mayLackWatches) await untilWatching(operator, timing);
  if (type === 'expire-watch' && trigger !== undefined) await untilMissed(operator, trigger, timing);
  await untilSilent(operator, timing);
  if (!armed.isHolding) return;
  await untilSlowChanges(operator, timing);
  release(operator, armed);
  // client-go waits for about a second before it lists again.
  if (type === 'expire-watch')
    await untilRequest(operator, armed, { count: injector.calls.length, ms: timing.patienceMs, kind });
  await untilWatching(operator, timing);
  await untilSilent(operator, timing);
}

/**
 * A stale cache can keep the cluster from ever being idle: the operator creates a child for a deleted owner, and the garbage
 * collector deletes it. That ends when the watch catches up, so it is no failure.
 */
export async function releaseIfLooping({ injector: { calls }, options }: Operator, armed: ArmedFault): Promise<void> {
  const { length } = calls;
  const isLooping = (): boolean =>
    Map.groupBy(calls.slice(length).filter(isWrite), (call) => `${call.verb} ${targetOf(call)}`)
      .values()
      .some((each) => each.length >= REPEATED_WRITES_MAX);
  await until(() => !armed.isHolding || isLooping(), options.timeoutMs);
  if (isLooping()) armed.release();
}
