import { setTimeout as delay } from 'node:timers/promises';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { Agent, request } from 'undici';
import { percentile } from '../machine.ts';
import type { Row } from '../row.ts';
import { adminOf } from './credentials.ts';

/** A client creates objects one after the other; of each kill of the store's leader, the longest time between two successes counts. */
export async function measureFailover(cluster: ProcessCluster, kills: number): Promise<readonly Row[]> {
  const agent = new Agent({ connect: await adminOf(cluster), allowH2: false });
  const stop = new AbortController();
  const successes: number[] = [];
  const writer = writeUntil(stop.signal, agent, cluster.server, successes);
  const gaps: number[] = [];
  for (let i = 0; i < kills; i++) {
    const from = successes.length;
    await eventually(() => successes.length > from + 20);
    const killed = await cluster.naru('kill', 'kv-leader');
    const after = successes.length;
    await eventually(() => successes.length > after + 50, { deadlineMs: 30_000 });
    gaps.push(Math.max(...successes.slice(from + 1).map((at, j) => at - (successes[from + j] ?? at))));
    await cluster.naru('restart', killed.trim().replace('killed ', ''));
    await eventually(async () => (await cluster.naru('status')).split('follower').length === 3, { deadlineMs: 30_000 });
  }
  stop.abort();
  await writer;
  await agent.destroy();
  return [
    {
      work: `write outage after kill -9 of the store leader, max of ${kills}`,
      unit: 'ms',
      ours: Math.max(...gaps),
      must: { kind: 'below', bound: 2000 },
    },
    { work: '  p50', unit: 'ms', ours: percentile(gaps, 50) },
  ];
}

async function writeUntil(stop: AbortSignal, agent: Agent, server: string, successes: number[]): Promise<void> {
  const body = JSON.stringify({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { generateName: 'failover-' } });
  while (!stop.aborted) {
    const answer = await request(`${server}/api/v1/namespaces/default/configmaps`, {
      method: 'POST',
      body,
      dispatcher: agent,
      headers: { 'content-type': 'application/json' },
      signal: AbortSignal.timeout(2_000),
    }).catch(() => undefined);
    await answer?.body.dump();
    if (answer?.statusCode === 201) successes.push(performance.now());
    await delay(2);
  }
}
