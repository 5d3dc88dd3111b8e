import { endpointSlices, splitKey } from '@naru/api';
import { unlessGone, type Client } from '@naru/client';
import type { EndpointSlicePlan } from './plan.ts';
import type { SliceTracker } from './slice-tracker.ts';

/** Applies the slice plan of the Service `key` and records each write in the tracker. */
export async function writeSlices(
  client: Client,
  tracker: SliceTracker,
  { key, plan, signal }: { readonly key: string; readonly plan: EndpointSlicePlan; readonly signal: AbortSignal },
): Promise<void> {
  const { namespace } = splitKey(key);
  for (const slice of plan.create) tracker.written(key, await client.create(endpointSlices, slice, { signal }));
  for (const slice of plan.update)
    tracker.written(key, await client.update(endpointSlices, slice, { namespace, signal }));
  for (const { metadata } of plan.remove) {
    const { name, uid } = metadata;
    await unlessGone(client.delete(endpointSlices, name, { namespace, signal, body: { preconditions: { uid } } }));
    tracker.deleted(key, uid);
  }
}
