/** The text that explains why a wait timed out. */
import { events, type CoreEvent, type Stored } from '@naru/api';
import { withoutManagedFields, type Client } from '@naru/client';
import { encodeYaml } from '@naru/component/configuration';
import { messageOf } from '@naru/component/message-of';
import type { Target } from './objects.ts';

const EVENTS_MAX = 20;
const EVENTS_TIMEOUT_MS = 2000;

export function describeTarget({ resource, name, namespace }: Target): string {
  return `${resource.kind}/${name}${namespace === undefined ? '' : ` in the namespace ${namespace}`}`;
}

const timeOf = ({ series, lastTimestamp, eventTime, metadata }: CoreEvent): string =>
  series?.lastObservedTime ?? lastTimestamp ?? eventTime ?? metadata.creationTimestamp ?? '';

function formatEvent(event: CoreEvent): string {
  const count = event.series?.count ?? event.count ?? 1;
  return `  ${timeOf(event)} ${event.type} ${event.reason}: ${event.message}${count > 1 ? ` (x${count})` : ''}`;
}

async function describeEvents(client: Client, { resource, name, namespace }: Target, uid: string): Promise<string> {
  // Not selected by UID, which is optional in an Event, and which the kubelet sets to its Node's name.
  const { items } = await client.list(events, {
    namespace,
    fieldSelector: `involvedObject.kind=${resource.kind}`,
    signal: AbortSignal.timeout(EVENTS_TIMEOUT_MS),
  });
  const own = items
    .filter(({ involvedObject: { name: its, uid: itsUid = uid } }) => its === name && [uid, name].includes(itsUid))
    .toSorted((a, b) => Date.parse(timeOf(a)) - Date.parse(timeOf(b)));
  if (own.length === 0) return 'Events: none';
  const heading = own.length > EVENTS_MAX ? `Events (the last ${EVENTS_MAX} of ${own.length}):` : 'Events:';
  return [heading, ...own.slice(-EVENTS_MAX).map(formatEvent)].join('\n');
}

/** The object as YAML, followed by its most recent events. */
export async function describeObject(client: Client, target: Target, object: Stored | undefined): Promise<string> {
  if (object === undefined) return 'The object does not exist.';
  const recent = await describeEvents(client, target, object.metadata.uid).catch(
    (error: unknown) => `Failed to list the events: ${messageOf(error)}`,
  );
  const { apiVersion, kind, ...rest } = withoutManagedFields(object);
  return `\n${encodeYaml({ apiVersion, kind, ...rest })}\n${recent}`;
}
