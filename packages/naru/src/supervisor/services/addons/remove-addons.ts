import { keyOf, type Addon, type Stored } from '@naru/api';
import { unlessGone, type Client } from '@naru/client';
import { messageOf } from '@naru/component';
import { pause } from '@naru/component/poll';
import type { ControlPlane } from '../../../machine/machine.ts';
import { disabledAddonsOf } from '../../../spec/addons.ts';
import { adminClient } from '../../../state/admin-client.ts';
import { objectsOf, type AddonObjects } from './addon-objects.ts';

/** The longest time by which the removal delays a start. A webhook whose pod is still starting can hold it up. */
const WAIT_MS = 15_000;
const RETRY_MS = 5000;

/** Deletes what an add-on has created, and clears the addresses that it has published. @returns a message for each failure */
export async function removeAddon(client: Client, addon: Addon, signal: AbortSignal): Promise<readonly string[]> {
  const failures: string[] = [];
  const attempt = async <T>(what: string, request: Promise<T>): Promise<T | undefined> =>
    await unlessGone(request).catch((error: unknown) => void failures.push(`${what}: ${messageOf(error)}`));
  const remove = async ({ resource, status }: AddonObjects, { metadata }: Stored): Promise<unknown> => {
    const { name, namespace, resourceVersion = '' } = metadata;
    const options = { namespace, signal };
    if (status === undefined)
      return await client.delete(resource, name, { ...options, body: { preconditions: { resourceVersion } } });
    const patch = { metadata: { resourceVersion }, status };
    return await client.patch(resource, name, 'merge', patch, { ...options, subresource: 'status' });
  };
  for (const objects of objectsOf(addon)) {
    const { resource, matches = () => true, status: _status, ...selection } = objects;
    const list = await attempt(resource.resource, client.list(resource, { ...selection, metadataOnly: true, signal }));
    for (const each of list?.items.filter(matches) ?? [])
      await attempt(`${resource.kind} ${keyOf(each)}`, remove(objects, each));
  }
  return failures;
}

/** Resolves once the disabled add-ons are removed, or after WAIT_MS. Failures are retried until the result is disposed. */
export async function removeDisabledAddons(
  { options, server }: ControlPlane,
  print: (line: string) => void,
): Promise<AsyncDisposable | undefined> {
  const addons = disabledAddonsOf(options);
  if (addons.length === 0) return undefined;
  const cleanup = new AsyncDisposableStack();
  const client = cleanup.use(await adminClient(options.dataDir, server));
  const stop = new AbortController();
  const { signal } = stop;
  const removals = Promise.all(
    addons.map(async (addon) => {
      for (let isFirst = true; !signal.aborted; isFirst = false) {
        const [failure] = await removeAddon(client, addon, signal);
        if (failure === undefined || signal.aborted) return;
        if (isFirst) print(`warning: failed to remove the disabled add-on ${addon}, retrying: ${failure}`);
        await pause(RETRY_MS, signal);
      }
    }),
  );
  cleanup.defer(async () => {
    stop.abort();
    await removals;
  });
  await Promise.race([removals, pause(WAIT_MS, signal)]);
  return cleanup;
}
