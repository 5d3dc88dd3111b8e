/** Turns watch events into the steps of each pod's life. Every step is a write that the store has committed. */
import {
  controllerOf,
  findCondition,
  isBeingDeleted,
  namespaceOf,
  type CoreEvent,
  type EndpointSlice,
  type KubeObject,
  type Pod,
  type Stored,
} from '@naru/api';
import type { PodLife, Step, StepKind } from '../protocol.ts';
import { authorNamed, authorOf } from './authorship.ts';
import { describeDifference, differences, shorten, type Difference } from './object-diff.ts';
import { hasStarted, isBound, isReady, progressOf } from './pod-progress.ts';
import { endpointsOf } from './summaries.ts';

/** Beyond this many steps in all, the histories that were extended least recently are dropped. */
export const STEPS_MAX = 12_000;
/** A longer history keeps its first and last steps. */
export const STEPS_PER_OBJECT_MAX = 60;
const CHANGES_MAX = 24;
const DETAIL_LENGTH_MAX = 400;

/** A watch event. `before` is undefined for a creation, and `after` for a deletion. */
export interface ObservedWrite<T extends KubeObject = KubeObject> {
  readonly before: Stored<T> | undefined;
  readonly after: Stored<T> | undefined;
  readonly atMs: number;
}

interface History {
  readonly steps: Step[];
  name?: Pick<PodLife, 'namespace' | 'name'>;
  owner?: string | undefined;
}

const eventKinds: ReadonlyMap<string, StepKind> = new Map([
  ['Scheduled', 'scheduled'],
  ['Pulling', 'pulling'],
  ['Pulled', 'pulled'],
  ['Created', 'containerCreated'],
  ['Started', 'started'],
]);

export function eventTimeMs({ series, lastTimestamp, eventTime, metadata }: CoreEvent): number {
  return Date.parse(String(series?.lastObservedTime ?? lastTimestamp ?? eventTime ?? metadata.creationTimestamp)) || 0;
}

function stepOf(
  kind: StepKind,
  { before, after, atMs }: ObservedWrite,
  changed: readonly Difference[],
  { author } = { author: after && authorOf(after, changed) },
): Step {
  const object = (after ?? before) as Stored;
  return {
    kind,
    atMs,
    ...(author === undefined ? {} : { author }),
    verb: after === undefined ? 'delete' : before === undefined ? 'create' : 'update',
    object: { kind: object.kind ?? '', name: object.metadata.name },
    revision: Number(object.metadata.resourceVersion),
    changes: changed.slice(0, CHANGES_MAX).map(describeDifference),
    omitted: Math.max(0, changed.length - CHANGES_MAX),
  };
}

function eventStep(write: ObservedWrite<CoreEvent>, event: Stored<CoreEvent>): Step {
  const { type, reason = '', message = '', count, reportingComponent, source } = event;
  const kind = type === 'Warning' ? 'warning' : (eventKinds.get(reason) ?? 'event');
  const changed = differences(write.before, write.before === undefined ? { type, reason, message, count } : event);
  const component = reportingComponent || source?.component;
  return {
    ...stepOf(kind, write, changed),
    ...(component === undefined ? {} : { author: authorNamed(shorten(component)) }),
    detail: shorten(eventKinds.has(reason) ? message : `${reason}: ${message}`, DETAIL_LENGTH_MAX),
  };
}

function kindOfPodWrite(before: Pod | undefined, after: Pod | undefined): StepKind {
  if (before === undefined) return 'created';
  if (after === undefined) return 'deleted';
  if (isBeingDeleted(after) && !isBeingDeleted(before)) return 'terminating';
  if (isBound(after) && !isBound(before)) return 'bound';
  if (isReady(after) !== isReady(before)) return isReady(after) ? 'ready' : 'notReady';
  if (hasStarted(after) && !hasStarted(before) && !isBeingDeleted(after)) return 'running';
  if (after.status?.startTime !== undefined && before.status?.startTime === undefined) return 'accepted';
  return findCondition(after.status?.conditions, 'PodScheduled')?.status === 'False' ? 'unschedulable' : 'updated';
}

