/** A cluster with many namespaces and RoleBindings. */
import { WORKLOAD_TOKEN, WORKLOAD_USER } from '../apiserver/api-system.ts';
import { PROTOBUF } from './client.ts';
import type { Costs } from './cost.ts';

const NAMESPACES = 5000;
const concurrency = 8;
const apiGroup = 'rbac.authorization.k8s.io';
const bindingsOf = (tenant: number): string => `/apis/${apiGroup}/v1/namespaces/tenant-${tenant}/rolebindings`;

function binding(name: string, user: string): object {
  return {
    metadata: { name },
    roleRef: { apiGroup, kind: 'ClusterRole', name: 'cluster-admin' },
    subjects: [{ apiGroup, kind: 'User', name: user }],
  };
}

export async function measureTenants(costs: Costs): Promise<void> {
  // With the warm-up round, this creates all namespaces.
  await costs.measure({
    title: `create a namespace and two RoleBindings, up to ${NAMESPACES.toLocaleString('en')}`,
    count: NAMESPACES / (costs.rounds + 1),
    concurrency,
    async run(client, turn) {
      await client.send({ method: 'POST', path: '/api/v1/namespaces', body: { metadata: { name: `tenant-${turn}` } } });
      for (const [name, user] of Object.entries({ owner: `user-${turn}`, operator: WORKLOAD_USER }))
        await client.send({ method: 'POST', path: bindingsOf(turn), body: binding(name, user) });
    },
  });
  const bindings = `${(2 * NAMESPACES).toLocaleString('en')} RoleBindings`;
  await costs.measure({
    title: `a tenant's get among ${bindings}`,
    count: 1500,
    concurrency,
    run: async (client, turn) =>
      await client.send({ path: `${bindingsOf(turn % NAMESPACES)}/owner`, token: WORKLOAD_TOKEN }),
  });
  await costs.measure({
    title: `list ${bindings} in protobuf`,
    count: 3,
    run: async (client) => await client.send({ path: `/apis/${apiGroup}/v1/rolebindings`, accept: PROTOBUF }),
  });
  await costs.measure({
    title: `list ${NAMESPACES.toLocaleString('en')} namespaces as a Table`,
    count: 3,
    run: async (client) =>
      await client.send({ path: '/api/v1/namespaces', accept: 'application/json;as=Table;v=v1;g=meta.k8s.io' }),
  });
}
