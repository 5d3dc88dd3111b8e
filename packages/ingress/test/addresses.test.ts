import { endpointSlices, parseCidr, services } from '@naru/api';
import { RestClient } from '@naru/client';
import { parseFlags, silentLogger, systemClock, type Clock } from '@naru/component';
import { defaultRoute } from '@naru/node';
import { FakeApiServer, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { flags, toOptions } from '../src/flags.ts';
import { IngressListeners } from '../src/ingress-listeners.ts';
import type { Ports } from '../src/plan/model/route.ts';
import { loadBalancerStatus, sourceAddressFor } from '../src/plan/published-addresses.ts';
import { start } from '../src/server.ts';

const OWN = '192.0.2.1';

/** Listeners on a simulated host that refuses the ports, hosts and HOST:PORTs in `refused`. */
async function listenersOn(
  host: string,
  refused: ReadonlySet<number | string>,
  {
    publishedHttps,
    extraHosts = [OWN],
    code = 'EACCES',
  }: { publishedHttps?: number; extraHosts?: string[]; code?: string } = {},
) {
  const redirectPorts = new Map<string, () => Ports>();
  const listeners = new IngressListeners({
    http: { host, port: 6448 },
    https: { host, port: 6449 },
    extraHosts,
    publishedPorts: { http: undefined, https: publishedHttps },
    open: async (_scheme, address, ports) => {
      if ([address.port, address.host, `${address.host}:${address.port}`].some((each) => refused.has(each)))
        throw Object.assign(new Error('denied'), { code });
      redirectPorts.set(`${address.host}:${address.port}`, ports);
      return { port: address.port, [Symbol.asyncDispose]: async () => undefined };
    },
    logger: silentLogger(),
  });
  await listeners.start();
  const status = (ip: string): unknown => loadBalancerStatus([{ ip, ports: listeners.portsAt(ip) }]).ingress?.[0];
  return { listeners, redirectPorts, status };
}

const tcp = (...ports: readonly number[]): object[] => ports.map((port) => ({ port, protocol: 'TCP' }));

await t.test('the status and redirects carry the real ports until 80 and 443 can be bound', async (t) => {
  const refused = new Set([80, 443]);
  const { listeners, redirectPorts, status } = await listenersOn('127.0.0.1', refused);
  t.equal(await listeners.openStandardPorts(), false);
  t.strictSame(status(OWN), { ip: OWN, ports: tcp(6448, 6449) });
  refused.delete(80);
  t.equal(await listeners.openStandardPorts(), false);
  t.strictSame(status(OWN), { ip: OWN, ports: tcp(80, 6449) });
  t.same(redirectPorts.get(`${OWN}:80`)?.(), { http: 80, https: 6449 });
  refused.clear();
  t.equal(await listeners.openStandardPorts(), true);
  t.strictSame(status(OWN), { ip: OWN });
  t.same(redirectPorts.get(`${OWN}:80`)?.(), { http: 80, https: 443 });
  t.same(redirectPorts.get('127.0.0.1:6448')?.(), { http: 6448, https: 6449 });
  t.strictSame(status('127.0.0.1'), { ip: '127.0.0.1', ports: tcp(6448, 6449) });
  t.strictSame(status('198.51.100.1'), { ip: '198.51.100.1' }, 'the address of a load balancer in front');
});

await t.test('a wildcard bind address covers the extra addresses, and may be behind a port forward', async (t) => {
  const { listeners, redirectPorts, status } = await listenersOn('0.0.0.0', new Set(), { publishedHttps: 16_449 });
  t.same([...redirectPorts.keys()], ['0.0.0.0:6448', '0.0.0.0:6449']);
  await listeners.openStandardPorts();
  t.same([...redirectPorts.keys()].slice(2), [`${OWN}:80`, `${OWN}:443`]);
  t.same(redirectPorts.get('0.0.0.0:6448')?.(), { http: 6448, https: 16_449 });
  t.match(status('127.0.0.1'), { ports: tcp(80, 16_449) });
});

await t.test(
  'a wildcard takes ports 80 and 443, and leaves one that is partly taken to the other addresses',
  async (t) => {
    const refused = new Set([':::443']);
    const { listeners, status } = await listenersOn('::', refused, { extraHosts: [OWN, '::'] });
    t.equal(await listeners.openStandardPorts(), false);
    t.same(listeners.standardPorts, ['[::]:80', `${OWN}:443`]);
    t.strictSame(status(OWN), { ip: OWN });
    refused.clear();
    t.equal(await listeners.openStandardPorts(), true);
    t.same(listeners.standardPorts.at(-1), '[::]:443');
  },
);

await t.test('without IPv6 in the kernel, the wildcard is that of IPv4', async (t) => {
  const options = { extraHosts: ['::', OWN], code: 'EAFNOSUPPORT' };
  const { listeners, redirectPorts } = await listenersOn('::', new Set(['::']), options);
  t.equal(await listeners.openStandardPorts(), true);
  t.same([...redirectPorts.keys()], ['0.0.0.0:6448', '0.0.0.0:6449', '0.0.0.0:80', '0.0.0.0:443']);
});

await t.test('a status address of 0.0.0.0 stands for an address of the host, which is served', async (t) => {
  const argv = ['--master=http://127.0.0.1:1', '--publish-status-address=0.0.0.0', `--pod-network-address=${OWN}`];
  const expected = defaultRoute()?.address ?? OWN;
  t.match(await toOptions(parseFlags(flags, argv), testEnvironment()), {
    publishAddress: expected,
    extraBindAddresses: [expected],
  });
});

await t.test('only connections to pods come from the pod network address', async (t) => {
  const pods = ['10.244.0.0/16', 'fd00::/64'].flatMap((each) => parseCidr(each) ?? []);
  t.same(
    ['10.244.1.2', '198.51.100.1', 'fd00::2', 'db.example'].map((host) => sourceAddressFor(host, [OWN], pods)),
    [OWN, undefined, undefined, undefined],
  );
  t.equal(sourceAddressFor('fd00::2', [OWN, 'fd01::1'], pods), 'fd01::1');
});

await t.test('the proxy serves its pod network address, and keeps it in its EndpointSlice', async (t) => {
  await using api = new FakeApiServer();
  await using client = new RestClient(api.access);
  const startAt = async (address: string, clock: Clock = systemClock) => {
    const argv = ['--http-bind-address=127.0.0.1:0', '--https-bind-address=', '--healthz-bind-address='];
    const values = parseFlags(flags, [...argv, `--master=${api.access.server}`, `--pod-network-address=${address}`]);
    return await start(
      { ...(await toOptions(values, testEnvironment())), api: api.access },
      testEnvironment({ clock }),
    );
  };
  const namespace = 'kube-system';
  const slices = async () => (await client.list(endpointSlices, { namespace })).items;
  for (const address of ['127.0.0.2', '127.0.0.3']) {
    await using running = await startAt(address);
    await settle();
    const [slice, ...stale] = await slices();
    t.match(slice, {
      metadata: { labels: { 'app.kubernetes.io/name': 'naru-ingress' } },
      endpoints: [{ addresses: [address] }],
      ports: [{ name: 'http', port: running.httpPort }],
    });
    t.same(stale, []);
    t.equal((await fetch(`http://${address}:${running.httpPort}/`)).status, 404);
  }
  const clock = new VirtualClock();
  await using _running = await startAt('127.0.0.3', clock);
  await settle();
  await client.delete(endpointSlices, 'naru-ingress-127-0-0-3', { namespace });
  await clock.advance(1000);
  t.match(await slices(), [{ endpoints: [{ addresses: ['127.0.0.3'] }] }], 'a deleted slice is restored');
  t.equal((await client.get(services, 'naru-ingress', { namespace })).spec?.clusterIP, 'None');
  await t.rejects(startAt('nowhere'), /"--pod-network-address" flag: must be an IP address/u);
});
