import { once } from 'node:events';
import { createServer } from 'node:net';
import { silentLogger } from '@naru/component';
import { eventually, freePort } from '@naru/testkit';
import t, { type Test } from 'tap';
import { Supervisor } from '../src/supervisor/supervisor.ts';

/** Supervises an API server that does not listen on `port`, and a client. */
async function supervise(t: Test, { port, listenWaitMs }: { readonly port: number; readonly listenWaitMs: number }) {
  const supervisor = new Supervisor({
    dataDir: t.testdir(),
    processes: (['apiserver', 'scheduler'] as const).map((role) => ({
      name: role,
      role,
      package: role,
      args: [],
      healthUrl: `http://127.0.0.1:${port}`,
    })),
    command: () => ['sleep', '600'],
    env: process.env,
    logger: silentLogger(),
    listenWaitMs,
  });
  const none = async (): Promise<never[]> => await Promise.resolve([]);
  await supervisor.start({ isHealthy: async () => await Promise.resolve(false), readyNodes: none, storeStatus: none });
  return supervisor;
}

const spawnedBy = (supervisor: Supervisor): readonly string[] =>
  supervisor.status().processes.flatMap(({ name, pid }) => (pid === undefined ? [] : name));

await t.test("the API's clients start once an API server listens", async (t) => {
  const port = await freePort();
  await using supervisor = await supervise(t, { port, listenWaitMs: Infinity });
  t.same(spawnedBy(supervisor), ['apiserver']);
  await using server = createServer((socket) => socket.destroy());
  await once(server.listen(port, '127.0.0.1'), 'listening');
  await t.resolves(eventually(() => spawnedBy(supervisor).includes('scheduler')));
});

await t.test("the API's clients start after a limited wait if no API server listens", async (t) => {
  await using supervisor = await supervise(t, { port: await freePort(), listenWaitMs: 50 });
  await t.resolves(eventually(() => spawnedBy(supervisor).includes('scheduler')));
});
