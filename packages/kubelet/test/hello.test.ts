// The program of the hello image on the process runtime.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';

await t.test("$LOGBOOK stays inside the container's directory", async (t) => {
  const dir = t.testdir({ root: {} });
  const env = { NARU_ROOT: join(dir, 'root'), LOGBOOK: '../log', POD_NAME: 'ferry', PORT: '0' };
  const main = join(import.meta.dirname, '..', 'src', 'hello', 'main.ts');
  const hello = spawn(process.execPath, [main], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(hello, 'exit');
  await Promise.race([once(hello.stdout, 'data'), exited]);
  hello.kill('SIGKILL');
  await exited;
  t.strictSame(await readdir(dir), ['root']);
  t.equal(await readFile(join(dir, 'root', 'log'), 'utf8'), 'ferry was here\n');
});
