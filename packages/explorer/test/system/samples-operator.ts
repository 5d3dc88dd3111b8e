/**
 * An operator for the tests of samples. A Boat of the class `ours` gets a ConfigMap, which is replaced when it is deleted, and a
 * Secret, which is not. Its bug: it records that it has made the Secret before it does.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { configMaps, defineResource, isAlreadyExists, secrets, type KubeObject, type Resource } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';

const names = { resource: 'boats', singular: 'boat', kind: 'Boat', model: 'Boat' };
const boats = defineResource({ group: 'example.com', version: 'v1', namespaced: true, ...names });
const client = new RestClient(await loadKubeconfig(process.env['KUBECONFIG'] ?? ''));

async function reconcile(): Promise<void> {
  for (const { metadata } of (await client.list(boats, { labelSelector: 'class=ours' })).items) {
    const { name, namespace, uid, annotations } = metadata;
    const ownerReferences = [{ apiVersion: 'example.com/v1', kind: 'Boat', name, uid }];
    const create = async (resource: Resource): Promise<void> => {
      const child: KubeObject = { apiVersion: 'v1', kind: resource.kind, metadata: { name, ownerReferences } };
      await client.create(resource, child, { namespace }).catch((error: unknown) => {
        if (!isAlreadyExists(error)) throw error;
      });
    };
    await create(configMaps);
    if (annotations?.['made'] !== undefined) continue;
    await client.patch(boats, name, 'merge', { metadata: { annotations: { made: 'yes' } } }, { namespace });
    await create(secrets);
  }
}

let work = Promise.resolve();
for (const resource of [boats, configMaps])
  void (async () => {
    for (; ; await delay(100))
      try {
        for await (const _ of client.watch(resource, {})) await (work = work.then(reconcile, reconcile));
      } catch {
        // Watched again.
      }
  })();
