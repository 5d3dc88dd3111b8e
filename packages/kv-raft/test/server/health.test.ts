import { silentLogger } from '@naru/component';
import { EtcdClient } from '@naru/etcd-client';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { startInProcessServer, startTestServer, type TestServer } from './test-server.ts';

async function get(url: string): Promise<string> {
  const answer = await fetch(url);
  return `${answer.status} ${await answer.text()}`;
}

async function raise(server: TestServer, alarm: string, memberID = '1'): Promise<void> {
  const body = JSON.stringify({ action: 'ACTIVATE', alarm, memberID });
  await (await server.fetch('/v3/maintenance/alarm', body)).text();
}

for (const port of ['client', 'metrics'])
  await t.test(`the ${port} port answers probes as etcd 3.6 does`, async (t) => {
    let base = '';
    const logger = silentLogger();
    logger.info = (fields: unknown) => {
      const listening = fields as { readonly purpose?: string; readonly port: number };
      if (listening.purpose === port) base = `http://127.0.0.1:${listening.port}`;
    };
    const listenMetrics = [{ host: '127.0.0.1', port: 0, tls: false }];
    // The clock stands still, so that the leader does not clear the alarms.
    await using server = await startTestServer({ logger, listenMetrics, clock: new VirtualClock() });
    const expect = async (state: string, answers: Readonly<Record<string, string>>): Promise<void> => {
      for (const [path, answer] of Object.entries(answers))
        t.equal(await get(base + path), answer, `${state}: ${path}`);
    };
    const healthy = '200 {"health":"true"}';
    await expect('healthy', {
      '/health': healthy,
      '/livez': '200 ok\n',
      '/livez?verbose': '200 [+]serializable_read ok\nok\n',
      '/livez/serializable_read': '200 ok\n',
      '/readyz?verbose=true&exclude=non_learner&exclude=data_corruption&exclude=absent':
        '200 [+]serializable_read ok\n[+]linearizable_read ok\nok\n',
      '/readyz/non_learner?verbose': '200 [+]non_learner ok\nok\n',
      '/livez/linearizable_read': '404 Not Found\n',
    });
    const posted = await fetch(`${base}/readyz`, { method: 'POST' });
    t.same([posted.status, posted.headers.get('allow'), await posted.text()], [405, 'GET', 'Method Not Allowed\n']);

    server.consensus.failWith = 'timeout';
    await expect('reads time out', {
      '/health': '503 {"health":"false","reason":"RANGE ERROR:etcdserver: request timed out"}\n',
    });
    server.consensus.hasLeader = false;
    await expect('no quorum', {
      '/health': '503 {"health":"false","reason":"RAFT NO LEADER"}\n',
      '/health?serializable=true': healthy,
      '/livez': '200 ok\n',
      '/readyz':
        '503 [+]data_corruption ok\n[+]serializable_read ok\n[-]linearizable_read failed: etcdserver: request timed out\n[+]non_learner ok\n\n',
      '/readyz?exclude=linearizable_read': '200 ok\n',
    });
    server.consensus.failWith = undefined;
    server.consensus.hasLeader = true;

    await raise(server, 'NOSPACE');
    await expect('full', {
      '/health?serializable=true': '503 {"health":"false","reason":"ALARM NOSPACE"}\n',
      '/health?exclude=NOSPACE': healthy,
      '/readyz': '200 ok\n',
    });
    await raise(server, 'CORRUPT');
    await expect('corrupt', {
      '/health?exclude=NOSPACE': '503 {"health":"false","reason":"ALARM CORRUPT"}\n',
      '/health?exclude=NOSPACE&exclude=CORRUPT': healthy,
      '/livez': '200 ok\n',
      '/readyz/data_corruption': '503 [-]data_corruption failed: alarm activated: CORRUPT\n\n',
      '/readyz?exclude=data_corruption': '200 ok\n',
    });
    const metrics = await get(`${base}/metrics`);
    t.match(metrics, /^etcd_server_healthcheck\{type="readyz",name="data_corruption"\} 0$/mu);
    t.match(metrics, /^etcd_server_healthchecks_total\{type="readyz",name="data_corruption",status="error"\} 1$/mu);
    t.match(metrics, /^etcd_server_health_failures 4$/mu);
  });

await t.test('an empty store reports a size above zero', async (t) => {
  await using server = await startTestServer();
  await using client = new EtcdClient({ endpoints: [server.url] });
  t.match(await client.status(), { dbSize: 4096, dbSizeInUse: 4096 });
  t.match(await get(`${server.url}/metrics`), /^etcd_mvcc_db_total_size_in_bytes 4096$/mu);
  await client.put({ key: Buffer.from('a'), value: Buffer.alloc(10_000) });
  t.equal((await client.status()).dbSize, server.machine.store.sizeBytes);
});

await t.test('the leader disarms the NOSPACE alarm of a removed member', async (t) => {
  const clock = new VirtualClock();
  await using server = await startInProcessServer({ clock });
  await raise(server, 'NOSPACE', '12345');
  t.equal(server.machine.alarms.length, 1);
  await clock.advance(5000);
  t.same(server.machine.alarms, []);
});
