// When and how the kernel modes write their rules. Scripts stand in for nft and conntrack.
import { endpointSlices, events, services, type Service } from '@naru/api';
import { eventually } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t, { type Test } from '@naru/testkit/tap';
import { newService, newSlice } from '../fixtures.ts';
import { scriptedProxy } from './scripted-proxy.ts';

const namespace = 'default';
const HOUR_MS = 3_600_000;

/** nft refuses input that matches the file `refused`; conntrack waits while `blocked` exists. */
const scripts = {
  nft: `for input; do :; done
if [ -f refused ] && [ -f "$input" ] && /bin/grep -qf refused "$input"; then echo 'Error: not supported' >&2; exit 1; fi
case $1 in -f) /bin/cat "$input" >> rules;; -j) echo '{}';; esac`,
  conntrack: `case $1 in -L) while [ -f blocked ]; do /bin/sleep 0.1; done; /bin/cat flows;; *) /bin/cat >> deleted;; esac`,
  'iptables-save': '',
};

async function setUp(test: Test) {
  const proxy = await scriptedProxy(test, scripts);
  const { client } = proxy;
  return {
    ...proxy,
    hasRule: (text: string) => async () => (await proxy.read('rules')).includes(text),
    start: async (...args: readonly string[]) => await proxy.start('--proxy-mode=nftables', ...args),
    async add(name: string, spec: NonNullable<Service['spec']>) {
      const ports = (spec.ports ?? [{}]).map((port) => ({ ...port, port: 8080 }));
      await client.create(endpointSlices, newSlice([{ address: '10.244.0.4' }], { service: name, ports }), {
        namespace,
      });
      await client.create(services, newService(spec, name), { namespace });
    },
  };
}

for (const resource of ['services', 'endpointslices', 'nodes'])
  await t.test(
    `no rule is written or removed until ${resource} are listed`,
    resource === 'services' ? {} : slow,
    async (t) => {
      const node = await setUp(t);
      let refusals = 0;
      let isDown = true;
      node.api.reactor = ({ path }, response) => {
        if (!isDown || !path.endsWith(`/${resource}`)) return false;
        refusals++;
        response.writeHead(503).end();
        return true;
      };
      // The periodic sync fires several times between the refusals. With a period of 10 ms, a sync that takes 20 ms would fail /readyz.
      const after = node.clock.after.bind(node.clock);
      node.clock.after = (ms, fn) => after(ms === HOUR_MS ? 10 : ms, fn);
      await node.start('--iptables-sync-period=1h');
      await eventually(() => refusals >= 5);
      node.clock.skip(3 * HOUR_MS);
      t.same(
        [
          /kube-proxy|iptables/u.test((await node.read('rules')) + (await node.read('calls'))),
          await node.status('/readyz'),
          await node.status('/healthz'),
        ],
        [false, 500, 200],
      );
      isDown = false;
      // The rules of other modes are looked up after the first write.
      await eventually(async () => (await node.read('calls')).includes('iptables-save'));
      t.match(
        await node.read('rules'),
        /^delete table ip kube-proxy$/mu,
        'stale rules are removed even without any Service',
      );
      await t.resolves(eventually(async () => (await node.status('/readyz')) === 200));
    },
  );

await t.test('failing syncs fail /readyz at once, and /healthz and /livez after two sync periods', async (t) => {
  const node = await setUp(t);
  const statuses = async () => await Promise.all(['/readyz', '/healthz', '/livez'].map(node.status));
  await node.start();
  await eventually(async () => (await node.status('/readyz')) === 200);
  await node.write('refused', 'kube-proxy');
  await node.add('a', { clusterIP: '10.96.0.1' });
  await eventually(async () => (await node.status('/readyz')) === 500);
  t.same(await statuses(), [500, 200, 200]);
  node.clock.skip(60_000);
  t.same(await statuses(), [500, 503, 503]);
  await node.remove('refused');
  await eventually(node.hasRule('10.96.0.1'));
  await eventually(async () => (await statuses()).join() === '200,200,200');
});

await t.test('a Service whose rules the kernel refuses is left out and reported', async (t) => {
  const node = await setUp(t);
  await node.write('refused', 'l4proto sctp');
  for (const i of [1, 2, 3, 4, 5])
    await node.add(`s${i}`, { clusterIP: `10.96.0.${i}`, ports: [{ port: 80, protocol: i === 4 ? 'SCTP' : 'TCP' }] });
  await node.start();
  await eventually(async () => (await node.status('/readyz')) === 200);
  t.same(new Set((await node.read('rules')).match(/(?<=10\.96\.0\.)\d/gu)), new Set(['1', '2', '3', '5']));
  await eventually(async () => (await node.client.list(events)).items.length > 0);
  t.match((await node.client.list(events)).items, [
    { reason: 'FailedToSyncRules', involvedObject: { name: 's4' }, message: /not supported/u },
  ]);
});

await t.test('the flows of 500 UDP ports are deleted in one batch, which delays no rule', slow, async (t) => {
  const node = await setUp(t);
  const ports = Array.from({ length: 500 }, (_, i) => ({ name: `p${i}`, protocol: 'UDP', port: 10_000 + i }));
  const flow = (to: string, port: number, from: string, fromPort: number): string =>
    `udp      17 29 src=192.0.2.2 dst=${to} sport=5 dport=${port} src=${from} dst=192.0.2.2 sport=${fromPort} dport=5 mark=0\n`;
  const flows = ports.flatMap(({ port }) => [
    flow('10.96.0.50', port, '10.244.0.9', 8080),
    flow('10.96.0.50', port, '10.244.0.4', 8080),
    flow('203.0.113.1', port, '203.0.113.1', port),
  ]);
  await node.write('flows', flows.join(''));
  await node.write('blocked', '');
  await node.add('media', { clusterIP: '10.96.0.50', ports });
  await node.start();
  await eventually(async () => (await node.read('calls')).includes('conntrack'));
  await node.add('other', { clusterIP: '10.96.0.77' });
  await eventually(node.hasRule('10.96.0.77'));
  await node.remove('blocked');
  await eventually(async () =>
    (await node.read('deleted')).includes('10499 --reply-src 10.244.0.9 --reply-port-src 8080\n'),
  );
  const deleted = (await node.read('deleted')).trim().split('\n');
  t.same([deleted.length, deleted.every((line) => line.includes('--reply-src 10.244.0.9 '))], [500, true]);
  t.same((await node.read('calls')).match(/conntrack .*/gu), ['conntrack -L', 'conntrack --load-file']);
});
