import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { eventually, testEnvironment } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ComponentHost, type Programs } from '../src/compact/component-host.ts';
import type { ExitMessage } from '../src/compact/messages.ts';

const dir = mkdtempSync(join(tmpdir(), 'naru-component-host-'));
t.teardown(() => rmSync(dir, { recursive: true }));

function newHost() {
  const events: string[] = [];
  const exits: ExitMessage[] = [];
  const failure = Promise.withResolvers<never>();
  const program = (name: string): Programs[string] => ({
    name,
    description: name,
    flags: {},
    start: async () =>
      await Promise.resolve({
        failed: failure.promise,
        async [Symbol.asyncDispose]() {
          events.push(`${name} stops`);
          await nextTurn();
          events.push('stopped');
        },
      }),
  });
  const programs = Object.fromEntries(['kv-raft', 'apiserver', 'scheduler'].map((name) => [name, program(name)]));
  const host = new ComponentHost(programs, testEnvironment(), (exit) => exits.push(exit));
  const start = (name: string, ...args: string[]): void =>
    host.start({ type: 'start', name, package: name, args, logFile: join(dir, name) });
  return { host, start, events, exits, failure };
}

await t.test('a component with an invalid flag exits alone, and can start again', async (t) => {
  const { host, start, events, exits } = newHost();
  start('kv-raft');
  start('scheduler', '--wrong');
  await eventually(() => exits.length === 1);
  t.match(readFileSync(join(dir, 'scheduler'), 'utf8'), /unknown flag: --wrong/u);
  start('scheduler');
  host.stop({ name: 'scheduler', signal: 'SIGTERM' });
  await eventually(() => exits.length === 2);
  t.same(exits, [
    { name: 'scheduler', status: 2 },
    { name: 'scheduler', status: 0 },
  ]);
  t.same(events, ['scheduler stops', 'stopped']);
});

await t.test('a component that fails while running fails the host', async (t) => {
  const { host, start, failure } = newHost();
  start('kv-raft');
  failure.reject(new Error('EIO'));
  await t.rejects(host.failed, { message: 'kv-raft failed', cause: { message: 'EIO' } });
});

await t.test('disposal stops the clients, then the API server, then the store', async (t) => {
  const { host, start, events } = newHost();
  for (const name of ['apiserver', 'kv-raft', 'scheduler']) start(name);
  await host[Symbol.asyncDispose]();
  t.same(events, ['scheduler stops', 'stopped', 'apiserver stops', 'stopped', 'kv-raft stops', 'stopped']);
});
