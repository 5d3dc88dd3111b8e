import t from '@naru/testkit/tap';
import { configMaps, secrets, type Resource } from '@naru/api';
import { LoopStarter, SYNC_WAIT_MS } from '../src/loop-starter.ts';
import { Running } from './running.ts';

await t.test('a resource that cannot be listed holds back only the controllers that need it', async (t) => {
  await using running = await Running.start(() => []);
  running.server.reactor = ({ path }, response) =>
    path === '/api/v1/secrets' && response.writeHead(500).end().writableEnded;
  const started: string[] = [];
  const starter = new LoopStarter(running.context);
  for (const resource of [secrets, configMaps] as readonly Resource[])
    starter.add(({ informers }) => {
      informers.informer(resource);
      return { start: () => started.push(resource.resource), [Symbol.asyncDispose]: async () => {} };
    });
  const starting = starter.start(new AbortController().signal);
  await running.clock.advance(SYNC_WAIT_MS);
  t.strictSame(started, ['configmaps']);
  running.server.reactor = undefined;
  await running.clock.advance(30_000);
  await starting;
  t.strictSame(started, ['configmaps', 'secrets']);
});
