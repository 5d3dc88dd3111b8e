import type { Service } from '@naru/api';
import t from '@naru/testkit/tap';
import { reachableApiService } from '../src/plan/api-endpoint.ts';

const kubernetes: Service = {
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'kubernetes', namespace: 'default' },
  spec: { clusterIP: '127.13.0.1', ports: [{ name: 'https', port: 443 }] },
};

await t.test('pods get the API server’s own address only if port 443 cannot be bound', (t) => {
  const cases = [
    ['https://127.0.0.1:6443', 1024, '127.0.0.1', 6443],
    ['https://[::1]:6443', 1024, '::1', 6443],
    ['https://api.example', 1024, 'api.example', 443],
    ['https://127.0.0.1:6443', 443, '127.13.0.1', 443],
    ['https://127.0.0.1:6443', 0, '127.13.0.1', 443],
    ['http://127.0.0.1:8080', 1024, '127.13.0.1', 443],
  ] as const;
  for (const [server, lowestBindablePort, clusterIP, port] of cases)
    t.same(reachableApiService(kubernetes, { server, lowestBindablePort }).spec, {
      clusterIP,
      ports: [{ name: 'https', port }],
    });
  t.equal(reachableApiService(kubernetes, undefined), kubernetes, 'other runtimes keep the ClusterIP');
  t.end();
});
