import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { connect } from 'node:net';
import { nodes, services } from '@naru/api';
import { RestClient } from '@naru/client';
import { parseCidrFlag, parseFlags } from '@naru/component';
import { eventually, FakeApiServer, freePort, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import { pino } from 'pino';
import t from '@naru/testkit/tap';
import { flags, toOptions } from '../src/flags.ts';
import { writeFrame } from '../src/frames.ts';
import { start } from '../src/index.ts';
import { newQuery } from './exchange.ts';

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

await t.test("with --allowed-clients, only those ranges and the Nodes' addresses get a response", async (t) => {
  const parse = async (clients: string) =>
    await toOptions(
      parseFlags(flags, [...argv, '--hosts=a.test=192.0.2.7', `--allowed-clients=${clients}`]),
      testEnvironment(),
    );
  const { zone, allowedClients } = await parse('127.0.1.0/24');
  await using running = await start({ ...options, zone, allowedClients, service: undefined }, testEnvironment());
  const [port = 0] = running.ports;
  const askFrom = async (address: string, timeout = 10_000): Promise<readonly string[]> => {
    const resolver = new Resolver({ timeout, tries: 1 });
    resolver.setServers([`127.0.0.1:${port}`]);
    resolver.setLocalAddress(address);
    return await resolver.resolve4('a.test');
  };
  t.same(await askFrom('127.0.1.9'), ['192.0.2.7']);
  await t.rejects(askFrom('127.0.2.9', 100), { code: 'ETIMEOUT' });
  const socket = connect({ host: '127.0.0.1', port, localAddress: '127.0.2.9' });
  writeFrame(socket, newQuery('a.test'));
  await once(socket.resume(), 'close').catch(() => undefined);
  t.equal(socket.bytesRead, 0, 'a TCP connection is closed');
  const status = { addresses: [{ type: 'InternalIP', address: '127.0.2.9' }] };
  await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'worker' }, status });
  t.same(await eventually(async () => await askFrom('127.0.2.9', 100)), ['192.0.2.7']);
  await t.rejects(parse('127.0.1.0'), { name: 'UsageError', message: /must be a CIDR/u });
});

await t.test('with --allowed-clients, a server that cannot list the Nodes is not ready', async (t) => {
  api.reactor = ({ path }) => path.startsWith('/api/v1/nodes');
  t.teardown(() => (api.reactor = undefined));
  const healthz = { host: '127.0.0.1', port: await freePort() };
  const allowedClients = [parseCidrFlag('allowed-clients', '127.0.1.0/24')];
  await using _running = await start({ ...options, healthz, allowedClients, service: undefined }, testEnvironment());
  await settle();
  const response = await fetch(`http://127.0.0.1:${healthz.port}/readyz`);
  t.match([response.ok, await response.text()], [false, /informer-sync failed/u]);
});
