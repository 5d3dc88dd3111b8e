// Who reaches whom in a cluster of two container nodes, in each mode of kube-proxy: the machine, a node, pods on either node.
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import type { KubeList, Pod, Service } from '@naru/api';
import { eventually, ProcessCluster } from '@naru/testkit';
import { containerNetwork } from '../../packages/naru/src/machine/container-network.ts';
import { machineLimits } from '../../scripts/machine-limits.ts';
import { ensureContainerd, hasIpvs } from '../../scripts/programs.ts';
import { Agent } from './agent.ts';

if ((await ensureContainerd()) === undefined) {
  t.plan(0, 'container nodes need root and containerd');
  process.exit(0);
}

/** Those given as arguments, else all. */
const modes = process.argv.length > 2 ? process.argv.slice(2) : ['userspace', 'iptables', 'ipvs', 'nftables'];
const lacksIpvs = process.argv.length === 2 && !(await hasIpvs());
/** Of a machine that takes several times as long as others. */
const SLOWNESS = Number(process.env['SLOWNESS'] ?? 1);
const patience = { deadlineMs: 60_000 * SLOWNESS };
const PORT_BASE = 27_200;
/** Where pods answer; Services have port 80. */
const TARGET_PORT = 9000;
const root = join(import.meta.dirname, '..', '..');
const run = promisify(execFile);
const network = containerNetwork({ portBase: PORT_BASE, nodes: 2 });
const [node1 = '', node2 = ''] = network.nodes.map(({ address }) => address);
/** In the cluster's folder, in which its processes run. */
const CONFIG_FILE = 'kube-proxy.json';

/** What kube-proxies of nodes go by from their next start. */
function configure(mode: string, dataDir: string): void {
  const configuration = {
    apiVersion: 'kubeproxy.config.k8s.io/v1alpha1',
    kind: 'KubeProxyConfiguration',
    clientConnection: { kubeconfig: join(dataDir, 'kube-proxy.kubeconfig') },
    clusterCIDR: network.podCidr,
    mode,
  };
  writeFileSync(join(dataDir, CONFIG_FILE), JSON.stringify(configuration));
}

const cluster = await ProcessCluster.start({
  root,
  portBase: PORT_BASE,
  commandTimeoutMs: 120_000 * SLOWNESS,
  prepare: (dataDir) => configure(modes[0] ?? '', dataDir),
  flags: [
    '--kv=1',
    '--apiservers=1',
    '--nodes=2',
    '--runtime=containerd',
    `--extra-config=kube-proxy.config=${CONFIG_FILE}`,
    // An emulated machine may be too slow for the deadlines of Leases.
    '--extra-config=controller-manager.leader-elect=false',
    '--extra-config=scheduler.leader-elect=false',
    `--extra-config=controller-manager.node-monitor-grace-period=${50 * SLOWNESS}s`,
    `--timeout=${120 * SLOWNESS}s`,
  ],
});
const agents = new AsyncDisposableStack();
t.teardown(async () => {
  await agents.disposeAsync();
  await cluster[Symbol.asyncDispose]();
});

async function apply(items: readonly object[]): Promise<void> {
  const input = JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
  await cluster.kubectlResult(['apply', '-f', '-'], { input });
}

/** Pods, by the nodes that they are on. */
const placed = { near: 'node-1', far: 'node-2' } as const;
await apply(
  Object.entries(placed).map(([name, nodeName]) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', labels: { app: 'web', name } },
    spec: { nodeName, containers: [{ name: 'main', image: 'naru.dev/hello:1' }] },
  })),
);
await cluster.kubectl('wait', '--for=condition=Ready', 'pod/near', 'pod/far', `--timeout=${60 * SLOWNESS}s`);
const pods = JSON.parse(await cluster.kubectl('get', 'pods', '-o=json')) as KubeList<Pod>;
const addressOf = (pod: string): string =>
  pods.items.find(({ metadata }) => metadata.name === pod)?.status?.podIP ?? '';

