import type { ProcessCluster } from '@naru/testkit';
import type { Row } from '../row.ts';
import { adminOf, storeClientOf } from './credentials.ts';
import { load, type LoadOptions } from './load.ts';

const KEYS = 1_000;

async function writeRows(work: string, options: LoadOptions): Promise<readonly Row[]> {
  const { perSecond, p50Ms, p99Ms, failures } = await load(options);
  return [
    { work: `${work}, ${options.connections} connections`, unit: '/s', ours: perSecond },
    { work: '  latency p50', unit: 'ms', ours: p50Ms },
    { work: '  latency p99', unit: 'ms', ours: p99Ms },
    { work: '  failed', unit: 'requests', ours: failures, must: { kind: 'below', bound: 0 } },
  ];
}

/** Creates of ConfigMaps through both API servers. */
export async function measureCreates(cluster: ProcessCluster, seconds: number): Promise<readonly Row[]> {
  const data = { text: 'x'.repeat(1_000) };
  return await writeRows('create ConfigMap (1 KB)', {
    url: `${cluster.server}/api/v1/namespaces/default/configmaps`,
    connections: 32,
    seconds,
    bodies: [JSON.stringify({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { generateName: 'bench-' }, data })],
    tls: await adminOf(cluster),
  });
}

/** Puts into the store's leader. */
export async function measurePuts(cluster: ProcessCluster, seconds: number): Promise<readonly Row[]> {
  const base64 = (text: string): string => Buffer.from(text).toString('base64');
  const bodies = Array.from({ length: KEYS }, (_, i) =>
    JSON.stringify({ key: base64(`bench/${i}`), value: base64('x'.repeat(256)) }),
  );
  const status = await cluster.naru('status');
  const leader = Number(/kv-(\d+).*leader/u.exec(status)?.[1] ?? 1);
  return await writeRows('put 256 B on the store leader', {
    url: `https://127.0.0.1:${cluster.portBase + 10 + 2 * (leader - 1)}/v3/kv/put`,
    connections: 64,
    seconds,
    bodies,
    tls: await storeClientOf(cluster),
  });
}
