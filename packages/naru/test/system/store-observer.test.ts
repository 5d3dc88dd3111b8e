// The observer tells a slow member from a failed one in real time.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { ensureClusterPki } from '../../src/pki/cluster-pki.ts';
import { StoreObserver } from '../../src/store/observer/store-observer.ts';

const ANSWER_MS = 200;

await t.test('write probes stop for a store that is healthy but slow, and resume when it hangs', async (t) => {
  /** Status requests since the last write. */
  let polls = 0;
  let isHung = false;
  // Both the only member and the API.
  const slow = createServer(({ url, method }, response) => {
    const isPoll = url === '/v3/maintenance/status';
    if (isPoll) polls++;
    if (method === 'PATCH') polls = 0;
    if (isPoll && isHung) return;
    setTimeout(() => response.end(JSON.stringify({ header: { member_id: '1' }, leader: '1' })), ANSWER_MS);
  }).listen(0, '127.0.0.1');
  await once(slow, 'listening');
  t.teardown(() => slow.close().closeAllConnections());
  const server = `http://127.0.0.1:${(slow.address() as AddressInfo).port}`;
  const pki = t.testdir();
  await ensureClusterPki({ dir: pki, kubeconfigDir: pki, server, apiserverHosts: [], storeMembers: [], nodes: [] });
  await using observer = await StoreObserver.start({ server, storeEndpoints: [server], pki }, () => undefined);
  await eventually(() => polls >= 5 && observer.view.writes === undefined);
  isHung = true;
  await eventually(() => observer.view.writes !== undefined);
  t.match(observer.view.members, [{ up: false }]);
});
