import { parseFlags } from '@naru/component';
import { FakeApiServer, freePort, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import { pino } from 'pino';
import t from '@naru/testkit/tap';
import { flags, toOptions } from '../src/flags.ts';
import { start } from '../src/index.ts';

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

await t.test('/readyz passes once the informers have synced', async (t) => {
  const healthz = { host: '127.0.0.1', port: await freePort() };
  await using _running = await start({ ...options, healthz }, testEnvironment());
  await settle();
  t.equal((await fetch(`http://127.0.0.1:${healthz.port}/readyz`)).status, 200);
});