export class PodHistories {
  /** By UID, least recently extended first. A workload's history holds the writes that can make it create a pod. */
  readonly #histories = new Map<string, History>();
  #steps = 0;

  observe(write: ObservedWrite): void {
    const { before, after } = write;
    const object = after ?? before;
    if (object?.kind === 'Pod') this.#observePod(write, object);
    else if (object?.kind === 'EndpointSlice') this.#observeSlice(write as ObservedWrite<EndpointSlice>);
    else if (after?.kind === 'Event') {
      const event = after as Stored<CoreEvent>;
      const { kind, uid } = event.involvedObject;
      if (kind === 'Pod' && uid !== undefined) this.#add(uid, eventStep(write as ObservedWrite<CoreEvent>, event));
    } else if (after !== undefined && after.metadata.generation !== before?.metadata.generation) {
      const changed = differences(before === undefined ? undefined : specOf(before), specOf(after));
      // The Deployment controller's revision annotation also increments the generation.
      if (changed.length === 0) return;
      const owner = controllerOf(after)?.uid;
      this.#add(after.metadata.uid, stepOf(owner === undefined ? 'requested' : 'noticed', write, changed)).owner =
        owner;
    }
  }

  /**
   * @param current the pod, its Events and whether it is a ready endpoint; undefined if it no longer exists
   * @returns undefined if nothing is known about the pod
   */
  lifeOf(
    uid: string,
    current:
      | { readonly pod: Stored<Pod>; readonly events: readonly Stored<CoreEvent>[]; readonly isEndpoint: boolean }
      | undefined,
  ): PodLife | undefined {
    const history = this.#histories.get(uid);
    const name = current === undefined ? history?.name : nameOf(current.pod);
    if (name === undefined) return undefined;
    const own = history?.steps ?? [];
    const creation = own.find(({ kind }) => kind === 'created');
    const watched = new Set(own.map(({ object }) => object.name));
    const earlier = (current?.events ?? [])
      .filter(({ metadata }) => creation === undefined && !watched.has(metadata.name))
      .slice(-STEPS_PER_OBJECT_MAX)
      .map((event): Step => {
        const write = { before: undefined, after: event, atMs: eventTimeMs(event) };
        return { ...eventStep(write, event), approximate: true };
      });
    const causes = creation === undefined ? [] : this.#causesOf(history?.owner, creation.revision);
    const steps = inStoreOrder(attributeBinding([...causes, ...earlier, ...own]));
    const known = { ...name, fromStart: creation !== undefined, steps };
    if (current === undefined) return { ...known, deleted: true, reached: [] };
    const lastWarning = current.events
      .filter(({ type }) => type === 'Warning')
      .toSorted((a, b) => eventTimeMs(a) - eventTimeMs(b))
      .at(-1);
    return { ...known, deleted: false, ...progressOf(current.pod, { isEndpoint: current.isEndpoint, lastWarning }) };
  }

