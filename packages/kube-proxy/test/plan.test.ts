import type { EndpointSlice, Service, Stored } from '@naru/api';
import t from '@naru/testkit/tap';
import type { Backend } from '../src/plan/endpoints.ts';
import { admits, planListeners } from '../src/plan/listener-plan.ts';
import { planService } from '../src/plan/service-plan.ts';
import { Balancer } from '../src/userspace/balancer.ts';
import { newBackend, newService, newSlice } from './fixtures.ts';

const node = { name: 'node-1', zone: 'a' };

/** The plan as lines `TCP/address:port -> backend backend`. */
function planText(
  service: Stored<Service>,
  slices: readonly EndpointSlice[] = [],
  addresses = ['127.0.0.1'],
): string[] {
  return planListeners(planService({ service, slices, node }), addresses).map(
    ({ key, backends, affinityMs }) =>
      `${key} ->${backends.map((each) => ` ${each.key}`).join('')}${affinityMs === undefined ? '' : ` (${affinityMs} ms)`}`,
  );
}

const clusterIP = '127.11.0.1';

await t.test('a Service gets listeners according to its type and addresses', (t) => {
  const slices = [newSlice([{ address: '127.12.0.2' }, { address: '127.12.0.3' }])];
  const backends = ' 127.12.0.2:8080 127.12.0.3:8080';
  const cases: readonly [string, Stored<Service>, string[]][] = [
    ['ClusterIP', newService({ clusterIP }), [`TCP/127.11.0.1:80 ->${backends}`]],
    ['headless', newService({ clusterIP: 'None' }), []],
    ['without an address yet', newService({}), []],
    ['ExternalName', newService({ type: 'ExternalName', externalName: 'example.com', clusterIP }), []],
    [
      'NodePort',
      newService({ type: 'NodePort', clusterIP, ports: [{ port: 80, nodePort: 30080 }] }),
      [`TCP/127.11.0.1:80 ->${backends}`, `TCP/127.0.0.1:30080 ->${backends}`],
    ],
    [
      'LoadBalancer',
      newService({ type: 'LoadBalancer', clusterIP, ports: [{ port: 80, nodePort: 30080 }] }),
      [`TCP/127.11.0.1:80 ->${backends}`, `TCP/127.0.0.1:30080 ->${backends}`],
    ],
    [
      'addresses from outside',
      {
        ...newService({
          type: 'LoadBalancer',
          clusterIP,
          externalIPs: ['192.0.2.1', 'fd00::1'],
          externalTrafficPolicy: 'Local',
        }),
        status: { loadBalancer: { ingress: [{ ip: '127.10.240.1' }, { ip: '192.0.2.2', ipMode: 'Proxy' }] } },
      },
      [`TCP/127.11.0.1:80 ->${backends}`, `TCP/192.0.2.1:80 ->${backends}`, `TCP/127.10.240.1:80 ->${backends}`],
    ],
    ['a protocol that is not proxied', newService({ clusterIP, ports: [{ port: 80, protocol: 'SCTP' }] }), []],
    [
      'no backends of this protocol',
      newService({ clusterIP, ports: [{ port: 53, protocol: 'UDP' }] }),
      ['UDP/127.11.0.1:53 ->'],
    ],
    [
      'session affinity',
      newService({ clusterIP, sessionAffinity: 'ClientIP' }),
      [`TCP/127.11.0.1:80 ->${backends} (10800000 ms)`],
    ],
    [
      'session affinity with a timeout',
      newService({
        clusterIP,
        sessionAffinity: 'ClientIP',
        sessionAffinityConfig: { clientIP: { timeoutSeconds: 5 } },
      }),
      [`TCP/127.11.0.1:80 ->${backends} (5000 ms)`],
    ],
    [
      'two families',
      newService({ clusterIP, clusterIPs: [clusterIP, 'fd00::1'] }),
      [`TCP/127.11.0.1:80 ->${backends}`, 'TCP/[fd00::1]:80 ->'],
    ],
  ];
  for (const [name, service, expected] of cases) t.same(planText(service, slices), expected, name);
  t.end();
});

