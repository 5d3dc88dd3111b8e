/** The requests of Go controllers, which speak protobuf. */
import { podName } from '../apiserver/loads.ts';
import { NAMESPACE, pod } from '../apiserver/objects.ts';
import { ApiClient, PROTOBUF } from './client.ts';
import type { Costs } from './cost.ts';

const PODS = 2000;
const WATCHES = 30;
const PATH = `/api/v1/namespaces/${NAMESPACE}/pods`;

/** Each round lists Pods that have never been listed. */
export async function measureFirstList(costs: Costs): Promise<void> {
  const batches = Array.from({ length: costs.rounds }, (_, batch) => batch);
  await costs.onBoth(async (system) => {
    for (const batch of batches) {
      const namespace = `batch-${batch}`;
      await system.call('POST', '/api/v1/namespaces', { metadata: { name: namespace } });
      await system.call('POST', `/api/v1/namespaces/${namespace}/serviceaccounts`, { metadata: { name: 'default' } });
      const pods = Array.from({ length: PODS }, (_, i) => pod(podName(String(i)), namespace));
      await system.createAll(`/api/v1/namespaces/${namespace}/pods`, pods);
    }
  });
  await costs.measure({
    title: `the first protobuf list of ${PODS.toLocaleString('en')} Pods`,
    count: 1,
    isCold: true,
    run: async (client, turn) => await client.send({ path: `/api/v1/namespaces/batch-${turn}/pods`, accept: PROTOBUF }),
  });
}

export async function measureProtobuf(costs: Costs): Promise<void> {
  const count = 500;
  const pathOf = (turn: number): string => `${PATH}/${podName(String(turn % count))}`;
  await costs.measure({
    title: 'create a Pod in protobuf',
    count,
    run: async (client, turn) =>
      await client.send({ method: 'POST', path: PATH, body: pod(podName(String(turn))), accept: PROTOBUF }),
  });
  await costs.measure({
    title: 'get a Pod in protobuf',
    count: 2000,
    run: async (client, turn) => await client.send({ path: pathOf(turn), accept: PROTOBUF }),
  });
  await using watchers = new AsyncDisposableStack();
  await costs.onBoth(async (system) => {
    const { metadata } = JSON.parse(await system.call('GET', `${PATH}?limit=1`)) as {
      readonly metadata: { readonly resourceVersion: string };
    };
    const path = `${PATH}?watch=1&resourceVersion=${metadata.resourceVersion}`;
    for (let i = 0; i < WATCHES; i++) {
      const events = await watchers.use(new ApiClient(system.url)).open({ path, accept: PROTOBUF });
      // Closing the client aborts the watch.
      events.on('error', () => undefined).resume();
    }
  });
  await costs.measure({
    title: `patch a Pod under ${WATCHES} protobuf watches`,
    count: 400,
    run: async (client, turn) =>
      await client.send({
        method: 'PATCH',
        path: pathOf(turn),
        body: { metadata: { annotations: { turn: String(turn) } } },
        type: 'application/strategic-merge-patch+json',
        accept: PROTOBUF,
      }),
  });
}
