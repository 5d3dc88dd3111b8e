import type { Stored } from '@naru/api';
import t from '@naru/testkit/tap';
import { summarize } from '../src/model/summaries.ts';

await t.test('a Service shows the addresses that a client can connect to', async (t) => {
  const ports = [{ port: 80, targetPort: 8080 }];
  for (const [spec, type, address] of [
    [{ clusterIP: '10.96.0.7', ports }, 'ClusterIP', '10.96.0.7:80'],
    [{ clusterIP: 'fd00::7', ports }, 'ClusterIP', '[fd00::7]:80'],
    [{ clusterIP: 'None', ports }, 'Headless', 'web.shop:8080'],
    [{ clusterIP: 'None' }, 'Headless', 'web.shop'],
  ] as const) {
    const service = { kind: 'Service', metadata: { name: 'web', namespace: 'shop' }, spec };
    t.match(summarize(service as unknown as Stored), { type, addresses: [address] });
  }
});
