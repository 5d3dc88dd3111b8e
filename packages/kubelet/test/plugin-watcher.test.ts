import { mkdtempSync, rmSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { silentLogger } from '@naru/component';
import { eventually, VirtualClock } from '@naru/testkit';
import { GrpcServer } from '../src/grpc/grpc-server.ts';
import { PluginWatcher, type PluginHandler } from '../src/plugins/plugin-watcher.ts';

const service = { proto: 'plugin-registration-v1.proto', package: 'pluginregistration', name: 'Registration' };

/** A watcher whose handler logs `+NAME` and `-NAME`, and then awaits `onCall`. */
function watching(onCall: (call: string) => Promise<void> | void = () => undefined) {
  const dir = mkdtempSync(join(tmpdir(), 'plugins-'));
  const [clock, stop] = [new VirtualClock(), new AbortController()];
  const calls: string[] = [];
  const log = async (call: string): Promise<void> => {
    calls.push(call);
    await onCall(call);
  };
  const Test: PluginHandler = {
    register: async ({ name }) => await log(`+${name}`),
    deregister: async (name) => await log(`-${name}`),
  };
  const watcher = new PluginWatcher({ dir, handlers: { Test }, clock, logger: silentLogger(), signal: stop.signal });
  return {
    dir,
    clock,
    calls,
    scan: async () => await watcher.scanOnce(),
    listen: async (name: string, NotifyRegistrationStatus = (): object => ({})) =>
      await GrpcServer.listen(join(dir, name), service, {
        GetInfo: () => ({ type: 'Test', name }),
        NotifyRegistrationStatus,
      }),
    [Symbol.dispose]() {
      stop.abort();
      rmSync(dir, { recursive: true });
    },
  };
}

await t.test('a new socket is registered again even if it has the inode of the old one', async (t) => {
  using plugins = watching();
  await using _plugin = await plugins.listen('a');
  await plugins.scan();
  await plugins.scan();
  t.same(plugins.calls, ['+a']);
  // Whether an inode is reused depends on the file system. If it is, only the times differ.
  utimesSync(join(plugins.dir, 'a'), 1, 1);
  await plugins.scan();
  t.same(plugins.calls, ['+a', '-a', '+a']);
});

await t.test('a registration that hangs delays no other, and is undone if its socket has gone', async (t) => {
  const hung = Promise.withResolvers<void>();
  using plugins = watching(async (call) => (call === '+a' ? await hung.promise : undefined));
  await using _a = await plugins.listen('a');
  await using _b = await plugins.listen('b');
  void plugins.scan();
  await eventually(() => plugins.calls.length === 2);
  rmSync(join(plugins.dir, 'a'));
  void plugins.scan();
  hung.resolve();
  await eventually(() => plugins.calls.length === 3);
  t.equal(plugins.calls[2], '-a');
});

await t.test('a plugin that cannot be notified is deregistered, and retried with backoff', async (t) => {
  using plugins = watching();
  await using _plugin = await plugins.listen('a', () => {
    if (plugins.calls.length < 5) throw new Error('not yet');
    return {};
  });
  for (const [ms, expected] of [
    [0, '+a-a'],
    [500, '+a-a+a-a'],
    [999, '+a-a+a-a'],
    [1, '+a-a+a-a+a'],
  ] as const) {
    await plugins.clock.advance(ms);
    await plugins.scan();
    t.equal(plugins.calls.join(''), expected);
  }
});

await t.test('a failed deregistration is retried, and delays no other plugin', async (t) => {
  using plugins = watching((call) => {
    if (call === '-a') throw new Error('the API server is down');
  });
  await using _a = await plugins.listen('a');
  await plugins.scan();
  rmSync(join(plugins.dir, 'a'));
  await using _b = await plugins.listen('b');
  await plugins.scan();
  await plugins.clock.advance(500);
  t.same(plugins.calls, ['+a', '-a', '+b', '-a']);
});
