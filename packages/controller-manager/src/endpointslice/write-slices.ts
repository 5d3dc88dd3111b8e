import { endpointSlices, isForbidden, splitKey, type EndpointSlice, type Stored } from '@naru/api';
import type { Client } from '@naru/client';
import { deleteByUid } from '../writes.ts';
import { withoutNewEndpoints, type EndpointSlicePlan } from './plan.ts';
import type { SliceTracker } from './slice-tracker.ts';

export interface SliceWrites {
  /** The Service. */
  readonly key: string;
  /** The slices that the plan was made from. */
  readonly slices: readonly Stored<EndpointSlice>[];
  readonly plan: EndpointSlicePlan;
  readonly signal: AbortSignal;
}

/**
 * Applies a slice plan and records each write in the tracker. If a full cluster or a quota refuses new endpoints, the listed ones
 * are still updated and removed, so that no traffic goes to a pod that is gone. The refusal is thrown afterward.
 */
export async function writeSlices(
  client: Client,
  tracker: SliceTracker,
  { key, slices, plan, signal }: SliceWrites,
): Promise<void> {
  const { namespace } = splitKey(key);
  const update = async (slice: EndpointSlice): Promise<void> =>
    tracker.written(key, await client.update(endpointSlices, slice, { namespace, signal }));
  let refusal: unknown;
  try {
    for (const slice of plan.create) tracker.written(key, await client.create(endpointSlices, slice, { signal }));
  } catch (error) {
    if (!isForbidden(error)) throw error;
    refusal = error;
  }
  for (const slice of plan.update)
    try {
      await update(slice);
    } catch (error) {
      if (!isForbidden(error)) throw error;
      refusal ??= error;
      const present = slices.find(({ metadata }) => metadata.name === slice.metadata.name);
      const smaller = present && withoutNewEndpoints(slice, present);
      if (smaller !== undefined) await update(smaller);
    }
  for (const slice of plan.remove) {
    await deleteByUid(client, endpointSlices, slice, signal);
    tracker.deleted(key, slice.metadata.uid);
  }
  if (refusal !== undefined) throw refusal;
}
