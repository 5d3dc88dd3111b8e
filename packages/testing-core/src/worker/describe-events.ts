import { events, type CoreEvent, type Resource } from '@naru/api';
import type { Client } from '@naru/client';

const EVENTS_MAX = 20;
const EVENTS_TIMEOUT_MS = 2000;

const timeOf = ({ series, lastTimestamp, eventTime, metadata }: CoreEvent): string =>
  series?.lastObservedTime ?? lastTimestamp ?? eventTime ?? metadata.creationTimestamp ?? '';

function formatEvent(event: CoreEvent): string {
  const count = event.series?.count ?? event.count ?? 1;
  return `  ${timeOf(event)} ${event.type} ${event.reason}: ${event.message}${count > 1 ? ` (x${count})` : ''}`;
}

/** An object's most recent events. */
export async function describeEvents(
  client: Client,
  {
    resource,
    name,
    namespace,
  }: { readonly resource: Resource; readonly name: string; readonly namespace: string | undefined },
  uid: string,
): Promise<string> {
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
