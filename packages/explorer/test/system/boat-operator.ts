/**
 * An operator in two roles. The controller copies each Boat's spec into a ConfigMap. The webhook refuses a Boat above size 9, and
 * gives each other one a Secret. The second argument plants a bug.
 */
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { json } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { configMaps, defineResource, pods, secrets, type Resource, type Stored } from '@naru/api';
import { loadKubeconfig, RestClient, unlessGone } from '@naru/client';

type Boat = Stored & { readonly spec: Readonly<Record<string, unknown>> };

const [role, bug] = process.argv.slice(2);
const names = { resource: 'boats', singular: 'boat', kind: 'Boat', model: 'Boat' };
const boats = defineResource({ group: 'example.com', version: 'v1', namespaced: true, ...names });
const client = new RestClient(await loadKubeconfig(process.env['KUBECONFIG'] ?? ''));
const options = { namespace: 'default' };

async function writeChild(resource: Resource, { metadata: { name, uid } }: Boat, fields: object = {}): Promise<void> {
  const ownerReferences = [{ apiVersion: 'example.com/v1', kind: 'Boat', name, uid }];
  const child = { apiVersion: 'v1', kind: resource.kind, metadata: { name, ownerReferences }, ...fields };
  await client.patch(resource, name, 'apply', child, { ...options, fieldManager: 'boats', force: true });
}

/** @returns whether the annotation had another value */
async function mark({ metadata }: Boat, key: string, value: string): Promise<boolean> {
  if (metadata.annotations?.[key] === value) return false;
  await client.patch(boats, metadata.name, 'merge', { metadata: { annotations: { [key]: value } } }, options);
  return true;
}

async function control(boat: Boat): Promise<void> {
  if (bug === 'crashes-without-note' && boat.spec['note'] === undefined) process.exit(2);
  const data = Object.fromEntries(Object.entries(boat.spec).map(([key, value]) => [key, String(value)]));
  const stored = await unlessGone(client.get(configMaps, boat.metadata.name, options));
  if (stored !== undefined && bug === 'keeps-size') data['size'] = stored.data?.['size'] ?? '';
  if (stored !== undefined && bug === 'marks-update-first') {
    const { generation = 1 } = boat.metadata;
    if (generation === 1 || !(await mark(boat, 'updated', JSON.stringify(data)))) return;
  }
  await writeChild(configMaps, boat, { data });
}

async function keepSecret(boat: Boat): Promise<void> {
  if (bug !== 'marks-first' || (await mark(boat, 'secret', 'made'))) await writeChild(secrets, boat);
}

if (role === 'webhook') {
  const [cert, key] = ['crt', 'key'].map((each) => readFileSync(`/naru-certs/tls.${each}`));
  createServer({ cert, key }, (request, response) => {
    void json(request).then((review) => {
      const { uid, object } = (review as { request: { uid: string; object: Boat } }).request;
      const answer = { uid, allowed: Number(object.spec['size']) <= 9 };
      response.setHeader('content-type', 'application/json');
      response.end(JSON.stringify({ apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', response: answer }));
    });
  }).listen(9443);
}

if (bug === 'ignores-own-pod')
  await client
    .get(pods, process.env['HOSTNAME'] ?? '', options)
    .then(
      async () =>
        await client.create(secrets, { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'lock' } }, options),
    )
    .catch(() => undefined);

async function reconcile(): Promise<void> {
  for (const boat of (await client.list(boats, options)).items)
    await (role === 'webhook' ? keepSecret : control)(boat as Boat);
}

for (; ; await delay(100))
  try {
    for await (const _ of client.watch(boats, options)) await reconcile();
  } catch {
    // Watched again.
  }
