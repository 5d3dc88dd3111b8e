import { apiServices } from '@naru/api';
import { RestClient } from '@naru/client';
import { FakeApiServer, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import { pino } from 'pino';
import t from '@naru/testkit/tap';
import { start } from '../src/index.ts';

const api = new FakeApiServer();
const client = new RestClient(api.access);
t.teardown(async () => await Promise.all([client[Symbol.asyncDispose](), api[Symbol.asyncDispose]()]));
const loopback = { host: '127.0.0.1', port: 0 };
const options = {
  api: api.access,
  address: loopback,
  advertiseAddress: '127.0.0.1',
  resolutionMs: 15_000,
  insecureKubelets: false,
  healthz: loopback,
};

await t.test('start logs each port, and disposal leaves no timer on the clock', async (t) => {
  const clock = new VirtualClock();
  const ports = new Map<string, number>();
  const write = (line: string): void => {
    const { msg, purpose, port } = JSON.parse(line) as { msg: string; purpose: string; port: number };
    if (msg === 'listening') ports.set(purpose, port);
  };
  {
    await using running = await start(options, testEnvironment({ clock, logger: pino({}, { write }) }));
    await settle();
    t.ok(await client.get(apiServices, 'v1beta1.metrics.k8s.io'));
    t.equal(running.port, ports.get('api'));
    t.ok(clock.pending > 0, 'the next scrape is scheduled on the clock');
    t.same([...ports.keys()], ['api', 'health']);
  }
  t.equal(clock.pending, 0);
});