/** The file of a pod's network namespace, whose name only the node's runtime knows. */
async function namespaceOf(pod: keyof typeof placed): Promise<string> {
  const socket = join(network.runFolder, placed[pod], 'containerd.sock');
  const containers = ['--address', socket, '--namespace=k8s.io', 'containers'];
  const { stdout } = await run('ctr', [...containers, 'list', '--quiet', `labels."io.kubernetes.pod.name"==${pod}`]);
  for (const id of stdout.split('\n').filter((each) => each !== '')) {
    const [file] = /\/run\/netns\/[\w-]+/u.exec((await run('ctr', [...containers, 'info', id])).stdout) ?? [];
    if (file !== undefined) return file;
  }
  throw new Error(`the pod ${pod} has no network namespace`);
}

const enter = async (file: string): Promise<Agent> => agents.use(await Agent.start(file));
const host = await enter('/proc/self/ns/net');
const node = await enter(`/run/netns/${network.nodes[0]?.namespace}`);
const near = await enter(await namespaceOf('near'));
const far = await enter(await namespaceOf('far'));
// Who asks hears the pod's name, and the address that the pod saw.
for (const [name, agent] of Object.entries({ near, far })) await agent.do({ do: 'serve', name, port: TARGET_PORT });

const udp = { protocol: 'udp' } as const;

/** Where a Service is reached. */
interface Reached {
  readonly clusterIP: string;
  readonly nodePort: number;
  readonly balancer: string;
}

const specs = {
  web: { type: 'LoadBalancer', selector: { app: 'web' } },
  sticky: { type: 'NodePort', selector: { app: 'web' }, sessionAffinity: 'ClientIP' },
  local: { type: 'NodePort', selector: { name: 'near' }, externalTrafficPolicy: 'Local' },
} as const;
type Services = Readonly<Record<keyof typeof specs, Reached>>;

/** Makes Services that no kube-proxy knew before: who answers there has been led by one that runs now. */
async function expose(mode: string): Promise<Services> {
  const ports = ['TCP', 'UDP'].map((protocol) => ({
    name: protocol.toLowerCase(),
    protocol,
    port: 80,
    targetPort: TARGET_PORT,
  }));
  await apply(
    Object.entries(specs).map(([name, spec]) => ({
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: `${name}-${mode}`, namespace: 'default' },
      spec: { ...spec, ports },
    })),
  );
  return await eventually(async () => {
    const { items } = JSON.parse(await cluster.kubectl('get', 'services', '-o=json')) as KubeList<Service>;
    const reached = (name: string): Reached => {
      const { spec, status } = items.find(({ metadata }) => metadata.name === `${name}-${mode}`) ?? {};
      const balancer = status?.loadBalancer?.ingress?.[0]?.ip ?? '';
      return { clusterIP: spec?.clusterIP ?? '', nodePort: spec?.ports?.[0]?.nodePort ?? 0, balancer };
    };
    const services = { web: reached('web'), sticky: reached('sticky'), local: reached('local') };
    if (services.web.balancer === '') throw new Error('the load balancer has no address');
    return services;
  }, patience);
}

/** What a node has in its kernel while another than this process passes traffic on. */
const traces: Readonly<Record<string, string>> = {
  iptables: 'KUBE-SVC-',
  ipvs: 'kube-ipvs0',
  nftables: 'ip kube-proxy',
};

async function tracesOnNode(): Promise<readonly string[]> {
  const script = 'nft list tables; iptables-save -t nat; ip link';
  const found = await node.do({ do: 'run', program: 'sh', args: ['-c', script] });
  return Object.keys(traces).filter((mode) => found.includes(traces[mode] ?? ''));
}

type Ask = () => Promise<string>;

/** Who answered, without the address that it saw. */
const nameOf = (answer: string): string => answer.split(' ')[0] ?? '';

/** Asks until all of these have answered, and nothing else does. Who answers may be named with the address that it saw, or without. */
async function answers(ask: Ask, expected: readonly string[]): Promise<void> {
  const askOnce = async (): Promise<string> => {
    const answer = await ask();
    return expected.includes(answer) ? answer : nameOf(answer);
  };
  await eventually(async () => {
    const seen = new Set<string>();
    for (let i = 0; i < 40 && seen.size < expected.length; i++) seen.add(await askOnce());
    seen.add(await askOnce());
    const found = [...seen].toSorted().join(', ');
    if (found !== expected.toSorted().join(', ')) throw new Error(`${found} instead of ${expected.join(', ')}`);
  }, patience);
}

const machine = network.hostAddress;
const kubernetes = `https://${network.kubernetesServiceIp}/livez`;
const livez = async (agent: Agent): Promise<string> =>
  await agent.do({ do: 'run', program: 'curl', args: ['-sk', '--max-time', String(10 * SLOWNESS), kubernetes] });
