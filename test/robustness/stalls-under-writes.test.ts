// Pauses and restarts each component of the default cluster in 1 GiB, under steady writes. `ONLY=REGEXP` selects cases by title.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { makeBundles } from '@naru/bundler';
import { eventually, ProcessCluster } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { portOffsets } from '../../packages/naru/src/spec/ports.ts';
import { processes } from '../e2e/cluster-status.ts';
import { LimitedCluster, NS, release, secrets } from './limited-cluster.ts';
import { MemoryCgroup, whyNoMemoryCgroup } from './memory-cgroup.ts';

const only = new RegExp(process.env['ONLY'] ?? '', 'u');
const OUTAGE_MS = 30_000;
const SECRETS = 70;
const WRITERS = 3;
/** A request to a paused API server gets no response. */
const WRITE_TIMEOUT_MS = 6000;
const caughtUp = { deadlineMs: 90_000 };

/** Rewrites Secrets as fast as the cluster accepts them, until disposed. */
function keepWriting(api: LimitedCluster): AsyncDisposable & { readonly count: () => number } {
  const state = { sent: 0, written: 0, isOver: false };
  const write = async (name: string): Promise<void> => {
    while (!state.isOver) {
      const body = { metadata: { name }, data: { release, count: btoa(String(state.sent++)) } };
      const answer = await api.call('PUT', `${secrets.path}/${name}`, body, WRITE_TIMEOUT_MS).catch(() => undefined);
      if (answer?.status === 200) state.written++;
      else await delay(100);
    }
  };
  const writers = Array.from({ length: WRITERS }, async (_, i) => await write(`fill-${i}`));
  return {
    count: () => state.written,
    async [Symbol.asyncDispose]() {
      state.isOver = true;
      await Promise.all(writers);
    },
  };
}

/** Each member has reached the revision that the leader had, and each API server is ready on its own port. */
async function storeAndApiCatchUp(cluster: ProcessCluster): Promise<void> {
  const revisions = async (): Promise<number[]> =>
    (await processes(cluster))
      .filter(({ name }) => name.startsWith('kv-'))
      .map(({ store }) => Number(/revision (\d+)/u.exec(store)?.[1]));
  const target = await eventually(async () => Math.max(...(await revisions())) || false, caughtUp);
  await eventually(async () => (await revisions()).every((each) => each >= target), caughtUp);
  for (const i of [0, 1])
    await eventually(async () => {
      const answer = await fetch(`http://127.0.0.1:${cluster.portBase + portOffsets.apiserverMetrics + i}/readyz`);
      assert.equal(await answer.text(), 'ok');
    }, caughtUp);
}

/** A DaemonSet gets a ready pod on each node only if the controllers, the scheduler and all kubelets are up to date. */
async function workloadsCatchUp(api: LimitedCluster, name: string): Promise<void> {
  const path = '/apis/apps/v1/namespaces/fill/daemonsets';
  const labels = { app: name };
  const template = {
    metadata: { labels },
    spec: { containers: [{ name: 'main', image: 'naru.dev/hello' }], terminationGracePeriodSeconds: 1 },
  };
  await eventually(async () => {
    const { status } = await api.call('POST', path, {
      metadata: { name },
      spec: { selector: { matchLabels: labels }, template },
    });
    return status === 201 || status === 409;
  }, caughtUp);
  await eventually(async () => (await api.ok('GET', `${path}/${name}`)).includes('"numberReady":2'), caughtUp);
  await api.delete(`${path}/${name}`);
}

// Bundling is slower within the limit.
await makeBundles(join(import.meta.dirname, '..', '..'), () => undefined);

await t.test('every component catches up while the writes go on', { skip: whyNoMemoryCgroup() }, async (t) => {
  await using cgroup = new MemoryCgroup(1024);
  await using cluster = await ProcessCluster.create();
  const api = new LimitedCluster(cluster, cgroup);
  await api.up();
  await api.ok('POST', '/api/v1/namespaces', { metadata: { name: NS.split('/').at(-1) } });
  for (let i = 0; i < SECRETS; i++) await api.ok('POST', secrets.path, secrets.object(`fill-${i}`));
  await using writes = keepWriting(api);
  // One process of each role stands for the others.
  const names = new Map((await processes(cluster)).map(({ name }) => [name.replace(/-(?:node-)?\d+$/u, ''), name]));
  const survives = async (title: string, disturb: () => Promise<unknown>): Promise<void> => {
    if (!only.test(title)) return;
    await t.test(title, async (t) => {
      await disturb();
      const before = writes.count();
      await storeAndApiCatchUp(cluster);
      await workloadsCatchUp(api, title.replace(' ', '-'));
      await eventually(async () => (await processes(cluster)).every(({ state }) => state === 'running'), caughtUp);
      t.ok(writes.count() > before, `the writes went on: ${writes.count() - before}`);
      // The cgroup's count would include a scheduled backup, which is meant to be killed first.
      const { stderr } = await cluster.naruResult('status');
      t.notMatch(stderr, /memory ran out/u, `no component is killed (peak: ${cgroup.takePeakMib()} MiB)`);
      t.comment(/^.*backup.*$/mu.exec(stderr)?.[0]);
      const logs = [1, 2].map((i) => readFileSync(join(cluster.dataDir, 'logs', `apiserver-${i}.log`), 'utf8'));
      t.comment(
        `lists of the store so far: ${logs.map((each) => each.split('listed the store').length - 1).join(', ')}`,
      );
    });
  };
  // The clients of the API do not depend on each other, so they share an outage.
  const groups = Map.groupBy(names, ([role]) => (role === 'kv' || role === 'apiserver' ? role : 'clients'));
  for (const [group, members] of groups)
    for (const [stop, start] of [
      ['pause', 'resume'],
      ['kill', 'restart'],
    ] as const)
      await survives(`${stop} ${group}`, async () => {
        for (const [, name] of members) await cluster.naru(stop, name);
        await delay(OUTAGE_MS);
        await Promise.all(members.map(async ([, name]) => await cluster.naru(start, name)));
      });
  await survives('upgrade', async () => await cluster.naru('upgrade'));
});
