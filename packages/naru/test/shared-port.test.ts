import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { freePort } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { sharedPortCheck } from '../src/process/shared-port.ts';

await t.test("a new process is not ready because of another process's socket that was not seen before", async (t) => {
  const port = await freePort();
  const spec = { healthUrl: `http://127.0.0.1:${port}/` };
  const isReady = await sharedPortCheck(spec, { sharers: 2, pid: process.pid, passes: async () => true });
  await using server = createServer().listen(port, '127.0.0.1');
  await once(server, 'listening');
  using starting = spawn('sleep', ['60'], { stdio: 'ignore' });
  await once(starting, 'spawn');
  t.equal(await isReady(starting.pid ?? 0), false);
  t.equal(await isReady(process.pid), true);
});
