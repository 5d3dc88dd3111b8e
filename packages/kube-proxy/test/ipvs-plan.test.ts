import t from '@naru/testkit/tap';
import type { Service, Stored } from '@naru/api';
import { Ipsets } from '../src/plan/ipsets.ts';
import { ownServers } from '../src/plan/ipvs-ownership.ts';
import { planServers, withNodeAsSource, type PortServers } from '../src/plan/ipvs-servers.ts';
import { IpvsTable } from '../src/plan/ipvs-table.ts';
import { planService, type ServicePortPlan } from '../src/plan/service-plan.ts';
import { newService, newSlice } from './fixtures.ts';

const clusterIP = '10.96.0.7';
const local = { address: '10.244.1.2', nodeName: 'node-1' };
const remote = { address: '10.244.2.2', nodeName: 'node-2' };
const options = { scheduler: 'rr', nodeAddresses: ['192.0.2.1', 'fd00::1'] };

function portOf(service: Stored<Service>, endpoints: Parameters<typeof newSlice>[0]): ServicePortPlan {
  const [port] = planService({ service, slices: [newSlice(endpoints)], node: { name: 'node-1', zone: 'a' } });
  if (port === undefined) throw new Error('the Service has no port');
  return port;
}

const plan = (spec: NonNullable<Service['spec']>, endpoints: Parameters<typeof newSlice>[0]): PortServers =>
  planServers(portOf(newService({ clusterIP, ...spec }), endpoints), options);

await t.test("each address of a Service gets a virtual server, and so do NodePorts on the node's addresses", (t) => {
  const external = { type: 'NodePort', ports: [{ port: 80, nodePort: 30_080 }], externalIPs: ['203.0.113.7'] };
  const { servers, addresses, entries } = plan({ ...external, sessionAffinity: 'ClientIP' }, [local, remote]);
  t.same(
    servers.map(({ key }) => key),
    ['-t 10.96.0.7:80', '-t 203.0.113.7:80', '-t 192.0.2.1:30080'],
  );
  t.equal(servers[0]?.options, '-s rr -p 10800');
  t.same(servers[0]?.realServers, ['10.244.1.2:8080', '10.244.2.2:8080']);
  t.same(addresses, [clusterIP, '203.0.113.7']);
  t.same(entries, [
    ['CLUSTER-IP', '10.96.0.7,tcp:80'],
    ['EXTERNAL-IP', '203.0.113.7,tcp:80'],
    ['EXTERNAL-IP', '192.0.2.1,tcp:30080'],
    ['LOOP-BACK', '10.244.1.2,tcp:8080,10.244.1.2'],
  ]);
  t.end();
});

await t.test('with externalTrafficPolicy Local, remote endpoints serve only clients inside the cluster', (t) => {
  const external = { externalIPs: ['203.0.113.7'], externalTrafficPolicy: 'Local' };
  t.same(plan(external, [local, remote]).servers[1]?.realServers, ['10.244.1.2:8080']);
  const elsewhere = plan(external, [remote]);
  t.same(elsewhere.servers[1]?.realServers, ['10.244.2.2:8080']);
  t.same(elsewhere.entries.slice(1), [
    ['EXTERNAL-IP-LOCAL', '203.0.113.7,tcp:80'],
    ['NO-LOCAL-ENDPOINT', '203.0.113.7,tcp:80'],
  ]);
  t.same(plan({ internalTrafficPolicy: 'Local' }, [remote]).servers[0]?.realServers, []);
  t.same(plan(external, []).entries, [], 'without endpoints it is refused');
  t.end();
});

await t.test('a node within the source ranges may use the load balancer’s address', (t) => {
  const service: Stored<Service> = {
    ...newService({ clusterIP, type: 'LoadBalancer', loadBalancerSourceRanges: ['192.0.2.0/24'] }),
    status: { loadBalancer: { ingress: [{ ip: '203.0.113.8' }] } },
  };
  const port = portOf(service, [remote]);
  t.same(withNodeAsSource(port, ['192.0.2.1']).sourceRanges, ['192.0.2.0/24', '203.0.113.8/32']);
  t.same(withNodeAsSource(port, ['198.51.100.1']).sourceRanges, ['192.0.2.0/24']);
  t.end();
});

