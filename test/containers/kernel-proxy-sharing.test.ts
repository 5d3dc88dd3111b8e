// kube-proxy's kernel modes beside other programs, after upstream's kube-proxy, and with invalid Services.
import { join } from 'node:path';
import type { KubeObject, Node, Service } from '@naru/api';
import { eventually } from '@naru/testkit';
import fc from 'fast-check';
import t, { containing } from '@naru/testkit/tap';
import { newService, newSlice } from '../../packages/kube-proxy/test/fixtures.ts';
import { oddService } from '../../packages/kube-proxy/test/odd-services.ts';
import { ensureKubernetes } from '../../scripts/programs.ts';
import type { Agent } from './agent.ts';
import { SLOWNESS } from './container-cluster.ts';
import { answers, kernelModes, local, nodeIP, remote, startNodeNetwork } from './node-network.ts';
import type { ProxyMode } from './proxied-node.ts';

const modes = await kernelModes(t);
/** Another kube-proxy, for which the same cases must hold. */
const program = process.env['KUBE_PROXY'];
const isOurs = program === undefined;
const upstream = process.env['UPSTREAM_KUBE_PROXY'] ?? join((await ensureKubernetes()) ?? '', 'kube-proxy');
const patience = { deadlineMs: 30_000 * SLOWNESS };

const { node, client, pod1, pod2 } = await startNodeNetwork(t);
const sh = async (command: string, agent = node): Promise<string> =>
  await agent.do({ do: 'run', program: 'sh', args: ['-ec', command] });
const clusterIP = '10.96.0.20';
const balancerIP = '203.0.113.20';
const secondIP = '192.0.2.9';
await sh(`ip address add ${secondIP}/24 dev client`);
await Promise.all([
  pod1.do({ do: 'serve', name: 'one-b', port: 8081 }),
  pod2.do({ do: 'serve', name: 'two-b', port: 8081 }),
]);

const put = async (resource: 'nodes' | 'services' | 'endpointSlices', object: KubeObject): Promise<unknown> =>
  await node.do({ do: 'put', resource, object });

async function putNode(spec: NonNullable<Node['spec']> = {}): Promise<void> {
  const status = { addresses: [{ type: 'InternalIP', address: nodeIP }] };
  const object: Node = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'node-1' }, spec, status };
  await put('nodes', object);
}
await putNode();

type Spec = NonNullable<Service['spec']>;
type Endpoints = Parameters<typeof newSlice>[0];

interface Extras {
  readonly name?: string;
  readonly targetPort?: number;
  readonly annotations?: Record<string, string>;
}

/** Creates or replaces a Service and its slice. A LoadBalancer gets `balancerIP`. */
async function apply(spec: Spec, endpoints: Endpoints, extras: Extras = {}): Promise<void> {
  const { name = 'web', targetPort = 8080, annotations = {} } = extras;
  const rest = newService({ clusterIP, ports: [{ port: 80, protocol: 'TCP' }], ...spec }, name);
  const ports = (rest.spec?.ports ?? []).map((each) => ({
    name: each.name ?? '',
    protocol: each.protocol ?? 'TCP',
    port: targetPort,
  }));
  await put('endpointSlices', newSlice(endpoints, { service: name, ports }));
  const ingress = spec.type === 'LoadBalancer' ? [{ ip: balancerIP }] : [];
  const service: Service = {
    ...rest,
    metadata: { name, namespace: 'default', annotations },
    status: { loadBalancer: { ingress } },
  };
  await put('services', service);
}

/** The name of the endpoint that answers, without the client address that it saw. */
const responder =
  (agent: Agent, ...target: Parameters<Agent['ask']>) =>
  async (): Promise<string> =>
    (await agent.ask(...target)).split(' ')[0] ?? '';

let markers = 0;
/** Waits until the running proxy has applied all earlier changes. */
async function settled(): Promise<void> {
  const address = `10.96.1.${++markers}`;
  await apply({ clusterIP: address }, [remote], { name: `marker-${markers}` });
  await answers(responder(pod1, address), 'two');
}

async function launch(mode: ProxyMode, flags: readonly string[] = [], binary = program): Promise<void> {
  const common = [`--proxy-mode=${mode}`, '--hostname-override=node-1', '--cluster-cidr=10.244.0.0/16'];
  await node.do({ do: 'launch', flags: [...common, ...flags], program: binary });
  await settled();
  // Upstream's ipvs mode serves a marker before its first sync is complete.
  if (binary !== undefined && mode === 'ipvs') await settled();
}

