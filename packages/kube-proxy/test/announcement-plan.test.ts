import t from '@naru/testkit/tap';
import { LOAD_BALANCER_POOL_ANNOTATION, parseCidr, type Cidr, type Lease, type Node } from '@naru/api';
import {
  HOLDERS_ANNOTATION,
  holdersOf,
  isEligible,
  networkOf,
  planClaim,
  poolOf,
  RenewalTracker,
  type Holder,
} from '../src/plan/announcement.ts';

const holder = (addresses: readonly string[], renewal = '1'): Holder => ({
  addresses,
  renewal,
  leaseDurationSeconds: 12,
});
const leaseWith = (annotations: Record<string, string>): Lease => ({
  apiVersion: 'coordination.k8s.io/v1',
  kind: 'Lease',
  metadata: { annotations },
});

await t.test('a node claims the wanted addresses that no live node holds', (t) => {
  const holders = new Map([
    ['self', holder(['1', '2'])],
    ['live', holder(['3'])],
    ['dead', holder(['4', '5'])],
  ]);
  const plan = planClaim({ self: 'self', holders, wanted: ['6', '4', '3', '1'], isExpired: (each) => each !== 'live' });
  t.same(plan.addresses, ['1', '4', '6']);
  t.same([...plan.others.keys()], ['live']);
  t.end();
});

await t.test('an entry expires by the time since it was seen to change', (t) => {
  const tracker = new RenewalTracker();
  tracker.observe(new Map([['a', holder([], '7')]]), 1000);
  tracker.observe(
    new Map([
      ['a', holder([], '7')],
      ['b', holder([])],
    ]),
    5000,
  );
  t.same([tracker.isExpired('a', 12_999), tracker.isExpired('a', 13_000)], [false, true]);
  t.same(
    [0, 13_000, 17_000].map((now) => tracker.nextExpiryMs(now)),
    [13_000, 17_000, Infinity],
  );
  tracker.observe(new Map([['a', holder([], '8')]]), 14_000);
  t.equal(tracker.isExpired('a', 25_999), false);
  t.end();
});

await t.test('malformed annotations are left out', (t) => {
  for (const text of ['{', 'null', '[1]', '{"a":{"addresses":[1],"renewal":"","leaseDurationSeconds":1}}', '{"a":{}}'])
    t.equal(holdersOf(leaseWith({ [HOLDERS_ANNOTATION]: text })).size, 0, text);
  t.equal(poolOf(leaseWith({ [LOAD_BALANCER_POOL_ANNOTATION]: 'x,192.0.2.8/30' })).length, 1);
  t.end();
});

await t.test('excluded, deleted and scaled-down nodes are not eligible to announce', (t) => {
  const node = (more: Partial<Node> = {}): Node => ({ apiVersion: 'v1', kind: 'Node', metadata: {}, ...more });
  const nodes: Readonly<Record<string, Node>> = {
    plain: node(),
    excluded: node({ metadata: { labels: { 'node.kubernetes.io/exclude-from-external-load-balancers': '' } } }),
    deleted: node({ metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }),
    scaledDown: node({ spec: { taints: [{ key: 'ToBeDeletedByClusterAutoscaler', effect: 'NoSchedule' }] } }),
  };
  const cases: readonly [readonly string[], readonly string[] | undefined, boolean][] = [
    [['plain'], undefined, true],
    [['excluded', 'deleted', 'scaledDown', 'unregistered'], undefined, false],
    [['excluded', 'plain'], undefined, true],
    [['plain'], ['plain'], true],
    [['plain'], ['other'], false],
    [['excluded', 'plain'], ['excluded'], false],
    [[], undefined, true],
    [[], ['plain'], false],
  ];
  for (const [names, endpoints, expected] of cases) {
    const input = { names, nodeOf: (name: string) => nodes[name], endpointNodes: endpoints && new Set(endpoints) };
    t.equal(isEligible(input), expected, JSON.stringify([names, endpoints]));
  }
  t.end();
});

await t.test('an address is announced on the interface of its network', (t) => {
  const networks = Object.entries({ eth0: '198.51.100.1/24', eth1: '192.0.2.1/25' }).map(([device, cidr]) => ({
    ...(parseCidr(cidr) as Cidr),
    device,
  }));
  const addresses = ['192.0.2.126', '198.51.100.9', '192.0.2.0', '192.0.2.127', '192.0.2.200'];
  t.same(
    addresses.map((each) => networkOf(each, networks)?.device),
    ['eth1', 'eth0', undefined, undefined, undefined],
  );
  t.end();
});

await t.test("malformed entries in the Lease's holders annotation are ignored", async (t) => {
  const valid = { addresses: ['192.0.2.1'], renewal: 'r', leaseDurationSeconds: 5 };
  for (const entry of [null, 'text', [], { ...valid, addresses: [1] }, { ...valid, leaseDurationSeconds: '5' }]) {
    const annotations = { [HOLDERS_ANNOTATION]: JSON.stringify({ a: entry, b: valid }) };
    const holders = holdersOf({ apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { annotations } });
    t.same([...holders], [['b', valid]], JSON.stringify(entry));
  }
});