await t.test("loadBalancerSourceRanges restrict only the load balancer's address", (t) => {
  const service: Stored<Service> = {
    ...newService({ type: 'LoadBalancer', clusterIP, loadBalancerSourceRanges: ['10.0.0.0/8', ' 192.0.2.0/24'] }),
    status: { loadBalancer: { ingress: [{ ip: '127.10.240.1' }] } },
  };
  const [inside, balancer] = planListeners(planService({ service, slices: [], node }), []);
  const admitted = (plan = balancer) =>
    ['10.1.2.3', '192.0.2.7', '192.0.3.7', ''].map((address) => plan !== undefined && admits(plan, address));
  t.same(admitted(), [true, true, false, false]);
  t.same(admitted(inside), [true, true, true, true]);
  t.end();
});

await t.test('Service ports are matched by name and protocol', (t) => {
  const service = newService({
    clusterIP,
    ports: [
      { name: 'http', port: 80 },
      { name: 'dns', port: 53, protocol: 'UDP' },
    ],
  });
  const slice = newSlice([{ address: '127.12.0.2' }], {
    ports: [
      { name: 'http', port: 8080, protocol: 'TCP' },
      { name: 'dns', port: 5353, protocol: 'UDP' },
      { name: 'http', port: 1, protocol: 'UDP' },
    ],
  });
  t.same(planText(service, [slice]), ['TCP/127.11.0.1:80 -> 127.12.0.2:8080', 'UDP/127.11.0.1:53 -> 127.12.0.2:5353']);
  t.same(
    planListeners(planService({ service, slices: [], node }), []).map(({ servicePort }) => servicePort),
    ['default/web:http', 'default/web:dns'],
  );
  t.end();
});

await t.test('traffic goes to ready endpoints, else to serving terminating ones, within the traffic policy', (t) => {
  const ready = { ready: true, serving: true, terminating: false };
  const draining = { ready: false, serving: true, terminating: true };
  const dead = { ready: false, serving: false, terminating: true };
  const starting = { ready: false, serving: false, terminating: false };
  const backends = (policy: string, ...endpoints: Parameters<typeof newSlice>[0][number][]): string =>
    planText(newService({ clusterIP, internalTrafficPolicy: policy }), [newSlice(endpoints)])[0]
      ?.replace(/^.*->/u, '')
      .replaceAll(/10\.244\.0\.|:8080/gu, '')
      .trim() ?? '';
  const at = (host: string, conditions: object, rest: object = {}) => ({
    address: `10.244.0.${host}`,
    conditions,
    ...rest,
  });
  const zones = (...names: string[]) => ({ hints: { forZones: names.map((name) => ({ name })) } });
  const hints = (zone: string, name: string) => ({ hints: { forZones: [{ name: zone }], forNodes: [{ name }] } });
  const cases: readonly [string, string, string, Parameters<typeof newSlice>[0][number][]][] = [
    ['ready ones', 'Cluster', '1 2', [at('1', ready), at('2', ready), at('3', starting)]],
    ['no condition means ready', 'Cluster', '1', [at('1', {})]],
    ['draining ones get nothing while others are ready', 'Cluster', '1', [at('1', ready), at('2', draining)]],
    ['draining ones are the last resort', 'Cluster', '2', [at('1', starting), at('2', draining), at('3', dead)]],
    ['none', 'Cluster', '', [at('1', starting), at('3', dead)]],
    ['local', 'Local', '1', [at('1', ready, { nodeName: 'node-1' }), at('2', ready, { nodeName: 'node-2' })]],
    ['local and draining', 'Local', '1', [at('1', draining, { nodeName: 'node-1' }), at('2', ready)]],
    ['nothing local', 'Local', '', [at('2', ready, { nodeName: 'node-2' })]],
    ['hinted for the zone', 'Cluster', '1', [at('1', ready, zones('a')), at('2', ready, zones('b'))]],
    [
      'hinted for the node',
      'Cluster',
      '1',
      [at('1', ready, hints('a', 'node-1')), at('2', ready, hints('a', 'node-2'))],
    ],
    ['else for its zone', 'Cluster', '1', [at('1', ready, hints('a', 'node-3')), at('2', ready, hints('b', 'node-2'))]],
    ['a hint is missing', 'Cluster', '1 2', [at('1', ready, zones('a')), at('2', ready)]],
    ['no hint is for the zone', 'Cluster', '1 2', [at('1', ready, zones('b')), at('2', ready, zones('c'))]],
  ];
  for (const [name, policy, expected, endpoints] of cases) t.equal(backends(policy, ...endpoints), expected, name);
  t.end();
});

