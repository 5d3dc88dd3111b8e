// A kube-proxy whose PATH has only the test's scripts, so that no test changes the machine's firewall. PATH is never restored, since
// a late call would reach the real programs: that is why these tests have a process of their own.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { RestClient } from '@naru/client';
import { parseFlags } from '@naru/component';
import { FakeApiServer, FastForwardClock, testEnvironment } from '@naru/testkit';
import { pino } from 'pino';
import type { Test } from '@naru/testkit/tap';
import { flags, toOptions } from '../../src/flags.ts';
import { start } from '../../src/server.ts';

/** The scripts run in one directory, and log their name and first argument to its file `calls`. */
export async function scriptedProxy(t: Test, scripts: Readonly<Record<string, string>>) {
  const stack = new AsyncDisposableStack();
  t.teardown(async () => await stack.disposeAsync());
  const bin = await mkdtemp(join(tmpdir(), 'naru-proxy-programs-'));
  stack.defer(async () => await rm(bin, { recursive: true, maxRetries: 5 }));
  for (const [name, body] of Object.entries(scripts))
    await writeFile(join(bin, name), `#!/bin/sh\ncd ${bin}\necho ${name} "$1" >> calls\n${body}\n`, { mode: 0o755 });
  process.env['PATH'] = bin;
  const api = stack.use(new FakeApiServer());
  const clock = new FastForwardClock();
  const logs: Record<string, unknown>[] = [];
  const logger = pino({}, { write: (line) => logs.push(JSON.parse(line) as Record<string, unknown>) });
  return {
    api,
    client: stack.use(new RestClient(api.access)),
    clock,
    logs,
    read: async (name: string) => await readFile(join(bin, name), 'utf8').catch(() => ''),
    write: async (name: string, text: string) => await writeFile(join(bin, name), text),
    remove: async (name: string) => await rm(join(bin, name)),
    status: async (path: string): Promise<number> => {
      const port = Number(logs.find(({ purpose }) => purpose === 'health')?.['port']);
      return (await fetch(`http://127.0.0.1:${port}${path}`)).status;
    },
    async start(...args: readonly string[]): Promise<void> {
      const argv = [
        `--master=${api.access.server}`,
        '--hostname-override=node-1',
        '--healthz-bind-address=127.0.0.1:0',
      ];
      const environment = testEnvironment({ clock, logger });
      const options = await toOptions(parseFlags(flags, [...argv, ...args]), environment);
      stack.use(await start({ ...options, api: api.access }, environment));
    },
  };
}
