// Connectivity between the host, a node and the pods of two nodes, through each kind of Service.
import type { Test } from '@naru/testkit/tap';
import type { KubeList, Pod, Service } from '@naru/api';
import { eventually, runProgram as run, type ProcessCluster } from '@naru/testkit';
import { Agent } from '../agent.ts';
import { apply, networkOf, SLOWNESS, socketOf } from '../container-cluster.ts';

const patience = { deadlineMs: 60_000 * SLOWNESS };
/** The pods' port; Services have port 80. */
const TARGET_PORT = 9000;
/** The node of each pod. */
const placed = { near: 'node-1', far: 'node-2' } as const;
const udp = { protocol: 'udp' } as const;
const both = ['near', 'far'];
const refused = ['ECONNREFUSED'];

/** The file of a pod's network namespace, whose name only the node's runtime knows. */
async function namespaceOf(cluster: ProcessCluster, pod: keyof typeof placed): Promise<string> {
  const socket = socketOf(cluster, placed[pod]);
  const containers = ['--address', socket, '--namespace=k8s.io', 'containers'];
  const { stdout } = await run('ctr', [...containers, 'list', '--quiet', `labels."io.kubernetes.pod.name"==${pod}`]);
  for (const id of stdout.split('\n').filter((each) => each !== '')) {
    const [file] = /\/run\/netns\/[\w-]+/u.exec((await run('ctr', [...containers, 'info', id])).stdout) ?? [];
    if (file !== undefined) return file;
  }
  throw new Error(`the pod ${pod} has no network namespace`);
}

/** The addresses of a Service. */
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

/** Creates new Services, so that only the running kube-proxies can have written their rules. */
async function expose(cluster: ProcessCluster, mode: string): Promise<Services> {
  const ports = ['TCP', 'UDP'].map((protocol) => ({
    name: protocol.toLowerCase(),
    protocol,
    port: 80,
    targetPort: TARGET_PORT,
  }));
  await apply(
    cluster,
    ...Object.entries(specs).map(([name, spec]) => ({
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

/** The kernel state by which each kernel mode can be recognized. */
const traces: Readonly<Record<string, string>> = {
  iptables: 'KUBE-SVC-',
  ipvs: 'kube-ipvs0',
  nftables: 'ip kube-proxy',
};

type Ask = () => Promise<string>;

/** The pod's name in an answer, without the client address. */
const nameOf = (answer: string): string => answer.split(' ')[0] ?? '';

/** Waits until requests get all expected answers and no other. An expected answer may omit the client address. */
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

/** Starts a pod on each node. @returns a function that checks all cases while the nodes' kube-proxies run in `mode` */
export async function startTopology(
  test: Test,
  cluster: ProcessCluster,
): Promise<(t: Test, mode: string) => Promise<void>> {
  const network = networkOf(cluster);
  const [node1 = '', node2 = ''] = network.nodes.map(({ address }) => address);
  const agents = new AsyncDisposableStack();
  test.teardown(async () => await agents.disposeAsync());
  await apply(
    cluster,
    ...Object.entries(placed).map(([name, nodeName]) => ({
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

  const enter = async (file: string): Promise<Agent> => agents.use(await Agent.start(file));
  const host = await enter('/proc/self/ns/net');
  const node = await enter(`/run/netns/${network.nodes[0]?.namespace}`);
  const near = await enter(await namespaceOf(cluster, 'near'));
  const far = await enter(await namespaceOf(cluster, 'far'));
  // Each answers with its name and the client's address.
  for (const [name, agent] of Object.entries({ near, far })) await agent.do({ do: 'serve', name, port: TARGET_PORT });

  async function tracesOnNode(): Promise<readonly string[]> {
    const script = 'nft list tables; iptables-save -t nat; ip link';
    const found = await node.do({ do: 'run', program: 'sh', args: ['-c', script] });
    return Object.keys(traces).filter((mode) => found.includes(traces[mode] ?? ''));
  }

  const machine = network.hostAddress;
  const kubernetes = `https://${network.kubernetesServiceIp}/livez`;
  const livez = async (agent: Agent): Promise<string> =>
    await agent.do({ do: 'run', program: 'curl', args: ['-sk', '--max-time', String(10 * SLOWNESS), kubernetes] });
  /** The last address of the Service range. */
  const unassigned = network.serviceCidr.replace('.0.0/16', '.255.254');

  /** Each case has a title, a request and the expected answers. */
  function cases({ web, local }: Services, mode: string): readonly (readonly [string, Ask, string[]])[] {
    const isByKernel = mode !== 'userspace';
    return [
      ['from the host to a pod', () => host.ask(addressOf('far'), TARGET_PORT), [`far ${machine}`]],
      ['from the host to a ClusterIP', () => host.ask(web.clusterIP), both],
      ['from the host to a ClusterIP over UDP', () => host.ask(web.clusterIP, 80, udp), both],
      ['from the host to a load balancer', () => host.ask(web.balancer), both],
      ['from the host to its own NodePort', () => host.ask(machine, web.nodePort), both],
      ['from the host to its own NodePort by localhost', () => host.ask('127.0.0.1', web.nodePort), both],
      ['from the host to a NodePort of the second node', () => host.ask(node2, web.nodePort), both],
      ['from the host to a NodePort of the second node over UDP', () => host.ask(node2, web.nodePort, udp), both],
      ['from the host to an unassigned ClusterIP', () => host.ask(unassigned), refused],
      ['from a node to a ClusterIP', () => node.ask(web.clusterIP), both],
      ['from a node to the API', () => livez(node), ['ok']],
      ['from a pod to the API', () => livez(near), ['ok']],
      [
        'from a pod to a pod on the other node',
        () => near.ask(addressOf('far'), TARGET_PORT),
        [`far ${addressOf('near')}`],
      ],
      ['from a pod to a ClusterIP of which it is an endpoint', () => near.ask(web.clusterIP), both],
      ['from a pod to a ClusterIP over UDP', () => near.ask(web.clusterIP, 80, udp), both],
      ['from a pod to a load balancer', () => near.ask(web.balancer), both],
      ['from a pod to an unassigned ClusterIP', () => near.ask(unassigned), refused],
      // With the external policy Local, and an endpoint on the first node only.
      [
        'Local: from the host to the node that has a pod',
        () => host.ask(node1, local.nodePort),
        [isByKernel ? `near ${machine}` : 'near'],
      ],
      [
        'Local: from the host to the node that has none',
        () => host.ask(node2, local.nodePort),
        [isByKernel ? 'silence' : 'near'],
      ],
      ['Local: from the host to localhost', () => host.ask('127.0.0.1', local.nodePort), ['near']],
      ['Local: from a pod to the node that has none', () => far.ask(node2, local.nodePort), ['near']],
      ['Local: from a pod to the other node and back to itself', () => near.ask(node2, local.nodePort), ['near']],
    ];
  }

  return async (t, mode) => {
    const services = await expose(cluster, mode);
    // Otherwise the requests to it would leave this machine.
    t.match(
      (await run('ip', ['route', 'get', unassigned])).stdout,
      /^local /u,
      'an unassigned ClusterIP has a local route',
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
    t.match(await near.ask('198.51.100.1'), /^(?:ENETUNREACH|silence)$/u, 'pods have no egress');
    t.same(await tracesOnNode(), mode === 'userspace' ? [] : [mode], 'only this mode has rules on the node');
  };
}

/** Checks the default mode. */
export async function testTopology(t: Test, cluster: ProcessCluster): Promise<void> {
  const checkMode = await startTopology(t, cluster);
  await checkMode(t, 'nftables');
}
