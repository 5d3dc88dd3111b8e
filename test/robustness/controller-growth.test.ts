// Grows each list and map of the kinds that controllers act on tenfold. A real API server defaults and validates each object, and
// all controllers then see it on a fake one, whose own work is small. FIELDS=REGEXP selects cases by their titles.
import t from '@naru/testkit/tap';
import {
  builtInResources,
  isNotFound,
  nodes,
  patchTypes,
  pods,
  services,
  type JsonObject,
  type KubeObject,
  type Resource,
} from '@naru/api';
import { grownFields, SeededRandom, settle, superlinearSteps, type Measure } from '@naru/testkit';
import { startVirtualStore } from '../../packages/apiserver/test/api-fixture.ts';
import { startFuzzedServer } from '../../packages/apiserver/test/fuzz/fuzz-server.ts';
import { collectionOf, hasMinimalObject, minimalObject } from '../../packages/apiserver/test/fuzz/minimal-objects.ts';
import { selectControllers } from '../../packages/controller-manager/src/controllers.ts';
import { Running, serveDiscovery } from '../../packages/controller-manager/test/running.ts';

const SIZE = 3000;
const NAMESPACE = 'default';
const kinds = `Deployment PersistentVolumeClaim ReplicaSet StatefulSet DaemonSet Job CronJob Pod Node Service Endpoints EndpointSlice
  Namespace ServiceAccount ResourceQuota PersistentVolume PodDisruptionBudget HorizontalPodAutoscaler ClusterRole CertificateSigningRequest`;
const resources = kinds
  .split(/\s+/u)
  .flatMap((kind) => builtInResources.find((each) => each.kind === kind && hasMinimalObject(each)) ?? []);
const selected = new RegExp(process.env['FIELDS'] ?? '', 'u');
const labels = { app: 'a' };

await using store = await startVirtualStore();
await using api = await startFuzzedServer(store);
let number = 0;

function baseOf(resource: Resource): JsonObject {
  const base = minimalObject(resource, number++, NAMESPACE);
  if (resource === services) Object.assign(base['spec'] as object, { selector: labels });
  if (resource !== pods) return base;
  Object.assign(base['metadata'] as object, { labels });
  return { ...base, status: { phase: 'Running', podIP: '10.1.0.1', conditions: [{ type: 'Ready', status: 'True' }] } };
}

/** The object as the API server stores it, or undefined if it is rejected. */
async function admitted(resource: Resource, { status, ...body }: JsonObject): Promise<KubeObject | undefined> {
  const collection = collectionOf(resource, NAMESPACE);
  let answer = await api.request('POST', status === undefined ? `${collection}?dryRun=All` : collection, { body });
  if (status !== undefined && answer.status === 201) {
    const path = `${collection}/${answer.body.metadata.name}/status?dryRun=All`;
    answer = await api.request('PATCH', path, { body: { status }, type: patchTypes.merge });
  }
  const { resourceVersion: _, ...metadata } = answer.body.metadata;
  return answer.status < 300 ? ({ ...answer.body, metadata } as KubeObject) : undefined;
}

async function measureControllers(resource: Resource, object: KubeObject, measure: Measure): Promise<void> {
  await using running = await Running.start(
    (context) => selectControllers(['*']).flatMap((make) => make(context) ?? []),
    {},
    (server) => serveDiscovery(server, resources),
  );
  const { client } = running;
  const { name = '', namespace } = object.metadata;
  const neighbors: readonly Resource[] = [nodes, pods, services];
  for (const each of neighbors) {
    const neighbor = baseOf(each) as JsonObject & KubeObject;
    // Endpoints are mirrored for a Service of their name without a selector.
    if (each === services && resource.kind === 'Endpoints')
      Object.assign(neighbor, { metadata: { name, namespace }, spec: {} });
    await client.create(each, neighbor, { namespace: neighbor.metadata.namespace });
  }
  await settle();
  const steps = {
    create: async () => await client.create(resource, object, { namespace }),
    update: async () =>
      await client.patch(resource, name, 'merge', { metadata: { labels: { b: 'b' } } }, { namespace }),
    delete: async () => await client.delete(resource, name, { namespace }),
  };
  for (const [step, write] of Object.entries(steps))
    await measure(step, async () => {
      // The garbage collector may have deleted the object.
      await write().catch((error: unknown) => {
        if (!isNotFound(error)) throw error;
      });
      await settle();
    });
}

const random = new SeededRandom(1);
const visited = new Set<string>();
for (const resource of resources)
  await t.test(`the controllers take linear time in the size of a ${resource.kind}`, async (t) => {
    for (const field of grownFields(resource.model, random, visited)) {
      if (field.isString || field.style === 'invalid' || !selected.test(`${resource.kind} ${field.title}`)) continue;
      const large = await admitted(resource, field.grow(baseOf(resource), SIZE));
      const small = large && (await admitted(resource, field.grow(baseOf(resource), SIZE / 10)));
      if (large === undefined || small === undefined) continue;
      const slow = await superlinearSteps(SIZE, async (size, measure) => {
        await measureControllers(resource, size === SIZE ? large : small, measure);
      });
      t.strictSame(slow, [], field.title);
    }
  });
