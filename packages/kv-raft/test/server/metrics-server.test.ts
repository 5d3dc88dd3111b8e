import { silentLogger } from '@naru/component';
import t from '@naru/testkit/tap';
import { startTestServer } from './test-server.ts';

await t.test('the metrics port serves no stored data', async (t) => {
  const ports = new Map<string, number>();
  const logger = silentLogger();
  logger.info = (fields: unknown) => {
    const { purpose, port } = fields as { readonly purpose?: string; readonly port: number };
    if (purpose !== undefined) ports.set(purpose, port);
  };
  await using server = await startTestServer({
    logger,
    listenMetrics: [{ host: '127.0.0.1', port: 0, tls: false }],
  });
  const all = JSON.stringify({ key: 'AA==', range_end: 'AA==' });
  const statusOf = async (base: string, path: string, body?: string): Promise<number> => {
    const answer = await fetch(base + path, body === undefined ? {} : { method: 'POST', body });
    await answer.arrayBuffer();
    return answer.status;
  };
  const metrics = `http://127.0.0.1:${ports.get('metrics') ?? 0}`;
  t.equal(await statusOf(metrics, '/metrics'), 200);
  t.equal(await statusOf(metrics, '/health'), 200);
  for (const path of ['/v3/kv/range', '/v3/kv/put', '/v3/maintenance/snapshot', '/v3/watch', '/v3/cluster/member/list'])
    t.equal(await statusOf(metrics, path, all), 404, path);
  t.equal(await statusOf(metrics, '/version'), 404);
  t.equal(await statusOf(server.url, '/v3/kv/range', all), 200);
});
