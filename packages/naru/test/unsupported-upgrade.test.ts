import { once } from 'node:events';
import { readdir } from 'node:fs/promises';
import { createServer } from 'node:http';
import t from '@naru/testkit/tap';
import { controlSocketAddress } from '../src/supervisor/control/control-socket.ts';
import { runNaru } from './run-command.ts';

const options = { skip: process.platform !== 'linux' && 'a rolling upgrade requires Linux' };

for (const version of [undefined, '0.1.0', '0.2.0 (65c707a0)'])
  await t.test(`a running supervisor with the version ${version} is left alone`, options, async (t) => {
    const cwd = t.testdir();
    const requests = new Set<string>();
    using address = controlSocketAddress(cwd);
    await using supervisor = createServer(({ method, url }, response) => {
      requests.add(`${method} ${url}`);
      response.end(JSON.stringify({ version, processes: [] }));
    }).listen(address.path);
    await once(supervisor, 'listening');
    await t.rejects(runNaru(['upgrade', `--data-dir=${cwd}`], { cwd }), /from 0\.2\.0 or older; run `\S+ down /u);
    t.match(await runNaru(['up', `--data-dir=${cwd}`], { cwd }), { status: 1, output: /is already running/u });
    t.strictSame([...requests], ['GET /status']);
    t.strictSame(await readdir(cwd), ['naru.sock']);
  });
