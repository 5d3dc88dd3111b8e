import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { silentLogger } from '@naru/component';
import { ControlClient } from '../src/supervisor/control/control-client.ts';
import { ControlServer } from '../src/supervisor/control/control-server.ts';
import { lockDataDir } from '../src/supervisor/data-dir-lock.ts';
import { Supervisor } from '../src/supervisor/supervisor.ts';

await t.test('a data directory lock is exclusive, and removes a directory that stays empty', async (t) => {
  const parent = t.testdir();
  const dataDir = join(parent, 'a', 'b');
  {
    await using _lock = await lockDataDir(dataDir);
    await t.rejects(lockDataDir(dataDir, 50), { message: /is locked by another process, which does not answer/u });
  }
  t.strictSame(await readdir(parent), []);
  await using again = await lockDataDir(dataDir);
  t.not(again, undefined);
});

await t.test('a supervisor is found through its directory, whatever the length of the path', async (t) => {
  const dataDir = join(t.testdir(), 'x'.repeat(200));
  await using _lock = await lockDataDir(dataDir);
  const supervisor = new Supervisor({
    dataDir,
    processes: [],
    command: () => ['false'],
    env: {},
    logger: silentLogger(),
  });
  {
    await using server = new ControlServer({ supervisor, dataDir, env: {}, onStop: () => undefined });
    await server.start();
    t.ok(existsSync(join(dataDir, 'naru.sock')));
    t.equal((await new ControlClient(dataDir).status()).supervisorPid, process.pid);
    t.equal(await lockDataDir(dataDir), undefined);
  }
  t.strictSame(await readdir(dataDir), []);
  await t.rejects(new ControlClient(dataDir).status(), { name: 'NotRunningError' });
});
