import { namespaces } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { configMap } from '../apiserver/objects.ts';
import { cpuSecondsOf } from '../process-figures.ts';
import type { ControlPlane } from './control-plane.ts';

const DEADLINE_MS = 600_000;

const rbac = 'rbac.authorization.k8s.io';
/** A namespace has equally many objects of each. */
const resources: readonly { readonly group: string; readonly resource: string; make(name: string): object }[] = [
  { group: '/api', resource: 'configmaps', make: (name) => ({ ...configMap(name), metadata: { name } }) },
  {
    group: '/api',
    resource: 'secrets',
    make: (name) => ({ metadata: { name }, stringData: { key: name.repeat(50) } }),
  },
  { group: '/api', resource: 'serviceaccounts', make: (name) => ({ metadata: { name } }) },
  {
    group: `/apis/${rbac}`,
    resource: 'rolebindings',
    make: (name) => ({
      metadata: { name },
      roleRef: { apiGroup: rbac, kind: 'ClusterRole', name: 'view' },
      subjects: [{ kind: 'ServiceAccount', name }],
    }),
  },
  {
    group: '/apis/apps',
    resource: 'controllerrevisions',
    make: (name) => ({ metadata: { name }, revision: 1, data: { spec: { image: name } } }),
  },
];

/**
 * Fills a namespace and deletes it.
 * @returns `wait`, the milliseconds until it is gone, and the CPU milliseconds of each process meanwhile, with their sum as `cpu`
 */
export async function deleteNamespace(
  plane: ControlPlane,
  { name, objects }: { readonly name: string; readonly objects: number },
): Promise<Record<string, number>> {
  const { system, processes } = plane;
  await system.call('POST', '/api/v1/namespaces', { metadata: { name } });
  for (const each of resources)
    await system.createAll(
      `${each.group}/v1/namespaces/${name}/${each.resource}`,
      Array.from({ length: objects / resources.length }, (_, i) => each.make(`object-${i}`)),
    );
  await plane.waitFor(`/api/v1/namespaces/${name}/serviceaccounts/default`);

  await using client = new RestClient(await loadKubeconfig(plane.kubeconfig));
  const { resourceVersion = '' } = (await client.list(namespaces)).metadata;
  const cpuSeconds = async (): Promise<number[]> =>
    await Promise.all(processes.map(async ({ pid }) => await cpuSecondsOf(pid)));
  const before = await cpuSeconds();
  const startedMs = performance.now();
  await client.delete(namespaces, name);
  for await (const { type } of client.watch(namespaces, {
    resourceVersion,
    signal: AbortSignal.timeout(DEADLINE_MS),
  })) {
    if (type !== 'DELETED') continue;
    const wait = performance.now() - startedMs;
    const used = (await cpuSeconds()).map((seconds, i) => (seconds - (before[i] ?? 0)) * 1000);
    const byProcess = Object.fromEntries(processes.map((each, i) => [each.name, used[i] ?? 0]));
    return { wait, cpu: used.reduce((sum, each) => sum + each, 0), ...byProcess };
  }
  throw new Error(`the watch ended before namespace ${name} was deleted`);
}
