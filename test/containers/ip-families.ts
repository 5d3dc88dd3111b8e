/** The traffic of a cluster with two container nodes, in each of its IP families. */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { containing, type Test } from '@naru/testkit/tap';
import { familyOf, podIPsOf, type Ingress, type IpFamilyName, type Node, type Pod, type Service } from '@naru/api';
import { formatHostPort } from '@naru/component';
import { eventually, runProgram } from '@naru/testkit';
import { BUSYBOX_IMAGE } from './busybox-image.ts';

export interface FamilyCluster {
  readonly families: readonly IpFamilyName[];
  /** The nodes of the server and of the client. */
  readonly nodes: readonly [string, string];
  readonly kubectl: (...args: readonly string[]) => Promise<string>;
  /** Whether an ingress has the address of the client's node, as on a machine that joined the control plane. */
  readonly isIngressNode?: boolean;
  /** Runs a program on a machine that is no node. Default: this one. */
  readonly outside?: (program: string, ...args: readonly string[]) => Promise<string>;
}

const patiently = { deadlineMs: 90_000 } as const;
const HOST_PORT = 8099;
const ANSWER = 'hello\n';

const pod = (name: string, nodeName: string, script: string, more = ''): string => `
apiVersion: v1
kind: Pod
metadata: { name: ${name}, labels: { app: ${name} } }
spec:
  nodeName: ${nodeName}
  terminationGracePeriodSeconds: 0
  containers:
    - { name: main, image: '${BUSYBOX_IMAGE}', command: [sh, -c, '${script}'], ${more} }`;

const service = (name: string, spec: string): string =>
  `{ apiVersion: v1, kind: Service, metadata: { name: ${name} }, spec: { selector: { app: web }, ports: [{ port: 8080 }], ${spec} } }`;

const serviceOf = (family: string): string => `web-${family.toLowerCase()}`;

const workload = ({ families, nodes }: FamilyCluster): readonly string[] => [
  pod(
    'web',
    nodes[0],
    'echo hello > /tmp/index.html; httpd -f -p 8080 -h /tmp',
    `ports: [{ containerPort: 8080, hostPort: ${HOST_PORT} }], readinessProbe: { httpGet: { port: 8080 }, periodSeconds: 1 }`,
  ),
  pod('client', nodes[1], 'sleep 3600', 'env: [{ name: IPS, valueFrom: { fieldRef: { fieldPath: status.podIPs } } }]'),
  service('web', 'type: LoadBalancer, ipFamilyPolicy: PreferDualStack'),
  ...families.flatMap((family) => [
    service(serviceOf(family), `ipFamilies: [${family}]`),
    `{ apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: { name: ${serviceOf(family)} }, spec: { rules: [{ host: ${serviceOf(family)},
       http: { paths: [{ path: /, pathType: Prefix, backend: { service: { name: ${serviceOf(family)}, port: { number: 8080 } } } }] } }] } }`,
  ]),
];

const policy = (ingress: string): string =>
  `{ apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: { name: web }, spec: { podSelector: {}, ingress: [${ingress}] } }`;

