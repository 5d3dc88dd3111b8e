// The observer tells a slow member from a failed one in real time.
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import t, { type Test } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { ensureClusterPki } from '../../src/pki/cluster-pki.ts';
import { StoreObserver } from '../../src/store/observer/store-observer.ts';

const ANSWER_MS = 200;

/** @returns the server's URL */
async function serve(t: Test, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function startObserver(t: Test, server: string, storeEndpoints: readonly string[]): Promise<StoreObserver> {
  const pki = t.testdir();
  await ensureClusterPki({ dir: pki, kubeconfigDir: pki, server, apiserverHosts: [], storeMembers: [], nodes: [] });
  return await StoreObserver.start({ server, storeEndpoints, pki }, () => undefined);
}

await t.test('write probes stop for a store that is healthy but slow, and resume when it hangs', async (t) => {
  /** Status requests since the last write. */
  let polls = 0;
  let isHung = false;
  // Both the only member and the API.
  const server = await serve(t, ({ url, method }, response) => {
    const isPoll = url === '/v3/maintenance/status';
    if (isPoll) polls++;
    if (method === 'PATCH') polls = 0;
    if (isPoll && isHung) return;
    setTimeout(() => response.end(JSON.stringify({ header: { member_id: '1' }, leader: '1' })), ANSWER_MS);
  });
  await using observer = await startObserver(t, server, [server]);
  await eventually(() => polls >= 5 && observer.view.writes === undefined);
  isHung = true;
  await eventually(() => observer.view.writes !== undefined);
  t.match(observer.view.members, [{ up: false }]);
});

await t.test('write probes stop while a member stays silent, even if writes are slow', async (t) => {
  /** Status requests to the leader since the last write. */
  let polls = 0;
  let isHung = false;
  const status = (id: string): string => JSON.stringify({ header: { member_id: id }, leader: '1' });
  // Both the leader and the API.
  const server = await serve(t, ({ url, method }, response) => {
    const isPoll = url === '/v3/maintenance/status';
    if (isPoll) polls++;
    if (method === 'PATCH') polls = 0;
    setTimeout(() => response.end(status('1')), isPoll ? 0 : ANSWER_MS);
  });
  const follower = await serve(t, (_, response) => isHung || response.end(status('2')));
  await using observer = await startObserver(t, server, [server, follower]);
  isHung = true;
  await eventually(() => observer.view.writes?.state === 'succeed');
  await eventually(() => polls >= 3);
  t.match(observer.view, { members: [{ up: true }, { up: false }], writes: { state: 'succeed' } });
});
