import { Resolver } from 'node:dns/promises';
import { services } from '@naru/api';
import { RestClient } from '@naru/client';
import { parseFlags, silentLogger } from '@naru/component';
import { FakeApiServer, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import { pino } from 'pino';
import t from '@naru/testkit/tap';
import { flags, toOptions } from '../src/flags.ts';
import { start, startDns } from '../src/index.ts';

const api = new FakeApiServer();
const client = new RestClient(api.access);
t.teardown(async () => await Promise.all([client[Symbol.asyncDispose](), api[Symbol.asyncDispose]()]));
const argv = [
  `--master=${api.access.server}`,
  '--bind-address=127.0.0.1',
  '--port=0',
  '--cluster-ip=10.96.0.10',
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
    t.ok(await client.get(services, 'kube-dns', { namespace: 'kube-system' }));
    t.same(running.ports, [ports.get('dns')]);
    t.same([...ports.keys()], ['dns', 'health']);
  }
  t.equal(clock.pending, 0);
});

await t.test('the names of --hosts are answered without an upstream resolver', async (t) => {
  const withHosts = async (hosts: string) =>
    await toOptions(parseFlags(flags, [...argv, `--hosts=${hosts}`]), testEnvironment());
  const { zone } = await withHosts('Both.test=192.0.2.7,both.test=fd00::7,named.test=localhost');
  await using running = await start({ ...options, zone, service: undefined }, testEnvironment());
  const resolver = new Resolver();
  resolver.setServers([`127.0.0.1:${running.ports[0]}`]);
  t.strictSame(await resolver.resolve4('BOTH.test'), ['192.0.2.7']);
  t.strictSame(await resolver.resolve6('both.test'), ['fd00::7']);
  t.strictSame(await resolver.resolve4('named.test'), ['127.0.0.1']);
  await t.rejects(resolver.resolve6('named.test'), { code: 'ENODATA' });
  await t.rejects(resolver.resolve4('other.test'), { code: 'EREFUSED' });
  for (const invalid of ['a.test', 'a.test=', 'a.test=1.2.3', 'a.test=b c', 'a.cluster.local=192.0.2.7'])
    await t.rejects(withHosts(invalid), { name: 'UsageError' }, invalid);
});

await t.test('the deprecated startDns takes the logger in its options', async (t) => {
  await using running = await startDns({ ...options, logger: silentLogger() }, new AbortController().signal);
  t.ok(running.ports[0]);
});
