import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { eventually } from '@naru/testkit';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { StoreObserver } from '../src/store/observer/store-observer.ts';

await t.test(
  'a probe Lease that another observer has just created is not reported as a failed write',
  slow,
  async (t) => {
    let exists = false;
    let isMemberUp = true;
    // Both the only member and the API. The other observer always wins the race to create the Lease.
    const mock = createServer(({ url, method }, response) => {
      if (url === '/v3/maintenance/status' && !isMemberUp) response.statusCode = 503;
      if (method === 'PATCH' && !exists) response.statusCode = 404;
      if (method === 'POST' && url?.endsWith('/leases') === true) {
        exists = true;
        response.statusCode = 409;
      }
      response.end(JSON.stringify({ header: { member_id: '1' }, leader: '1' }));
    }).listen(0, '127.0.0.1');
    await once(mock, 'listening');
    t.teardown(() => mock.close().closeAllConnections());
    const server = `http://127.0.0.1:${(mock.address() as AddressInfo).port}`;
    const pki = t.testdir();
    await ensureClusterPki({ dir: pki, kubeconfigDir: pki, server, apiserverHosts: [], storeMembers: [], nodes: [] });
    const states = new Set<string | undefined>();
    await using observer = await StoreObserver.start({ server, storeEndpoints: [server], pki }, ({ writes }) => {
      states.add(writes?.state);
    });
    await eventually(() => observer.view.members[0]?.up === true);
    isMemberUp = false;
    await eventually(() => states.has('succeed'));
    t.ok(exists, 'the create was attempted');
    t.notOk(states.has('fail'));
  },
);
