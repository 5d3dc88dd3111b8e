/**
 * Conversion for kinds that are served in two versions from one stored object: Events (core and events.k8s.io) and
 * HorizontalPodAutoscalers (autoscaling/v2 and v1). Field names and annotations are upstream's.
 */
import { autoscalerFromHub, autoscalerToHub } from './convert-autoscaler.ts';
import type { UnstructuredObject } from './object.ts';
import { apiVersionOf, type Resource } from './resource.ts';
import { events, eventsEvents, horizontalPodAutoscalers, horizontalPodAutoscalersV1 } from './resources.ts';

interface Conversion {
  /** The resource whose version is used for storage. */
  readonly hub: Resource;
  /** Converts an object to the storage version without modifying the argument. */
  toHub(object: UnstructuredObject): UnstructuredObject;
  /** Converts a stored object to this resource's version without modifying the argument. */
  fromHub(object: UnstructuredObject): UnstructuredObject;
  /** Translates a field selector path to the storage version. Returns undefined if the field is not selectable. */
  hubField?(field: string): string | undefined;
}

/** Event fields whose names differ between core and events.k8s.io. */
const eventFields: readonly (readonly [core: string, events: string])[] = [
  ['involvedObject', 'regarding'],
  ['message', 'note'],
  ['source', 'deprecatedSource'],
  ['firstTimestamp', 'deprecatedFirstTimestamp'],
  ['lastTimestamp', 'deprecatedLastTimestamp'],
  ['count', 'deprecatedCount'],
  ['reportingComponent', 'reportingController'],
];
const eventsName = new Map(eventFields);
const coreName = new Map(eventFields.map(([core, name]) => [name, core]));

/** Maps the selectable top-level fields of events.k8s.io Events to those of core Events. */
const eventSelectors: ReadonlyMap<string, string> = new Map([
  ['metadata', 'metadata'],
  ['reason', 'reason'],
  ['regarding', 'involvedObject'],
  ['reportingController', 'reportingComponent'],
  ['type', 'type'],
]);

function coreEventField(field: string): string | undefined {
  const [first = '', ...rest] = field.split('.');
  const core = eventSelectors.get(first);
  return core === undefined ? undefined : [core, ...rest].join('.');
}

function rename(object: UnstructuredObject, names: ReadonlyMap<string, string>, to: Resource): UnstructuredObject {
  const entries = Object.entries(object).map(([key, value]) => [names.get(key) ?? key, value] as const);
  return { ...(Object.fromEntries(entries) as UnstructuredObject), apiVersion: apiVersionOf(to), kind: to.kind };
}

const conversions: ReadonlyMap<Resource, Conversion> = new Map<Resource, Conversion>([
  [
    eventsEvents,
    {
      hub: events,
      toHub: (object) => rename(object, coreName, events),
      fromHub: (object) => rename(object, eventsName, eventsEvents),
      hubField: coreEventField,
    },
  ],
  [horizontalPodAutoscalersV1, { hub: horizontalPodAutoscalers, toHub: autoscalerToHub, fromHub: autoscalerFromHub }],
]);

/** The conversion between this resource and its storage version, or undefined if it needs none. */
export function conversionOf(resource: Resource): Conversion | undefined {
  return conversions.get(resource);
}
