import { setTimeout as delay } from 'node:timers/promises';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { Agent, request } from 'undici';
import { adminOf } from './credentials.ts';

/** Long enough for the members to become idle. */
const REST_MS = 3000;

export interface Outages {
  /** The milliseconds without a successful write, for each fault. */
  readonly killed: number[];
  readonly paused: number[];
  readonly pausedWhileIdle: number[];
}

/** The store's leader is killed or paused while a client creates objects one after the other, or just before it begins. */
export async function measureFailover(cluster: ProcessCluster, rounds: number): Promise<Outages> {
  const agent = new Agent({ connect: await adminOf(cluster), allowH2: false });
  const outage = async (signal: 'SIGKILL' | 'SIGSTOP', { isIdle = false } = {}): Promise<number> => {
    const [, name = '', pid] = /^(kv-\d) +kv +(\d+) .* leader,/mu.exec(await cluster.naru('status')) ?? [];
    const stop = new AbortController();
    const successes: number[] = [];
    const write = async (): Promise<void> => await writeUntil(stop.signal, agent, cluster.server, successes);
    const earlyWriter = isIdle ? undefined : write();
    // The random part keeps the fault out of step with the ticks.
    await delay((isIdle ? REST_MS : REST_MS / 10) + Math.random() * 200);
    process.kill(Number(pid), signal);
    if (isIdle) successes.push(performance.now());
    const writer = earlyWriter ?? write();
    const from = successes.length - 1;
    await eventually(() => successes.length > from + 50, { deadlineMs: 30_000 });
    stop.abort();
    await writer;
    if (signal === 'SIGSTOP') process.kill(Number(pid), 'SIGCONT');
    else await cluster.naru('restart', name);
    await eventually(async () => (await cluster.naru('status')).split('follower').length === 3, { deadlineMs: 30_000 });
    return Math.max(...successes.slice(from + 1).map((at, i) => at - (successes[from + i] ?? at)));
  };
  const outages: Outages = { killed: [], paused: [], pausedWhileIdle: [] };
  for (let i = 0; i < rounds; i++) {
    outages.killed.push(await outage('SIGKILL'));
    outages.paused.push(await outage('SIGSTOP'));
    outages.pausedWhileIdle.push(await outage('SIGSTOP', { isIdle: true }));
  }
  await agent.destroy();
  return outages;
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
