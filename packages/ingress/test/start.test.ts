import { once } from 'node:events';
import { connect } from 'node:tls';
import { ingressClasses } from '@naru/api';
import { RestClient } from '@naru/client';
import { parseFlags } from '@naru/component';
import { FakeApiServer, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import { pino } from 'pino';
import t from '@naru/testkit/tap';
import { flags, toOptions } from '../src/flags.ts';
import { start } from '../src/index.ts';

const api = new FakeApiServer();
const client = new RestClient(api.access);
t.teardown(async () => await Promise.all([client[Symbol.asyncDispose](), api[Symbol.asyncDispose]()]));
const argv = [
  `--master=${api.access.server}`,
  '--http-bind-address=127.0.0.1:0',
  '--https-bind-address=127.0.0.1:0',
  '--publish-status-address=127.0.0.1',
  '--healthz-bind-address=127.0.0.1:0',
];
const options = { ...(await toOptions(parseFlags(flags, argv), testEnvironment())), api: api.access };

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
    t.ok(await client.get(ingressClasses, 'naru'));
    t.same([running.httpPort, running.httpsPort], [ports.get('http'), ports.get('https')]);
    t.same([...ports.keys()], ['http', 'https', 'health']);
  }
  t.equal(clock.pending, 0);
});

await t.test('the default certificate is valid after two years', async (t) => {
  const YEAR_MS = 365 * 86_400_000;
  const clock = new VirtualClock();
  await using running = await start(options, testEnvironment({ clock }));
  for (const servername of ['', 'unknown.test']) {
    clock.stepDate(1.01 * YEAR_MS);
    await clock.advance(5000);
    const socket = connect({ host: '127.0.0.1', port: running.httpsPort, servername, rejectUnauthorized: false });
    await once(socket, 'secureConnect');
    t.ok(Date.parse(socket.getPeerCertificate().valid_to) > clock.now());
    socket.destroy();
  }
});
