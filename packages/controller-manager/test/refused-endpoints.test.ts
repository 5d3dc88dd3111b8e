import t from '@naru/testkit/tap';
import { endpoints, endpointSlices, newForbidden, nodes, pods, services } from '@naru/api';
import { EndpointsController } from '../src/endpoints/endpoints-controller.ts';
import { EndpointSliceController } from '../src/endpointslice/endpoint-slice-controller.ts';
import { Running } from './running.ts';

const namespace = 'default';
const labels = { app: 'a' };

await t.test('listed addresses follow their pods while new ones are refused, which are added later', async (t) => {
  await using running = await Running.start(
    (context) => [new EndpointsController(context), new EndpointSliceController(context)],
    { maxEndpointsPerSlice: 3 },
  );
  const { client, server, clock } = running;
  const addPods = async (...numbers: readonly number[]): Promise<void> => {
    for (const number of numbers)
      await client.create(pods, {
        apiVersion: 'v1',
        kind: 'Pod',
        metadata: { name: `p${number}`, namespace, labels },
        spec: { nodeName: 'n', containers: [{ name: 'c' }] },
        status: { phase: 'Running', podIP: `10.1.0.${number}`, podIPs: [{ ip: `10.1.0.${number}` }] },
      });
  };
  const listed = async (): Promise<readonly string[]> => {
    await clock.advance(300_000);
    const lists = [await client.list(endpoints), await client.list(endpointSlices)];
    return lists.map(
      (list) =>
        JSON.stringify(list)
          .match(/\bp\d\b/gu)
          ?.toSorted()
          .join() ?? '',
    );
  };
  await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n' } });
  await addPods(1, 2);
  const spec = { selector: labels, ipFamilies: ['IPv4'], ports: [{ port: 80 }] };
  await client.create(services, { apiVersion: 'v1', kind: 'Service', metadata: { name: 'a', namespace }, spec });
  t.strictSame(await listed(), ['p1,p2', 'p1,p2']);

  server.reactor = ({ path, body }, response) => {
    if (!path.includes('/endpoint') || !/"p[3-9]"/u.test(JSON.stringify(body ?? ''))) return false;
    const { status } = newForbidden(endpoints, 'a', 'the cluster is full');
    return response.writeHead(403, { 'content-type': 'application/json' }).end(JSON.stringify(status)).writableEnded;
  };
  await addPods(3, 4, 5, 6);
  await client.delete(pods, 'p1', { namespace });
  t.strictSame(await listed(), ['p2', 'p2']);

  server.reactor = undefined;
  await clock.advance(1_000_000);
  t.strictSame(await listed(), ['p2,p3,p4,p5,p6', 'p2,p3,p4,p5,p6']);
});