/** Creates a workload in the default namespace, checks its traffic, and deletes it. */
export async function testIpFamilies(t: Test, cluster: FamilyCluster): Promise<void> {
  const { families, nodes, kubectl } = cluster;
  const { outside = async (program, ...args) => (await runProgram(program, args)).stdout } = cluster;
  const file = join(t.testdir(), 'manifest.yaml');
  const withFile = async (documents: readonly string[], ...args: readonly string[]): Promise<void> => {
    // kubectl may read a file that starts with a brace as JSON.
    await writeFile(file, documents.map((each) => `---\n${each}\n`).join(''));
    await kubectl(...args, '-f', file);
  };
  const apply = async (...documents: readonly string[]): Promise<void> => await withFile(documents, 'apply');
  const get = async <T>(name: string): Promise<T> => JSON.parse(await kubectl('get', name, '--output=json')) as T;
  const inClient = async (script: string): Promise<string> => await kubectl('exec', 'client', '--', 'sh', '-c', script);
  const urlOf = (host: string, port: number): string => `http://${formatHostPort({ host, port })}/`;
  const fromPod = (url: string) => async () => await inClient(`timeout 2 wget -q -O - ${url}`);
  const fromOutside = (url: string, host = 'any') => {
    const args = [
      '--silent',
      '--fail',
      '--globoff',
      '--noproxy',
      '*',
      '--max-time',
      '2',
      '--header',
      `Host: ${host}`,
      url,
    ];
    return async () => await outside('curl', ...args);
  };

  await apply(...workload(cluster));
  await kubectl('wait', '--for=condition=Ready', 'pod/web', 'pod/client', '--timeout=100s');
  const client = await get<Pod>('pod/client');
  const nodeObjects = await Promise.all(nodes.map(async (name) => await get<Node>(`node/${name}`)));
  const nodeIps = nodeObjects.map(({ status }) =>
    (status?.addresses ?? []).flatMap(({ type, address }) => (type === 'InternalIP' ? address : [])),
  );
  const [web, ingressIps] = await eventually(async () => {
    const [balanced, { status }] = [
      await get<Service>('service/web'),
      await get<Ingress>(`ingress/${serviceOf(families[0] ?? '')}`),
    ];
    // An entry with ports is one for clients on another network.
    const ips = (status?.loadBalancer?.ingress ?? []).flatMap(({ ip = '', ports }) => (ports === undefined ? ip : []));
    assert.ok(new Set(ips.map(familyOf)).isSupersetOf(new Set(families)), `the Ingress has ${ips.join()}`);
    assert.equal(balanced.status?.loadBalancer?.ingress?.length, families.length);
    return [balanced, ips] as const;
  }, patiently);
  const balancerIps = (web.status?.loadBalancer?.ingress ?? []).map(({ ip = '' }) => ip);

  await t.test('nodes, pods and Services have an address in each family', async (t) => {
    const lists = {
      podCIDRs: nodeObjects[1]?.spec?.podCIDRs,
      nodeIps: nodeIps[1],
      podIPs: podIPsOf(client),
      clusterIPs: web.spec?.clusterIPs,
      balancerIps,
    };
    for (const [name, list] of Object.entries(lists)) t.same(list?.map(familyOf), families, name);
    t.same(
      client.status?.hostIPs?.map(({ ip }) => ip),
      nodeIps[1],
    );
    t.equal(await inClient('echo $IPS'), `${podIPsOf(client).join()}\n`);
    for (const ip of podIPsOf(client)) t.match(await inClient('cat /etc/hosts'), containing(`${ip}\tclient\n`));
    for (const ip of web.spec?.clusterIPs ?? []) {
      t.match(
        await eventually(async () => await inClient('nslookup web.default.svc.cluster.local'), patiently),
        containing(ip),
      );
      t.match(await inClient(`nslookup ${ip}`), containing('web.default.svc.cluster.local'));
    }
    await t.resolves(inClient('nc -w 5 $KUBERNETES_SERVICE_HOST 443 < /dev/null'), 'pods reach the API');
  });

  const nodePort = web.spec?.ports?.[0]?.nodePort ?? 0;
  const throughIngress = ingressIps.flatMap((ip) =>
    families.map(
      (family) => [`the ingress at ${ip}, to ${family}`, fromOutside(urlOf(ip, 80), serviceOf(family))] as const,
    ),
  );
  const nodePortsOf = (ips: readonly string[] = []) =>
    ips.map((ip) => [`the NodePort of ${ip}`, fromOutside(urlOf(ip, nodePort))] as const);
  const masqueradedByClientNode = [
    ...balancerIps.map((ip) => [`the load balancer ${ip}`, fromPod(urlOf(ip, 8080))] as const),
    ...nodePortsOf(nodeIps[1]),
  ];
  const others = [
    ...families.map((family) => [`${family} by name`, fromPod(urlOf(serviceOf(family), 8080))] as const),
    ...masqueradedByClientNode,
    ...nodePortsOf(nodeIps[0]),
    ...(nodeIps[0] ?? []).map((ip) => [`the host port of ${ip}`, fromOutside(urlOf(ip, HOST_PORT))] as const),
  ];
  /** Waits until exactly these paths lead to the pod. */
  const expectOpen = async (wanted: readonly (readonly [name: string, ask: unknown])[]): Promise<void> => {
    const all = [...others, ...throughIngress];
    await eventually(async () => {
      const answers = await Promise.all(all.map(async ([, ask]) => await ask().catch(() => '')));
      assert.deepEqual(
        all.filter((_, i) => answers[i] === ANSWER).map(([name]) => name),
        wanted.map(([name]) => name),
      );
    }, patiently);
  };

  await t.resolves(
    expectOpen([...others, ...throughIngress]),
    'pods and outside clients reach the Service in each family',
  );
  await apply(policy(''));
  await t.resolves(expectOpen([]), 'a deny-all policy blocks traffic in each family');
  await apply(
    policy(
      '{ from: [{ namespaceSelector: {}, podSelector: { matchLabels: { app.kubernetes.io/name: naru-ingress } } }] }',
    ),
  );
  await t.resolves(
    expectOpen([...(cluster.isIngressNode === true ? masqueradedByClientNode : []), ...throughIngress]),
    "a policy admits only the ingress's addresses in each family",
  );
  await withFile([policy(''), ...workload(cluster)], 'delete', '--now');
}