const restricted: Spec = {
  type: 'LoadBalancer',
  ports: [{ port: 80, protocol: 'TCP', nodePort: 30_020 }],
  loadBalancerSourceRanges: ['10.244.1.0/24'],
};

/** Checks that the load balancer serves pod1 and not the external client. */
async function isRestricted(): Promise<void> {
  await answers(responder(pod1, balancerIP), 'two');
  await answers(responder(client, balancerIP), 'silence');
}

/** Waits until the output of a command has no line that matches. */
async function lacks(command: string, pattern: RegExp): Promise<void> {
  await answers(async () => (await sh(command)).split('\n').find((line) => pattern.test(line)) ?? 'none', 'none');
}

const curl = async (url: string): Promise<string> => await sh(`curl -si -m ${2 * SLOWNESS} ${url} || true`, client);
const statusOf = (url: string) => async (): Promise<string> => (await curl(url)).split(' ')[1] ?? 'unreachable';
const hasEvent = async (event: string): Promise<unknown> =>
  await eventually(async () => (await node.do({ do: 'events' })).split('\n').includes(event), patience);

const foreignRules = [
  ':KUBE-ROUTER-INPUT ',
  '-A INPUT -j KUBE-ROUTER-INPUT',
  '-A KUBE-NWPLCY-DEFAULT -j RETURN',
  ':KUBE-MARK-DROP ',
  '-A CNI-HOSTPORT -j KUBE-MARK-MASQ',
];
/** Chains and jumps of a kube-proxy. Like upstream, we leave its empty canaries and the rule that protects loopback addresses. */
const proxyRules = /KUBE-(?!ROUTER|NWPLCY|MARK-DROP|MARK-MASQ|PROXY-CANARY|FIREWALL)/u;
await sh(`iptables -N KUBE-ROUTER-INPUT; iptables -A INPUT -j KUBE-ROUTER-INPUT
iptables -N KUBE-NWPLCY-DEFAULT; iptables -A KUBE-NWPLCY-DEFAULT -j RETURN; iptables -t nat -N KUBE-MARK-DROP
iptables -t nat -N KUBE-MARK-MASQ; iptables -t nat -N CNI-HOSTPORT; iptables -t nat -A CNI-HOSTPORT -j KUBE-MARK-MASQ`);

t.afterEach(async () => await node.do({ do: 'clear' }));

for (const mode of modes)
  await t.test(`${mode}: the chains of other programs are preserved`, async (t) => {
    await launch(mode);
    if (isOurs) await node.do({ do: 'cleanup' });
    if (isOurs) await lacks('iptables-save', proxyRules);
    const saved = await sh('iptables-save');
    for (const rule of foreignRules) t.ok(saved.includes(rule), rule);
  });

