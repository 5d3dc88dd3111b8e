import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { silentLogger } from '@naru/component';
import { eventually, freePort } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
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
  await supervisor.start({
    isHealthy: async () => await Promise.resolve(false),
    whyUnhealthy: async () => await Promise.resolve('down'),
    readyNodes: none,
    storeStatus: none,
  });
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

await t.test('an API server listens at once, unless it starts beside a running one', slow, async (t) => {
  const healthUrl = `http://127.0.0.1:${await freePort()}`;
  await using supervisor = new Supervisor({
    dataDir: t.testdir(),
    processes: ['a', 'b'].map((name) => ({ name, role: 'apiserver', package: 'apiserver', args: [], healthUrl })),
    command: () => ['sh', '-c', 'echo "[$*]"; exec sleep 600', 'sh'],
    env: process.env,
    logger: silentLogger(),
  });
  const none = async (): Promise<never[]> => await Promise.resolve([]);
  await supervisor.start({
    // The port is healthy, but a successor never answers on it.
    isHealthy: async (_, pid) => await Promise.resolve(pid === undefined),
    whyUnhealthy: async () => await Promise.resolve('down'),
    readyNodes: none,
    storeStatus: none,
  });
  /** The arguments of the `count`th start of `a`. */
  const argsOfStart = async (count: number): Promise<string> =>
    await eventually(
      () => readFileSync(supervisor.processes.logFile('a'), 'utf8').match(/\[.*\]/gu)?.[count - 1] ?? false,
    );
  const running = async (): Promise<unknown> =>
    await eventually(() => supervisor.status().processes.every(({ state }) => state === 'running'));
  t.equal(await argsOfStart(1), '[]', 'the first start');
  await running();
  process.kill(supervisor.status().processes[0]?.pid ?? Number.NaN, 'SIGKILL');
  t.equal(await argsOfStart(2), '[--listen-when-ready]', 'after a crash');
  await running();
  await supervisor.control.kill('b');
  await t.rejects(supervisor.control.replace('a', 1000), /the old process keeps running/u);
  t.equal(await argsOfStart(3), '[--listen-when-ready]', 'beside its predecessor');
  await supervisor.control.kill('a');
  await supervisor.control.restart('a');
  t.equal(await argsOfStart(4), '[]', 'alone');
});