  /** The last write before `revision` to the owner, preceded by the last write before that to the owner's owner. */
  #causesOf(uid: string | undefined, revision: number): Step[] {
    const history = uid === undefined ? undefined : this.#histories.get(uid);
    const earlier = history?.steps.filter((step) => step.revision < revision && !scalesDown(step)) ?? [];
    const cause = earlier.toSorted((a, b) => a.revision - b.revision).at(-1);
    if (cause === undefined) return [];
    return [...(cause.kind === 'noticed' ? this.#causesOf(history?.owner, cause.revision) : []), cause];
  }

  #observePod(write: ObservedWrite, pod: Stored<Pod>): void {
    const { before, after } = write;
    const kind = kindOfPodWrite(before, after);
    const changed = after === undefined ? [] : differences(before, before === undefined ? specOf(after) : after);
    const { author, ...anonymous } = stepOf(kind, write, changed);
    // The API server records no manager for bindings and deletions.
    const isUntracked = kind === 'bound' || kind === 'terminating' || author === undefined;
    const step = { ...anonymous, ...(isUntracked ? {} : { author }) };
    const history = this.#add(
      pod.metadata.uid,
      kind === 'bound' ? { ...step, detail: pod.spec?.nodeName ?? '' } : step,
    );
    history.name = nameOf(pod);
    history.owner = controllerOf(pod)?.uid;
    // A deletion makes the owner create a replacement.
    const startsDeletion = kind === 'terminating' || (kind === 'deleted' && !isBeingDeleted(pod));
    if (startsDeletion && history.owner !== undefined) this.#add(history.owner, { ...step, kind: 'requested' });
  }

  #observeSlice(write: ObservedWrite<EndpointSlice>): void {
    const [was, is] = [readyEndpoints(write.before), readyEndpoints(write.after)];
    const byPod = [write.before, write.after].map((slice) =>
      Map.groupBy(slice?.endpoints ?? [], ({ targetRef }) => targetRef?.uid),
    );
    const changes = Array.from(was.symmetricDifference(is), (uid) => {
      const [before, after] = byPod.map((endpoints) => ({ endpoints: endpoints.get(uid) ?? [] }));
      return { uid, changed: differences(before, after) };
    });
    const author =
      write.after &&
      authorOf(
        write.after,
        changes.flatMap(({ changed }) => changed),
      );
    for (const { uid, changed } of changes)
      this.#add(uid, stepOf(is.has(uid) ? 'addedToEndpoints' : 'removedFromEndpoints', write, changed, { author }));
  }

  #add(uid: string, step: Step): History {
    const history = this.#histories.get(uid) ?? { steps: [] };
    this.#histories.delete(uid);
    this.#histories.set(uid, history);
    history.steps.push(step);
    if (history.steps.length > STEPS_PER_OBJECT_MAX) history.steps.splice(STEPS_PER_OBJECT_MAX / 2, 1);
    else this.#steps++;
    for (const [oldest, { steps }] of this.#histories) {
      if (this.#steps <= STEPS_MAX) break;
      this.#histories.delete(oldest);
      this.#steps -= steps.length;
    }
    return history;
  }
}

const specOf = (object: KubeObject): object => ({ spec: (object as { readonly spec?: unknown }).spec });

const nameOf = (pod: Stored<Pod>): Pick<PodLife, 'namespace' | 'name'> => ({
  namespace: namespaceOf(pod),
  name: pod.metadata.name,
});

const scalesDown = ({ changes }: Step): boolean =>
  changes.some(({ path, before, after }) => path === 'spec.replicas' && Number(after) < Number(before));

function readyEndpoints(slice: EndpointSlice | undefined): ReadonlySet<string> {
  const endpoints = slice === undefined ? [] : endpointsOf(slice);
  return new Set(endpoints.flatMap(({ ready, podUid }) => (ready && podUid !== undefined ? [podUid] : [])));
}

/** A binding's author is known only from the Event that the scheduler then records. */
function attributeBinding(steps: readonly Step[]): Step[] {
  const author = steps.find(({ kind }) => kind === 'scheduled')?.author;
  return steps.map((step) => (step.kind === 'bound' && author !== undefined ? { ...step, author } : step));
}

/** Each kind has its own watch, so a write can arrive after a later one. It cannot have happened after that one arrived. */
function inStoreOrder(steps: readonly Step[]): Step[] {
  let limitMs = Infinity;
  return steps
    .toSorted((a, b) => b.revision - a.revision)
    .map((step) => {
      if (step.approximate === true) return step;
      limitMs = Math.min(limitMs, step.atMs);
      return { ...step, atMs: limitMs };
    })
    .toReversed();
}
