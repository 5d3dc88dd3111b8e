/** Waits for an operator whose requests cannot be seen, by looking at all objects. */
import { setTimeout as delay } from 'node:timers/promises';
import { apiVersionOf, isStatusError } from '@naru/api';
import { listAll } from '@naru/client';
import type { Found } from '../steps/objects.ts';
import type { GenerationContext } from '../steps/suite.ts';
import { isIncidental } from '../worker/faults/fault.ts';

const POLL_MS = 200;
/** The quiet time between two changes, so that the reaction to the first is not taken for that to the second. */
export const PAUSE_MS = 500;

/** The metadata of all objects. A kind that cannot be listed has none. */
async function listEverything({ client, discovery }: GenerationContext): Promise<Found[]> {
  const resources = (await discovery.all()).filter(({ kind }) => !isIncidental(kind));
  const lists = resources.map(async (resource) => {
    const list = await listAll(client, resource, { metadataOnly: true }).catch((error: unknown) => {
      if (!isStatusError(error)) throw error;
    });
    return (list?.items ?? []).map((each) => ({ ...each, apiVersion: apiVersionOf(resource), kind: resource.kind }));
  });
  return (await Promise.all(lists)).flat();
}

/**
 * Waits until no object has changed for `ms`, or the timeout has passed. The patience learns from the pauses before new objects.
 * @returns the objects
 */
export async function untilQuiet(ms: number, context: GenerationContext): Promise<Found[]> {
  const { patience, timeoutMs, signal } = context;
  const startMs = performance.now();
  let known = { versions: '', uids: new Set<string>(), changedMs: startMs, createdMs: startMs };
  for (; ; await delay(POLL_MS, undefined, { signal })) {
    const nowMs = performance.now();
    const objects = await listEverything(context);
    const versions = objects.map(({ metadata }) => metadata.resourceVersion).join();
    const uids = new Set(objects.map(({ metadata }) => metadata.uid));
    if (!uids.isSubsetOf(known.uids)) {
      patience.learn(nowMs - known.createdMs);
      known = { ...known, uids, createdMs: performance.now() };
    }
    if (versions !== known.versions) known = { ...known, versions, changedMs: performance.now() };
    // An operator that keeps updating a status must not prolong a long wait.
    const endMs = Math.max(known.createdMs + ms, known.changedMs + Math.min(ms, patience.shortMs));
    if (nowMs >= endMs || known.changedMs >= startMs + timeoutMs) return objects;
  }
}