for (const mode of modes) {
  await t.test(
    `${mode}: the health check node port counts ready endpoints, and a node that is marked for deletion is unhealthy`,
    async (t) => {
      const url = `http://${nodeIP}:30031/`;
      const spec = { ...restricted, externalTrafficPolicy: 'Local', healthCheckNodePort: 30_031 };
      await launch(mode);
      await apply(spec, [local, remote]);
      await answers(statusOf(url), '200');
      t.match(await curl(url), /X-Load-Balancing-Endpoint-Weight: 1\r/u);
      await apply(spec, [{ ...local, conditions: { ready: false, serving: true, terminating: true } }, remote]);
      await answers(statusOf(url), '503');
      t.match(await curl(url), /Endpoint-Weight: 0\r.*"localEndpoints": ?0,\s*"serviceProxyHealthy": ?true/su);
      // An accept in one nftables table does not override a drop in another.
      if (mode !== 'nftables') {
        await sh('iptables -A INPUT -i lo -j ACCEPT; iptables -P INPUT DROP');
        const status = await statusOf(url)();
        await sh('iptables -P INPUT ACCEPT; iptables -D INPUT -i lo -j ACCEPT');
        t.equal(status, '503', 'the port is reachable through a firewall');
      }
      await answers(statusOf(`http://${nodeIP}:10256/healthz`), '200');
      await putNode({ taints: [{ key: 'ToBeDeletedByClusterAutoscaler', effect: 'NoSchedule' }] });
      await answers(statusOf(`http://${nodeIP}:10256/healthz`), '503');
      t.match(await curl(`http://${nodeIP}:10256/healthz`), /"nodeEligible":false,"healthy":true/u);
      t.equal(await statusOf(`http://${nodeIP}:10256/livez`)(), '200');
      await putNode();
    },
  );

  await t.test(`${mode}: NodePorts answer on the mode's default addresses`, async (t) => {
    await apply({ type: 'NodePort', ports: [{ port: 80, protocol: 'TCP', nodePort: 30_030 }] }, [remote]);
    await answers(responder(client, nodeIP, 30_030), 'two');
    await answers(responder(client, secondIP, 30_030), mode === 'nftables' ? 'ECONNREFUSED' : 'two');
    await answers(responder(node, '127.0.0.1', 30_030), mode === 'iptables' ? 'two' : 'ECONNREFUSED');
    if (mode !== 'iptables') return;
    t.match(await sh('iptables-save'), /-A INPUT -j KUBE-FIREWALL\n.*-A KUBE-FIREWALL ! -s 127\S+ -d 127.* -j DROP/su);
    await launch(mode, ['--iptables-localhost-nodeports=false']);
    await answers(responder(node, '127.0.0.1', 30_030), 'ECONNREFUSED');
  });

  await t.test(`${mode}: UDP flows keep an endpoint that still serves, and follow its port`, async (t) => {
    const spec = { ports: [{ port: 53, protocol: 'UDP' }] };
    const flows = async (): Promise<string> => {
      const asks = Array.from({ length: 12 }, (_, i) =>
        responder(client, clusterIP, 53, { protocol: 'udp', from: 5300 + i }),
      );
      return (await Promise.all(asks.map(async (ask) => await ask()))).join();
    };
    await apply(spec, [local]);
    // Upstream does not always clear the flows that began before the Service existed.
    await settled();
    await answers(flows, Array(12).fill('one').join());
    await apply(spec, [local, remote]);
    await launch(mode);
    // A flow that has moved does not move back, so waiting tolerates only slow answers.
    await answers(flows, Array(12).fill('one').join());
    t.pass('the flows keep their endpoint after a proxy restart');
    // IPVS drops the UDP flows of a real server that gets no new ones.
    if (mode !== 'ipvs') {
      await apply(spec, [{ ...local, conditions: { ready: false, serving: true, terminating: true } }, remote]);
      await settled();
      await answers(flows, Array(12).fill('one').join());
      t.pass('the flows keep a terminating endpoint');
    }
    await apply(spec, [local], { targetPort: 8081 });
    await answers(flows, Array(12).fill('one-b').join());
  });

  if (mode === 'iptables')
    await t.test('iptables: source ranges are enforced while the filter table is flushed', async () => {
      await apply(restricted, [remote]);
      await isRestricted();
      await sh('iptables -F; iptables -X');
      await isRestricted();
    });

  // Upstream ignores the annotation, and has none of the following protections.
  if (!isOurs) continue;

  await t.test(`${mode}: flushed rules are restored without a Service change`, async () => {
    await launch(mode, [`--iptables-sync-period=${SLOWNESS}s`, `--ipvs-sync-period=${SLOWNESS}s`]);
    await apply(restricted, [remote]);
    await isRestricted();
    const flushes = {
      iptables: ['iptables -t nat -F', 'iptables -t nat -F PREROUTING'],
      ipvs: ['ipvsadm --clear', 'iptables -F'],
      nftables: ['nft flush table ip kube-proxy', 'nft flush map ip kube-proxy firewall-ips'],
    };
    for (const flush of flushes[mode]) {
      await sh(flush);
      await isRestricted();
    }
  });

  await t.test(`${mode}: upstream's rules are taken over, with their source ranges`, async () => {
    await node.do({ do: 'cleanup' });
    await apply(restricted, [remote]);
    await launch(mode, [], upstream);
    await isRestricted();
    await launch(mode);
    await isRestricted();
    await lacks('iptables-save', /--comment "kube/u);
    if (mode === 'nftables') return;
    await launch(mode, [], upstream);
    await launch('nftables');
    await lacks('iptables-save', proxyRules);
    await isRestricted();
    await launch(mode, [], upstream);
    await node.do({ do: 'cleanup' });
    await lacks('iptables-save; nft list tables', new RegExp(`${proxyRules.source}|kube-proxy$`, 'u'));
    if (mode === 'ipvs') await lacks('ipvsadm --save -n; ipset list -name; ip link', /^-A|KUBE|kube/u);
  });

  await t.test(`${mode}: the source range annotation restricts clients, and an invalid one admits none`, async () => {
    const annotated = async (ranges: string): Promise<void> =>
      await apply({ ...restricted, loadBalancerSourceRanges: [] }, [remote], {
        annotations: { 'service.beta.kubernetes.io/load-balancer-source-ranges': ranges },
      });
    await launch(mode);
    await annotated('203.0.113.0/24, 10.244.1.0/24');
    await isRestricted();
    await annotated('10.244.1.0/33');
    await answers(responder(pod1, balancerIP), 'silence');
    await annotated('');
    await answers(responder(client, balancerIP), 'two');
  });

  await t.test(`${mode}: an external IP cannot override a cluster IP`, async () => {
    await apply({ clusterIP: '10.96.0.21', externalIPs: [clusterIP] }, [local], { name: 'a' });
    await answers(responder(client, clusterIP), 'one');
    await apply({}, [remote]);
    await answers(responder(client, clusterIP), 'two');
    await hasEvent('AddressConflict a');
  });

  await t.test(`${mode}: the flows of a Service with 500 UDP ports follow an endpoint change`, async () => {
    const ports = Array.from({ length: 500 }, (_, i) => ({
      name: `p${i}`,
      protocol: 'UDP',
      port: 10_000 + i,
      nodePort: 31_000 + i,
    }));
    for (const [endpoint, name] of [[local, 'one'] as const, [remote, 'two'] as const]) {
      await apply({ type: 'LoadBalancer', ports }, [endpoint]);
      await answers(responder(client, balancerIP, 10_499, { protocol: 'udp', from: 5400 }), name);
      await answers(responder(client, nodeIP, 31_250, { protocol: 'udp', from: 5401 }), name);
    }
  });

  await t.test(`${mode}: the kernel accepts the rules of any Service, and other Services keep working`, async (t) => {
    await apply({}, [remote], { name: 'typo', targetPort: 80_800 });
    await hasEvent('InvalidValueIgnored typo');
    for (const { service, slices } of fc.sample(oddService(), { seed: 32, numRuns: 120 })) {
      await Promise.all(slices.map(async (slice) => await put('endpointSlices', slice)));
      await put('services', service);
    }
    await settled();
    t.match(await sh('curl -s http://127.0.0.1:10256/metrics'), /sync_failures_total 0\n/u);
    t.equal(await sh('curl -s http://127.0.0.1:10256/readyz'), 'ok');
  });
}

if (isOurs && modes.includes('ipvs')) {
  await t.test('ipvs: the virtual servers of other programs are preserved', async (t) => {
    const foreign = ['-A -t 192.0.2.1:81 -s rr', '-A -t 198.51.100.5:80 -s rr'];
    const flags = ['--ipvs-exclude-cidrs=198.51.100.0/24'];
    for (const server of foreign) await sh(`ipvsadm ${server}`);
    await apply(restricted, [remote]);
    await launch('ipvs', flags);
    await launch('iptables', flags);
    await lacks('ip link; ipset list -name', /kube-ipvs0|KUBE/u);
    t.same((await sh('ipvsadm --save -n')).trim().split('\n').toSorted(), foreign);
  });

  await t.test('ipvs: Service IPs stay when the dummy interface is up', async (t) => {
    await launch('ipvs');
    await apply({}, [remote]);
    await sh('ip link set kube-ipvs0 up');
    for (let i = 0; i < 3; i++) {
      await settled();
      t.match(await sh('ip address show dev kube-ipvs0'), containing(`${clusterIP}/32`));
      t.equal(await responder(client, clusterIP)(), 'two');
    }
  });

  await t.test('ipvs: a real server that the kernel refuses affects only its Service', async () => {
    await apply({}, [{ address: '10.244.1.255' }, remote], { name: 'broadcast' });
    await hasEvent('FailedToSyncRules broadcast');
    await settled();
    await answers(responder(client, clusterIP), 'two');
  });
}