await t.test('EndpointSlices are merged, and an address in two of them counts once', (t) => {
  const slices = [
    newSlice([{ address: '127.12.0.2', conditions: { ready: false } }, { address: '127.12.0.3' }]),
    newSlice([{ address: '127.12.0.2' }], { name: 'web-2' }),
    newSlice([{ address: 'fd00::2' }], { name: 'web-6', addressType: 'IPv6' }),
  ];
  t.same(planText(newService({ clusterIP }), slices), ['TCP/127.11.0.1:80 -> 127.12.0.2:8080 127.12.0.3:8080']);
  t.end();
});

await t.test('in userspace mode, a NodePort forwards to other nodes even with externalTrafficPolicy Local', (t) => {
  const service = newService({
    type: 'NodePort',
    clusterIP,
    externalTrafficPolicy: 'Local',
    ports: [{ port: 80, nodePort: 30080 }],
  });
  const slices = [newSlice([{ address: '127.12.0.2', nodeName: 'node-2' }])];
  t.same(planText(service, slices), ['TCP/127.11.0.1:80 -> 127.12.0.2:8080', 'TCP/127.0.0.1:30080 -> 127.12.0.2:8080']);
  t.end();
});

await t.test('the balancer uses round-robin and session affinity, also across backend changes', (t) => {
  const backends = (...names: string[]): Backend[] => names.map((key) => ({ ...newBackend(key, 1), key }));
  const balancer = new Balancer();
  const picks = (count: number, client = 'c', nowMs = 0): string =>
    Array.from({ length: count }, () => balancer.pick(client, nowMs)?.key).join('');
  t.equal(balancer.pick('c', 0), undefined);
  balancer.update(backends('a', 'b', 'c'), undefined);
  t.equal(picks(5), 'abcab');
  balancer.update(backends('a', 'b', 'd'), undefined);
  t.equal(picks(3), 'dab', 'round-robin continues after a removed backend');
  t.equal(balancer.pick('c', 0, new Set(['d', 'a']))?.key, 'b');
  t.equal(balancer.pick('c', 0, new Set(['a', 'b', 'd'])), undefined);
  balancer.update(backends('a', 'b'), 1000);
  const [first] = picks(1, 'x');
  t.equal(picks(3, 'x', 900), `${first}${first}${first}`);
  t.equal(picks(1, 'x', 1800), first, 'each use extends the affinity');
  const other = balancer.pick('x', 1800, new Set([first ?? '']))?.key;
  t.not(other, first, 'a client moves to another backend if its own does not answer');
  t.equal(balancer.pick('x', 1800)?.key, other, 'the client stays with its new backend');
  const clients = Array.from({ length: 20 }, (_, i) => `127.0.0.${i}`);
  const chosen = clients.map((client) => picks(1, client, 1800));
  t.same(new Set(chosen), new Set(['a', 'b']), 'clients are spread');
  const beside = new Balancer();
  beside.update(backends('b', 'a'), 1000);
  t.same(
    clients.toReversed().map((client) => beside.pick(client, 0)?.key),
    chosen.toReversed(),
    'another proxy on the machine picks the same backends',
  );
  balancer.update(backends(first ?? ''), 1000);
  t.equal(picks(1, 'x', 1800), first, 'affinity to a removed backend is dropped');
  t.end();
});
