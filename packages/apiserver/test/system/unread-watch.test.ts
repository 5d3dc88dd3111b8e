// The real size of a watch's queue. ../cache/watch-cache.test.ts overflows a small one.
import { once } from 'node:events';
import t from '@naru/testkit/tap';
import { ApiFixture, startVirtualStore } from '../api-fixture.ts';

const configMaps = '/api/v1/namespaces/default/configmaps';

await t.test('a watch that is not read is closed when its queue is full', async (t) => {
  await using store = await startVirtualStore();
  await using api = await ApiFixture.start(store);
  const watcher = api.connect();
  watcher.write(
    `GET ${configMaps}?watch=true&resourceVersion=0 HTTP/1.1\r\nhost: x\r\nauthorization: Bearer admin\r\n\r\n`,
  );
  await once(watcher, 'readable');
  await api.request('POST', configMaps, { body: { metadata: { name: 'busy' }, data: {} } });
  // The queue holds 32 MiB of events.
  const text = 'x'.repeat(900_000);
  const hasEnded = async (): Promise<boolean> => {
    const metrics = await api.request('GET', '/metrics');
    const running = /^apiserver_longrunning_requests\{[^}]*verb="WATCH"[^}]*resource="configmaps"[^}]*\} (\d+)$/mu.exec(
      metrics.text,
    );
    return running?.[1] === '0';
  };
  for (let i = 0; i < 40; i++) {
    const body = { metadata: { name: 'busy' }, data: { text: `${i}${text}` } };
    const written = await api.request('PUT', `${configMaps}/busy`, { body });
    if (written.status !== 200) throw new Error(written.text);
  }
  await store.clock.advance(10_000);
  t.ok(await hasEnded(), 'the watch has ended');
  watcher.resume();
  if (!watcher.closed) await once(watcher, 'close');
});
