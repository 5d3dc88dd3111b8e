// A device stays counted while its allocation may be stored, although the informer does not show it.
import { deviceClasses, resourceClaims, resourceSlices, type ResourceClaim } from '@naru/api';
import { settle } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { newCluster } from './cluster.ts';
// Loaded here so that the scheduler's own import takes no real time.
import '@naru/cel';

const apiVersion = 'resource.k8s.io/v1';

await t.test(
  'after a lost response, the device is not given to another pod until the claim has been read',
  async (t) => {
    await using cluster = newCluster();
    const { client, server, clock } = cluster;
    await cluster.createNode({ name: 'a' });
    await client.create(deviceClasses, { apiVersion, kind: 'DeviceClass', metadata: { name: 'gpu' }, spec: {} });
    const pool = { name: 'a', generation: 1, resourceSliceCount: 1 };
    await client.create(resourceSlices, {
      apiVersion,
      kind: 'ResourceSlice',
      metadata: { name: 'a' },
      spec: { driver: 'gpu.example.com', nodeName: 'a', pool, devices: [{ name: 'only' }] },
    });
    for (const name of ['p', 'q']) {
      const spec = { devices: { requests: [{ name: 'r', exactly: { deviceClassName: 'gpu' } }] } };
      const claim: ResourceClaim = { apiVersion, kind: 'ResourceClaim', metadata: { name }, spec };
      await client.create(resourceClaims, claim, { namespace: 'default' });
      await cluster.createPod({ name, spec: { resourceClaims: [{ name: 'g', resourceClaimName: name }] } });
    }
    let isDown = true;
    const bind = server.reactor;
    server.reactor = (request, response) => {
      const isAffected =
        request.path.endsWith('claims/p/status') || (request.method === 'GET' && request.path.endsWith('claims/p'));
      if (!isDown || !isAffected) return bind?.(request, response) ?? false;
      response.writeHead(503).end();
      return true;
    };
    await cluster.scheduler();
    await settle();
    await clock.advance(30_000);
    t.same(cluster.bindings, []);
    isDown = false;
    await clock.advance(30_000);
    t.equal(cluster.bindings.length, 1);
  },
);
