import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { freePort } from '@naru/testkit';
import t from '@naru/testkit/tap';

await t.test('the program of naru.dev/hello serves IPv4 and IPv6', async (t) => {
  const port = await freePort();
  const program = join(import.meta.dirname, '..', '..', 'images', `hello-${process.arch}`);
  const hello = spawn(program, { env: { PORT: String(port) }, stdio: ['ignore', 'pipe', 'inherit'] });
  t.teardown(() => void hello.kill('SIGKILL'));
  await once(hello.stdout, 'data');
  for (const host of ['127.0.0.1', '[::1]'])
    t.equal(await (await fetch(`http://${host}:${port}/healthz`)).text(), 'ok\n', host);
});
