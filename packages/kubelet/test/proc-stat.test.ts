import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { readProcessStat } from '@naru/node/processes';
import t from '@naru/testkit/tap';
import { isAlive, killLeftovers } from '../src/runtime/process/proc-stat.ts';

await t.test('a process whose main thread has exited is alive while other threads run', async (t) => {
  const own = readProcessStat(process.pid) ?? assert.fail();
  const { readFileSync } = fs;
  const line = readFileSync('/proc/self/stat', 'utf8').replace(/\) \w /u, ') Z ');
  let alive;
  try {
    Object.assign(fs, { readFileSync: () => line });
    syncBuiltinESMExports();
    alive = isAlive(own);
  } finally {
    Object.assign(fs, { readFileSync });
    syncBuiltinESMExports();
  }
  t.equal(alive, true);
});

await t.test("a container's processes are found below a root directory whose name is not ASCII", async (t) => {
  const root = `/데이터/${process.pid}/root`;
  const child = spawn('sh', ['-c', 'echo; read line'], { env: { ...process.env, NARU_ROOT: root } });
  t.teardown(() => void child.kill());
  await once(child.stdout, 'data');
  t.equal(killLeftovers(undefined, `NARU_ROOT=${root}`), 1);
});
