import t from '@naru/testkit/tap';
import type { Service, Stored } from '@naru/api';
import { planRules, type RuleOptions, type ServiceRules } from '../src/plan/nftables-rules.ts';
import { NftablesTable } from '../src/plan/nftables-table.ts';
import { planService, type ServicePortPlan } from '../src/plan/service-plan.ts';
import { newService, newSlice } from './fixtures.ts';

const node = { name: 'node-1', zone: 'a' };
const clusterIP = '10.96.0.7';
const local = { address: '10.244.1.2', nodeName: 'node-1' };
const remote = { address: '10.244.2.2', nodeName: 'node-2' };
const options: RuleOptions = { clusterCIDR: { IPv4: '10.244.0.0/16' }, masqueradeAll: false, hash: () => 'X' };

const plan = (service: Stored<Service>, endpoints: Parameters<typeof newSlice>[0] = []): readonly ServicePortPlan[] =>
  planService({ service, slices: [newSlice(endpoints)], node });

/** The rules as lines `MAP KEY: verdict` and `CHAIN: rule`, with short names. */
function lines({ chains, elements }: ServiceRules): string[] {
  const all = [
    ...[...elements].map(([element, verdict]) => (verdict === undefined ? element : `${element}: ${verdict}`)),
    ...[...chains].flatMap(([chain, rules]) => rules.map((rule) => `${chain}: ${rule}`)),
  ];
  return all.map((line) =>
    line.replaceAll('-X-default/web/tcp/', '').replaceAll('jump mark-for-masquerade', 'masquerade'),
  );
}

const ofClusterIP = 'service: ip daddr 10.96.0.7 tcp dport 80 ip saddr != 10.244.0.0/16 masquerade';
const toLocal = 'meta l4proto tcp dnat to 10.244.1.2:8080';
const toRemote = 'meta l4proto tcp dnat to 10.244.2.2:8080';

