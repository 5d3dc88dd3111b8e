import { silentLogger } from '@naru/component';
import { eventually } from '@naru/testkit';
import t from 'tap';
import { Supervisor } from '../src/supervisor/supervisor.ts';

await t.test("the API's clients wait for a server to listen, but not for ever", async (t) => {
  await using supervisor = new Supervisor({
    dataDir: t.testdir(),
    // Nothing can listen on port 0.
    processes: (['apiserver', 'scheduler'] as const).map((role) => ({
      name: role,
      role,
      package: role,
      args: [],
      healthUrl: 'http://127.0.0.1:0',
    })),
    command: () => ['sleep', '600'],
    env: process.env,
    logger: silentLogger(),
  });
  const none = async (): Promise<never[]> => await Promise.resolve([]);
  const spawned = (): readonly string[] =>
    supervisor.status().processes.flatMap(({ name, pid }) => (pid === undefined ? [] : name));
  await supervisor.start({ isHealthy: async () => await Promise.resolve(false), readyNodes: none, storeStatus: none });
  t.same(spawned(), ['apiserver']);
  await t.resolves(eventually(() => spawned().includes('scheduler')));
});
