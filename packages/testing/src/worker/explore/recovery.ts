/** The recovery after a trial's fault: the operator gets time to act on it, and then a held watch is released. */
import { setTimeout as delay } from 'node:timers/promises';
import { isEvent, isIncidental, isWrite, targetOf, type Call } from '../faults/fault.ts';
import type { ArmedFault } from '../faults/injector.ts';
import { until, type Operator } from '../faults/operator.ts';

/** How long the operator gets to react to a refused write. It is longer than `Retry-After`. */
const RETRY_MS_MAX = 1500;
/** client-go checks every 100 ms whether its caches have synced. */
const CACHE_SYNC_MS = 100;
/** An idle cluster may go on after a short timer, as a kubelet does when it stops a pod. */
const CLUSTER_PAUSE_MS_MAX = 1000;
/** An operator that makes one write this often while its watch is held back is in a loop. */
const REPEATED_WRITES_MAX = 20;

/** The operator's behavior in the fault-free run. */
export interface Pace {
  readonly patienceMs: number;
  /** An operator that has been silent for this long has reacted. */
  readonly silenceMs: number;
  /** The kinds that it watches after its start. */
  readonly watched: ReadonlySet<string>;
  readonly calls: readonly Call[];
}

export const watchedBy = ({ injector }: Operator): ReadonlySet<string> =>
  new Set(Array.from(injector.watches, ({ kind }) => kind));

export async function untilWatching(operator: Operator, { watched, patienceMs }: Pace): Promise<void> {
  await until(() => watched.isSubsetOf(watchedBy(operator)), patienceMs);
}

export async function untilSilent(operator: Operator, { silenceMs }: Pace): Promise<void> {
  const { injector } = operator;
  const isSilent = (): boolean => injector.inFlight === 0 && performance.now() >= injector.activeMs + silenceMs;
  // An operator that polls is never silent.
  await until(async () => isSilent() && (await operator.ready().then(isSilent)), RETRY_MS_MAX + silenceMs);
}

/** Waits for a request after the first `count` calls, for any kind or the given one. */
async function untilRequest({ injector }: Operator, count: number, ms: number, kind?: string): Promise<void> {
  const isMatch = (call: Call): boolean =>
    !isEvent(call) && !isIncidental(call.kind) && (kind ?? call.kind) === call.kind;
  await until(() => injector.calls.slice(count).some(isMatch), ms);
}

/** Waits until a watch has missed all events of the fault-free step, so that no intermediate state is left for the next list. */
async function untilMissed({ injector }: Operator, { step, kind }: Call, pace: Pace): Promise<void> {
  const countIn = (calls: readonly Call[]): number =>
    calls.filter((each) => isEvent(each) && each.step === step && each.kind === kind).length;
  const expected = countIn(pace.calls);
  // Some events never come, since they follow from the operator's reaction.
  const hasMissedAll = (): boolean =>
    countIn(injector.calls) >= expected || performance.now() >= injector.activeMs + CLUSTER_PAUSE_MS_MAX;
  await until(hasMissedAll, pace.patienceMs);
}

/** Call it once, when the cluster is idle after the fault. @param callsAtFault the number of calls when the fault happened */
export async function recover(operator: Operator, armed: ArmedFault, pace: Pace, callsAtFault: number): Promise<void> {
  const { injector } = operator;
  const { type } = armed.fault;
  const kind = armed.trigger?.kind;
  await operator.ready();
  if (type === 'restart' || type === 'stale-list') {
    await untilWatching(operator, pace);
    await delay(CACHE_SYNC_MS);
  }
  if (type === 'refuse') await untilRequest(operator, callsAtFault, RETRY_MS_MAX);
  // The objects may match already, and still a retry would add a duplicate.
  if (type === 'lose-response') await untilRequest(operator, callsAtFault, pace.patienceMs, kind);
  if (type === 'expire-watch' && armed.trigger !== undefined) await untilMissed(operator, armed.trigger, pace);
  await untilSilent(operator, pace);
  if (armed.heldKinds.size === 0) return;
  armed.release();
  injector.activeMs = performance.now();
  // client-go waits for about a second before it lists again.
  if (type === 'expire-watch') await untilRequest(operator, injector.calls.length, pace.patienceMs, kind);
  await untilWatching(operator, pace);
  await untilSilent(operator, pace);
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
  await until(() => armed.heldKinds.size === 0 || isLooping(), options.timeoutMs);
  if (isLooping()) armed.release();
}