await t.test('a Service gets nftables rules for its addresses and endpoints', (t) => {
  const external = { type: 'LoadBalancer', clusterIP, ports: [{ port: 80, nodePort: 30_080 }] };
  const cases: readonly [string, Stored<Service>, Parameters<typeof newSlice>[0], string[]][] = [
    [
      'a ClusterIP',
      newService({ clusterIP }),
      [local, remote],
      [
        'cluster-ips 10.96.0.7',
        'hairpins 10.244.1.2 . 10.244.1.2',
        'service-ips 10.96.0.7 . tcp . 80: goto service',
        ofClusterIP,
        `service: numgen random mod 2 0 ${toLocal}`,
        `service: ${toRemote}`,
      ],
    ],
    [
      'without endpoints',
      newService({ ...external, externalIPs: ['192.0.2.9'] }),
      [],
      [
        'cluster-ips 10.96.0.7',
        'no-endpoint-services 10.96.0.7 . tcp . 80: goto reject-chain',
        'no-endpoint-services 192.0.2.9 . tcp . 80: goto reject-chain',
        'no-endpoint-nodeports tcp . 30080: goto reject-chain',
      ],
    ],
    [
      'from outside, to any node',
      { ...newService(external), status: { loadBalancer: { ingress: [{ ip: '10.96.255.1' }, { hostname: 'x' }] } } },
      [remote],
      [
        'cluster-ips 10.96.0.7',
        'service-ips 10.96.0.7 . tcp . 80: goto service',
        'service-ips 10.96.255.1 . tcp . 80: goto external',
        'service-nodeports tcp . 30080: goto external',
        ofClusterIP,
        `service: ${toRemote}`,
        'external: masquerade',
        'external: goto service',
      ],
    ],
    [
      'from outside, with endpoints on other nodes only',
      newService({ ...external, externalTrafficPolicy: 'Local' }),
      [remote],
      [
        'cluster-ips 10.96.0.7',
        'hairpins 10.244.2.2 . 10.244.2.2',
        'service-ips 10.96.0.7 . tcp . 80: goto service',
        'service-nodeports tcp . 30080: goto external',
        'no-endpoint-nodeports tcp . 30080: drop',
        ofClusterIP,
        `service: ${toRemote}`,
        'external: ip saddr 10.244.0.0/16 goto service',
        'external: fib saddr type local masquerade',
        'external: fib saddr type local goto service',
      ],
    ],
    [
      'inside, with endpoints on other nodes only',
      newService({ clusterIP, internalTrafficPolicy: 'Local' }),
      [remote],
      ['cluster-ips 10.96.0.7', 'no-endpoint-services 10.96.0.7 . tcp . 80: drop'],
    ],
    [
      'session affinity',
      newService({ clusterIP, sessionAffinity: 'ClientIP' }),
      [local],
      [
        'cluster-ips 10.96.0.7',
        'hairpins 10.244.1.2 . 10.244.1.2',
        'service-ips 10.96.0.7 . tcp . 80: goto service',
        ofClusterIP,
        'service: ip saddr @affinity__10.244.1.2/8080 goto endpoint__10.244.1.2/8080',
        'service: goto endpoint__10.244.1.2/8080',
        'endpoint__10.244.1.2/8080: update @affinity__10.244.1.2/8080 { ip saddr timeout 10800s }',
        'endpoint__10.244.1.2/8080: meta l4proto tcp dnat to 10.244.1.2:8080',
      ],
    ],
  ];
  for (const [name, service, endpoints, expected] of cases)
    t.same(lines(planRules(plan(service, endpoints), options)), expected, name);
  const balanced: Stored<Service> = {
    ...newService({ ...external, loadBalancerSourceRanges: ['10.1.2.3/16', '10.0.0.0/8', 'fd00::/8', '192.0.2.0/24'] }),
    status: { loadBalancer: { ingress: [{ ip: '10.96.255.1' }, { ip: '10.96.255.2', ipMode: 'Proxy' }] } },
  };
  t.same(
    lines(planRules(plan(balanced, [local]), options)).filter((line) => line.startsWith('firewall')),
    ['firewall-ips 10.96.255.1 . tcp . 80: goto firewall', 'firewall: ip saddr != { 10.0.0.0/8, 192.0.2.0/24 } drop'],
    'source ranges that lie within others are dropped',
  );
  const many = Array.from({ length: 17 }, (_, i) => ({ address: `10.244.3.${i}`, nodeName: 'node-3' }));
  const spread = lines(planRules(plan(newService({ clusterIP }), many), options)).at(-1);
  t.match(spread, /^service: meta l4proto tcp dnat ip to numgen random mod 17 map \{ 0 : 10\.244\.3\.0 \. 8080, 1 : /u);
  t.end();
});

await t.test('a change writes only the difference, and stale objects are deleted a second later', (t) => {
  const table = new NftablesTable({ family: 'IPv4', masqueradeBit: 14 });
  const rules = (...endpoints: Parameters<typeof newSlice>[0]) =>
    planRules(plan(newService({ clusterIP }), endpoints), options);
  const short = (commands: readonly string[]): string[] =>
    commands.map((line) => line.replaceAll('ip kube-proxy ', '').replaceAll('-X-default/web/tcp/', ''));
  table.set('default/web', rules(local, remote));
  const first = short(table.transaction(0));
  t.same(first.slice(0, 2), ['add table ip kube-proxy', 'delete table ip kube-proxy']);
  t.same(short(table.transaction(0)), []);
  table.set('default/web', rules(local));
  t.same(short(table.transaction(0)), [
    'flush chain service',
    `add rule ${ofClusterIP.replace(':', '').replace('masquerade', 'jump mark-for-masquerade')}`,
    `add rule service ${toLocal}`,
  ]);
  t.equal(table.staleUntilMs, undefined);
  table.set('default/web', rules());
  t.same(short(table.transaction(2000)), [
    'flush chain service',
    'delete element hairpins { 10.244.1.2 . 10.244.1.2 }',
    'delete element service-ips { 10.96.0.7 . tcp . 80 : goto service }',
    'add element no-endpoint-services { 10.96.0.7 . tcp . 80 : goto reject-chain }',
  ]);
  t.equal(table.staleUntilMs, 3000);
  t.same(short(table.transaction(2999)), []);
  t.same(short(table.transaction(3000)), ['delete chain service']);
  t.equal(table.staleUntilMs, undefined);
  table.set('default/web', rules(local, remote));
  table.reset();
  t.same(short(table.transaction(2000)).toSorted(), first.toSorted(), 'a reset rewrites the whole table');
  t.end();
});

await t.test(
  'an address that two Services claim stays with the first, and passes to the second when the first is deleted',
  (t) => {
    const table = new NftablesTable({ family: 'IPv4', masqueradeBit: 14 });
    const rules = (name: string, ip: string) =>
      planRules(plan(newService({ clusterIP: ip, externalIPs: ['192.0.2.9'] }, name)), options);
    const owner = (): string[] => table.transaction(0).filter((line) => line.includes('192.0.2.9'));
    table.set('a', rules('a', '10.96.0.1'));
    table.set('b', rules('b', '10.96.0.2'));
    t.equal(owner().length, 1);
    table.set('b', undefined);
    t.same(owner(), []);
    table.set('b', rules('b', '10.96.0.2'));
    table.set('a', undefined);
    t.same(owner(), [], 'the map element is not rewritten if its verdict is the same');
    table.set('b', undefined);
    t.match(owner(), [/^delete element/u]);
    t.end();
  },
);
