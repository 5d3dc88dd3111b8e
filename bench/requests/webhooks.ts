/** Admission and conversion webhooks. The servers of both sides' webhooks run in this process. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createSecureServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { eventually } from '@naru/testkit';
import type { ApiSystem } from '../apiserver/api-system.ts';
import { configMap, deployment, NAMESPACE } from '../apiserver/objects.ts';
import type { Costs } from './cost.ts';

const CONFIG_MAPS = `/api/v1/namespaces/${NAMESPACE}/configmaps`;
const WIDGETS = 500;
const widgetsOf = (version: string): string => `/apis/example.com/${version}/namespaces/${NAMESPACE}/widgets`;
const patch = Buffer.from('[{"op":"add","path":"/metadata/labels/mutated","value":"yes"}]').toString('base64');

interface Review {
  readonly request: { readonly uid: string; readonly desiredAPIVersion?: string; readonly objects?: object[] };
}

function responseTo(path: string, { request: { uid, desiredAPIVersion, objects = [] } }: Review): object {
  if (path.startsWith('/mutate')) return { uid, allowed: true, patchType: 'JSONPatch', patch };
  if (path.startsWith('/validate')) return { uid, allowed: true };
  const convertedObjects = objects.map((each) => ({ ...each, apiVersion: desiredAPIVersion }));
  return { uid, result: { status: 'Success' }, convertedObjects };
}

/** Starts a webhook server, which speaks HTTP/2 like Go's. @returns the `clientConfig` of a path */
async function startServer({ dir }: ApiSystem, stack: DisposableStack): Promise<(path: string) => object> {
  const read = async (name: string): Promise<Buffer> => await readFile(join(dir, name));
  const tls = { cert: await read('apiserver.crt'), key: await read('apiserver.key'), allowHTTP1: true };
  const server = createSecureServer(tls, (request, response) => {
    void json(request).then((body) => {
      const review = { ...(body as Review), request: undefined, response: responseTo(request.url, body as Review) };
      response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(review));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  stack.defer(() => server.close());
  const caBundle = (await read('ca.crt')).toString('base64');
  return (path) => ({ url: `https://127.0.0.1:${(server.address() as AddressInfo).port}${path}`, caBundle });
}

async function register(system: ApiSystem, clientConfig: (path: string) => object): Promise<void> {
  for (const [kind, path] of Object.entries({ mutating: '/mutate', validating: '/validate' }))
    await system.call('POST', `/apis/admissionregistration.k8s.io/v1/${kind}webhookconfigurations`, {
      metadata: { name: 'bench' },
      webhooks: [
        {
          name: `${kind}.example.com`,
          clientConfig: clientConfig(path),
          rules: [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['configmaps'] }],
          sideEffects: 'None',
          admissionReviewVersions: ['v1'],
        },
      ],
    });
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  await system.call('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
    metadata: { name: 'widgets.example.com' },
    spec: {
      group: 'example.com',
      scope: 'Namespaced',
      names: { plural: 'widgets', kind: 'Widget' },
      versions: ['v1', 'v2'].map((name) => ({ name, served: true, storage: name === 'v1', schema })),
      conversion: {
        strategy: 'Webhook',
        webhook: { clientConfig: clientConfig('/convert'), conversionReviewVersions: ['v1'] },
      },
    },
  });
  await eventually(async () => await system.call('GET', widgetsOf('v2')));
  const widgets = Array.from({ length: WIDGETS }, (_, i) => widget(`stored-${i}`, 'v1'));
  await system.createAll(widgetsOf('v1'), widgets);
}

function widget(name: string, version: string): object {
  return { ...deployment(name), apiVersion: `example.com/${version}`, kind: 'Widget' };
}

export async function measureWebhooks(costs: Costs): Promise<void> {
  using servers = new DisposableStack();
  await costs.onBoth(async (system) => await register(system, await startServer(system, servers)));
  const large = { data: { 'dashboard.json': '{"title": "requests", "type": "graph"},\n'.repeat(7000) } };
  for (const [size, count, concurrency, data] of [
    ['1 kB', 400, 8, {}],
    ['280 kB', 20, 1, large],
  ] as const)
    await costs.measure({
      title: `create a ConfigMap of ${size} through two admission webhooks`,
      count,
      concurrency,
      run: async (client, turn) =>
        await client.send({ method: 'POST', path: CONFIG_MAPS, body: { ...configMap(`c${count}-${turn}`), ...data } }),
    });
  await costs.measure({
    title: `list ${WIDGETS} custom objects through a conversion webhook`,
    count: 3,
    run: async (client) => await client.send({ path: widgetsOf('v2') }),
  });
  await costs.measure({
    title: 'create a custom object through a conversion webhook',
    count: 300,
    concurrency: 8,
    run: async (client, turn) =>
      await client.send({ method: 'POST', path: widgetsOf('v2'), body: widget(`new-${turn}`, 'v2') }),
  });
}