/** An address that no Service has: the last of the range. */
const nobody = network.serviceCidr.replace('.0.0/16', '.255.254');
const both = ['near', 'far'];
const refused = ['ECONNREFUSED'];

/** Who asks whom, and who answers. */
function cases({ web, local }: Services, mode: string): readonly (readonly [string, Ask, string[]])[] {
  const isByKernel = mode !== 'userspace';
  return [
    ['the machine asks a pod', () => host.ask(addressOf('far'), TARGET_PORT), [`far ${machine}`]],
    ['the machine asks a ClusterIP', () => host.ask(web.clusterIP), both],
    ['the machine asks a ClusterIP by UDP', () => host.ask(web.clusterIP, 80, udp), both],
    ['the machine asks a load balancer', () => host.ask(web.balancer), both],
    ['the machine asks its own NodePort', () => host.ask(machine, web.nodePort), both],
    ['the machine asks its own NodePort by localhost', () => host.ask('127.0.0.1', web.nodePort), both],
    ['the machine asks a NodePort of the second node', () => host.ask(node2, web.nodePort), both],
    ['the machine asks a NodePort of the second node by UDP', () => host.ask(node2, web.nodePort, udp), both],
    ['the machine asks an address of no Service', () => host.ask(nobody), refused],
    ['a node asks a ClusterIP', () => node.ask(web.clusterIP), both],
    ['a node asks the API', () => livez(node), ['ok']],
    ['a pod asks the API', () => livez(near), ['ok']],
    ['a pod asks one of the other node', () => near.ask(addressOf('far'), TARGET_PORT), [`far ${addressOf('near')}`]],
    ['a pod asks a ClusterIP, and is an endpoint itself', () => near.ask(web.clusterIP), both],
    ['a pod asks a ClusterIP by UDP', () => near.ask(web.clusterIP, 80, udp), both],
    ['a pod asks a load balancer', () => near.ask(web.balancer), both],
    ['a pod asks an address of no Service', () => near.ask(nobody), refused],
    // With the external policy Local, and an endpoint on the first node only.
    [
      'Local: the machine asks the node that has a pod',
      () => host.ask(node1, local.nodePort),
      [isByKernel ? `near ${machine}` : 'near'],
    ],
    [
      'Local: the machine asks the node that has none',
      () => host.ask(node2, local.nodePort),
      [isByKernel ? 'silence' : 'near'],
    ],
    ['Local: the machine asks itself', () => host.ask('127.0.0.1', local.nodePort), ['near']],
    ['Local: a pod asks the node that has none', () => far.ask(node2, local.nodePort), ['near']],
    ['Local: a pod asks the other node, and is the endpoint itself', () => near.ask(node2, local.nodePort), ['near']],
  ];
}

for (const [i, mode] of modes.entries()) {
  await t.test(mode, { skip: mode === 'ipvs' && lacksIpvs && machineLimits.ipvs }, async (t) => {
    if (i > 0) {
      configure(mode, cluster.dataDir);
      await Promise.all(['kube-proxy-1', 'kube-proxy-2'].map(async (each) => await cluster.naru('restart', each)));
    }
    const services = await expose(mode);
    // What is not caught by the cluster would leave this machine.
    t.match(
      (await run('ip', ['route', 'get', nobody])).stdout,
      /^local /u,
      'the address of no Service is the machine’s own',
    );
    for (const [name, ask, expected] of cases(services, mode)) {
      await answers(ask, expected);
      t.pass(name);
    }
    for (const [name, agent] of Object.entries({ host, node, near })) {
      const seen = new Set<string>();
      const ask = async (): Promise<void> => {
        const name = nameOf(await agent.ask(services.sticky.clusterIP));
        if (!both.includes(name)) throw new Error(name);
        seen.add(name);
      };
      for (let n = 0; n < 12; n++) await eventually(ask, patience);
      t.equal(seen.size, 1, `sessionAffinity: ${name} keeps its endpoint`);
    }
    t.match(await near.ask('198.51.100.1'), /^(?:ENETUNREACH|silence)$/u, 'pods have no way out');
    t.same(await tracesOnNode(), mode === 'userspace' ? [] : [mode], 'this mode leads');
  });
}
