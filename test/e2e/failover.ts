/** Kills the store's leader while a client writes to the API. */
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually, type ProcessCluster } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import { Agent, request } from 'undici';
import { allRunning, leaderOf } from './cluster-status.ts';

const WRITES_PER_PHASE = 50;
const collection = '/api/v1/namespaces/default/configmaps';

/** Checks that writes continue and that none is lost. Afterwards all members run again, and the written objects are deleted. */
export async function failOver(t: Test, cluster: ProcessCluster): Promise<void> {
  const pem = await readFile(join(cluster.dataDir, 'admin.pem'));
  const dispatcher = new Agent({ connect: { ca: pem, cert: pem, key: pem } });
  const send = async (method: string, object?: object): Promise<number> => {
    const options = { method, dispatcher, headers: { 'content-type': 'application/json' } };
    const { statusCode, body } = await request(cluster.server + collection, {
      ...options,
      body: object === undefined ? null : JSON.stringify(object),
    });
    await body.dump();
    return statusCode;
  };

  const acknowledged: string[] = [];
  let sent = 0;
  let longestWriteMs = 0;
  /** A write may fail during an election, with an unknown outcome, so each attempt has a new name. */
  const write = async (): Promise<void> => {
    const startedMs = performance.now();
    await eventually(async () => {
      const name = `write-${sent++}`;
      assert.equal(await send('POST', { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } }), 201);
      acknowledged.push(name);
    });
    longestWriteMs = Math.max(longestWriteMs, performance.now() - startedMs);
  };

  try {
    for (let i = 0; i < WRITES_PER_PHASE; i++) await write();
    const leader = await leaderOf(cluster);
    longestWriteMs = 0;
    const killed = new AbortController();
    const [output] = await Promise.all([
      cluster.naru('kill', 'kv-leader').finally(() => killed.abort()),
      (async () => {
        while (!killed.signal.aborted) await write();
      })(),
    ]);
    for (let i = 0; i < WRITES_PER_PHASE; i++) await write();
    t.comment(`${acknowledged.length} writes; the longest took ${longestWriteMs.toFixed(0)} ms`);

    const stored = new Set((await cluster.kubectl('get', 'configmaps', '-o', 'name')).split('\n'));
    const lost = acknowledged.filter((name) => !stored.has(`configmap/${name}`));
    t.strictSame(lost, [], 'no acknowledged write is lost');
    const [, former = ''] = /killed (kv-\d)/u.exec(output) ?? [];
    t.equal(former, leader, 'the leader was killed');
    t.not(await leaderOf(cluster), former, 'another member is the leader');
    await cluster.naru('restart', former);
    await allRunning(cluster);
    t.equal(await send('DELETE'), 200, 'a collection is deleted in one request');
  } finally {
    await dispatcher.destroy();
  }
}
