import { setTimeout as delay } from 'node:timers/promises';
import { compareSides, none } from '../compare.ts';
import { peakGrowthMiBOf } from '../process-figures.ts';
import type { Row } from '../row.ts';
import { ApiSystem } from './api-system.ts';
import { podName, type Effort } from './loads.ts';
import { NAMESPACE, pod } from './objects.ts';

const megabyte = 'a line of 20 bytes.\n'.repeat(50_000);

/** Each is about 50 MB as JSON. */
const lists = [
  { label: '10,000 Pods', resource: 'pods', count: 10_000, objectOf: (i: number) => pod(podName(String(i))) },
  {
    label: '50 ConfigMaps',
    resource: 'configmaps',
    count: 50,
    objectOf: (i: number) => ({ metadata: { name: `large-${i}` }, data: { text: megabyte } }),
  },
] as const;

/** The API server's additional memory while it sends one large list as YAML. */
export async function measureYamlLists({ settleMs }: Pick<Effort, 'settleMs'>): Promise<readonly Row[]> {
  const rows: Row[] = [];
  for (const { label, resource, count, objectOf } of lists) {
    const path = `/api/v1/namespaces/${NAMESPACE}/${resource}`;
    const figures = await compareSides(1, async (side) => {
      await using system = await ApiSystem.start(side);
      await system.createAll(
        path,
        Array.from({ length: count }, (_, i) => objectOf(i)),
      );
      // The list must not be able to reuse memory that the creates have left free.
      await system.stopApiserver();
      await system.startApiserver();
      await delay(settleMs);
      const startedMs = performance.now();
      let megabytes = 0;
      const growth = await peakGrowthMiBOf(system.pid, async () => {
        megabytes = (await system.download(path, 'application/yaml')) / 1e6;
      });
      return { growth, megabytes, seconds: (performance.now() - startedMs) / 1000 };
    });
    rows.push(
      {
        work: `extra memory to list ${label} as YAML`,
        unit: 'MiB',
        ...(figures['growth'] ?? none),
        must: { kind: 'below', bound: 100 },
        aim: { kind: 'below', bound: 30 },
      },
      { work: '  response', unit: 'MB', ...(figures['megabytes'] ?? none) },
      { work: '  time', unit: 's', ...(figures['seconds'] ?? none) },
    );
  }
  return rows;
}
