import { parseFlags } from '@naru/component';
import { eventually, FakeApiServer, freePort, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import { pino } from 'pino';
import t from '@naru/testkit/tap';
import { flags, toOptions } from '../src/flags.ts';
import { start } from '../src/index.ts';
import { UserspaceProxier } from '../src/userspace/userspace-proxier.ts';

const api = new FakeApiServer();
t.teardown(async () => await api[Symbol.asyncDispose]());
const argv = [`--master=${api.access.server}`, '--healthz-bind-address=127.0.0.1:0'];
const options = { ...(await toOptions(parseFlags(flags, argv), testEnvironment())), api: api.access };

await t.test('start logs each port, and disposal leaves no timer on the clock', async (t) => {
  const clock = new VirtualClock();
  const ports = new Map<string, number>();
  const write = (line: string): void => {
    const { msg, purpose, port } = JSON.parse(line) as { msg: string; purpose: string; port: number };
    if (msg === 'listening') ports.set(purpose, port);
  };
  {
    await using _running = await start(options, testEnvironment({ clock, logger: pino({}, { write }) }));
    await settle();
    t.ok(clock.pending > 0, 'the next sync is scheduled on the clock');
    t.same([...ports.keys()], ['health']);
  }
  t.equal(clock.pending, 0);
});

await t.test('/readyz passes only once the first sync is in effect', async (t) => {
  const applied = Promise.withResolvers<undefined>();
  const syncs = t.capture(UserspaceProxier.prototype, 'sync', async () => await applied.promise);
  const healthz = { host: '127.0.0.1', port: await freePort() };
  const status = async (): Promise<number> => (await fetch(`http://127.0.0.1:${healthz.port}/readyz`)).status;
  await using _running = await start({ ...options, healthz }, testEnvironment());
  await eventually(() => syncs.calls.length > 0);
  t.equal(await status(), 500);
  applied.resolve(undefined);
  t.equal(await status(), 200);
});
