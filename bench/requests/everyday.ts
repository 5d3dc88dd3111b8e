/** Small requests that every cluster serves all day. */
import { deployment, NAMESPACE, service } from '../apiserver/objects.ts';
import type { Costs } from './cost.ts';

const AGGREGATED = 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList';
const CORE = `/api/v1/namespaces/${NAMESPACE}`;

export async function measureEveryday(costs: Costs): Promise<void> {
  await costs.measure({
    title: 'aggregated discovery',
    count: 1500,
    run: async (client) => await client.send({ path: '/apis', accept: AGGREGATED }),
  });
  await costs.measure({
    title: 'a token request',
    count: 400,
    run: async (client) =>
      await client.send({
        method: 'POST',
        path: `${CORE}/serviceaccounts/default/token`,
        body: { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenRequest', spec: { expirationSeconds: 3607 } },
      }),
  });
  await costs.measure({
    title: 'apply a new Deployment',
    count: 400,
    run: async (client, turn) =>
      await client.send({
        method: 'PATCH',
        path: `/apis/apps/v1/namespaces/${NAMESPACE}/deployments/web-${turn}?fieldManager=bench`,
        body: deployment(`web-${turn}`),
        type: 'application/apply-patch+yaml',
      }),
  });
  await costs.measure({
    title: 'create and delete a Service',
    count: 300,
    async run(client, turn) {
      await client.send({ method: 'POST', path: `${CORE}/services`, body: service(`web-${turn}`) });
      await client.send({ method: 'DELETE', path: `${CORE}/services/web-${turn}` });
    },
  });
}