await t.test('only differences are written, and connections to a removed endpoint may end', (t) => {
  const table = new IpvsTable();
  table.adopt(
    [
      '-A -t 10.96.0.7:80 -s rr',
      '-a -t 10.96.0.7:80 -r 10.244.1.2:8080 -m -w 1',
      '-A -u 10.96.0.9:53 -s rr',
      '-A -t [fd00:99::1]:80 -s rr',
    ],
    (key) => key.includes('10.96.0.'),
  );
  t.same(table.restore(plan({}, [local, remote]).servers), [
    '-a -t 10.96.0.7:80 -r 10.244.2.2:8080 -m -w 1',
    '-D -u 10.96.0.9:53',
  ]);
  t.same(table.restore(plan({}, [local, remote]).servers), []);
  t.same(table.restore(plan({ sessionAffinity: 'ClientIP' }, [remote]).servers), [
    '-E -t 10.96.0.7:80 -s rr -p 10800',
    '-e -t 10.96.0.7:80 -r 10.244.1.2:8080 -m -w 0',
  ]);
  const connection = (state: string): string[] => [
    `TCP 14:58  ${state} 10.244.3.3:51234 10.96.0.7:80       10.244.1.2:8080`,
  ];
  t.same(table.removeDrained(connection('ESTABLISHED')), []);
  t.ok(table.isDraining);
  t.same(table.removeDrained(connection('TIME_WAIT')), ['-d -t 10.96.0.7:80 -r 10.244.1.2:8080']);
  t.notOk(table.isDraining);
  t.same(table.restore(plan({}, []).servers), [
    '-E -t 10.96.0.7:80 -s rr',
    '-e -t 10.96.0.7:80 -r 10.244.2.2:8080 -m -w 0',
  ]);
  t.same(table.removeDrained([]), ['-d -t 10.96.0.7:80 -r 10.244.2.2:8080', '-D -t 10.96.0.7:80']);
  t.same(table.restore(plan({}, []).servers), [], 'without endpoints there is no virtual server');
  t.end();
});

await t.test('a TCP connection does not keep a drained UDP real server', (t) => {
  const table = new IpvsTable();
  const both = ['-t', '-u'].flatMap((flag) => [
    `-A ${flag} 10.96.0.7:80 -s rr`,
    `-a ${flag} 10.96.0.7:80 -r 10.244.1.2:80 -m -w 0`,
  ]);
  table.adopt(both, () => true);
  t.same(table.removeDrained(['TCP 14:58  ESTABLISHED 10.244.3.3:5123  10.96.0.7:80  10.244.1.2:80']), [
    '-d -u 10.96.0.7:80 -r 10.244.1.2:80',
    '-D -u 10.96.0.7:80',
  ]);
  t.end();
});

await t.test('ipsets with unknown contents are replaced by an atomic swap', (t) => {
  const sets = new Ipsets('IPv6');
  const wanted = (...entries: readonly string[]) => new Map([['IPVS-IPS', new Set(entries)] as const]);
  t.same(
    sets.restore(wanted('fd00:96::7')).filter((line) => line.includes('IPVS')),
    [
      'create KUBE-6-IPVS-IPS hash:ip family inet6',
      'create KUBE-6-IPVS-IPS-NEW hash:ip family inet6',
      'flush KUBE-6-IPVS-IPS-NEW',
      'add KUBE-6-IPVS-IPS-NEW fd00:96::7',
      'swap KUBE-6-IPVS-IPS-NEW KUBE-6-IPVS-IPS',
      'destroy KUBE-6-IPVS-IPS-NEW',
    ],
  );
  t.same(sets.restore(wanted('fd00:96::8')), ['add KUBE-6-IPVS-IPS fd00:96::8', 'del KUBE-6-IPVS-IPS fd00:96::7']);
  t.end();
});

await t.test('only virtual servers at Service IPs or in kube-proxy’s ipsets are its own', (t) => {
  const isOwn = ownServers({
    serviceIPs: new Set(['10.96.0.7', 'fd00:96::7', '203.0.113.9']),
    nodeAddresses: new Set(['192.0.2.1']),
    savedSets: [
      'add KUBE-EXTERNAL-IP 192.0.2.1,tcp:30080',
      'add KUBE-NODE-PORT-UDP 30053',
      'add KUBE-DST-X 192.0.2.1,tcp:80',
    ],
    excludeCIDRs: [{ family: 4, number: 0xcb007100n, prefixLength: 24 }],
  });
  const own = ['-t 10.96.0.7:80', '-u [fd00:96::7]:53', '-t 192.0.2.1:30080', '-u 192.0.2.1:30053'];
  const foreign = ['-t 192.0.2.1:80', '-u 192.0.2.1:30080', '-u 198.51.100.1:30053', '-t 203.0.113.9:80', '-f 7'];
  t.same([...own, ...foreign].filter(isOwn), own);
  t.end();
});
