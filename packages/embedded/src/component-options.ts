/** The options of each component: those of `naru up --runtime hollow`, without files, leader election and health ports. */
import { familyOf, parseCidrs, parseQuantity, signerNames, splitDualStack, type GroupedNode } from '@naru/api';
import { apiserverFlags, toOptions, type ApiserverStartOptions } from '@naru/apiserver';
import { defaultLeaderElection, type RestClientOptions } from '@naru/client';
import { formatHostPort, parseFlags, type Connect, type HostPort } from '@naru/component';
import { nodeCidrMaskSizes, NodeCidrs, type ServerOptions as ControllerManagerOptions } from '@naru/controller-manager';
import { hollowNodeOptions, type HollowNodesOptions } from '@naru/kubelet';
import { defaultConfig, type SchedulerOptions } from '@naru/scheduler';
import { ClusterCredentials } from './cluster-credentials.ts';
import {
  apiserverPolicyFlags,
  DEFAULT_STORAGE_CLASS,
  hollowMaxPods,
  hollowNodeIps,
  LOOPBACK,
  loopbackRanges,
  overflowPodCidr,
} from './cluster-defaults.ts';
import { runsController, type ClusterShape } from './cluster-shape.ts';

/** No cluster of `naru up` uses block 0. Nothing binds these addresses, and a connection to an IPv4 one cannot leave the machine. */
const rangesOf = ({ ipFamily }: ClusterShape) => loopbackRanges(0, ipFamily);
/** The store has no address; its URL only names it in messages. */
export const STORE_URL = 'http://in-process';
/** The default of `--cluster-signing-duration`. */
const SIGNING_DURATION_MS = 365 * 24 * 3_600_000;

/** Admission plugins that would keep pods from running without their controller. */
const controllerOfPlugin = {
  FakeNodePodCIDRs: 'node-ipam-controller',
  ServiceAccount: 'serviceaccount-controller',
  TaintNodesByCondition: 'node-lifecycle-controller',
};

/** The API server's identity towards the kubelets. */
export const kubeletClient = { user: 'kube-apiserver-kubelet-client', groups: ['system:masters'] } as const;

/** The API server's identity towards extension API servers, and the headers in which it names the user. */
const FRONT_PROXY_USER = 'front-proxy-client';
const frontProxyHeaders = {
  usernameHeaders: ['X-Remote-User'],
  uidHeaders: ['X-Remote-Uid'],
  groupHeaders: ['X-Remote-Group'],
  extraHeadersPrefix: ['X-Remote-Extra-'],
};

const apiserverHosts: readonly string[] = [
  LOOPBACK,
  'localhost',
  'kubernetes',
  'kubernetes.default',
  'kubernetes.default.svc',
  'kubernetes.default.svc.cluster.local',
];

export async function apiserverOptions(
  credentials: ClusterCredentials,
  etcdConnect: Connect,
  shape: ClusterShape,
  redirects: ReadonlyMap<string, HostPort>,
): Promise<ApiserverStartOptions> {
  const ranges = rangesOf(shape);
  const flags = {
    ...apiserverPolicyFlags,
    'etcd-servers': STORE_URL,
    'bind-address': LOOPBACK,
    'advertise-address': splitDualStack(hollowNodeIps(shape.ipFamily))[0] ?? LOOPBACK,
    'secure-port': '0',
    'service-cluster-ip-range': ranges.serviceCidr,
    'disable-admission-plugins': Object.entries(controllerOfPlugin)
      .flatMap(([plugin, controller]) => (runsController(shape, controller) ? [] : plugin))
      .join(','),
  };
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  const base = await toOptions(parseFlags(apiserverFlags, args));
  const { cert, key, ca } = credentials.issue({ hosts: [...apiserverHosts, ranges.kubernetesServiceIp] });
  const { serviceAccountKey } = credentials;
  // Its own CA, since a certificate of the front proxy's CA may claim any identity.
  const frontProxy = new ClusterCredentials('front-proxy-ca').issue({ user: FRONT_PROXY_USER });
  return {
    ...base,
    requestHeader: { ...frontProxyHeaders, clientCa: { ca: frontProxy.ca }, allowedNames: [FRONT_PROXY_USER] },
    aggregator: {
      ...base.aggregator,
      certificate: { cert: frontProxy.cert, key: frontProxy.key },
      redirect: (endpoint) => redirects.get(formatHostPort(endpoint)) ?? endpoint,
    },
    etcdConnect,
    tls: { certificate: { cert, key }, clientCa: { ca } },
    tokens: credentials.tokenFile,
    serviceAccounts: { ...base.serviceAccounts, signingKey: serviceAccountKey, keys: [serviceAccountKey] },
    kubelet: { ...base.kubelet, tls: credentials.issue(kubeletClient) },
  };
}

export function controllerManagerOptions(
  api: RestClientOptions,
  { ca, serviceAccountKey }: ClusterCredentials,
  shape: ClusterShape,
): ControllerManagerOptions {
  const [{ controllers }, ranges] = [shape, rangesOf(shape)];
  return {
    api,
    controllers,
    leaderElection: { ...defaultLeaderElection('kube-controller-manager'), leaderElect: false },
    allocateNodeCidrs: true,
    clusterCidr: ranges.podCidr,
    overflowClusterCidr: overflowPodCidr(0),
    loadBalancerCidr: parseCidrs(ranges.loadBalancerCidr),
    localStorageClass: DEFAULT_STORAGE_CLASS,
    rootCa: { ca: ca.cert },
    serviceAccountKey,
    signing: {
      signers: new Map(Object.values(signerNames).map((name) => [name, ca])),
      durationMs: SIGNING_DURATION_MS,
    },
  };
}

export function schedulerOptions(api: RestClientOptions): SchedulerOptions {
  const config = defaultConfig();
  return { api, config: { ...config, leaderElection: { ...config.leaderElection, leaderElect: false } } };
}

export function hollowNodesOptions(
  api: RestClientOptions,
  credentials: ClusterCredentials,
  { nodes, ipFamily }: ClusterShape,
): HollowNodesOptions {
  const [nodeIP = LOOPBACK, secondaryNodeIP] = splitDualStack(hollowNodeIps(ipFamily));
  const { cert, key, ca } = credentials.issue({ hosts: [nodeIP] });
  const defaults = hollowNodeOptions('');
  return {
    ...defaults,
    node: { ...defaults.node, maxPods: hollowMaxPods(nodes) },
    network: { nodeIP, secondaryNodeIP },
    server: { ...defaults.server, address: nodeIP, authenticateByWebhook: true, authorizeByWebhook: true },
    api,
    tls: { cert, key },
    clientCA: { ca },
  };
}

/** Returns a function that allocates a node's pod CIDRs, as a dual-stack list, the way the controller would. */
export function podCidrAllocator(shape: ClusterShape): (node: GroupedNode) => string {
  const families = splitDualStack(rangesOf(shape).podCidr).map((clusterCidr) => {
    const family = familyOf(clusterCidr);
    const overflowCidr = family === 'IPv4' ? overflowPodCidr(0) : undefined;
    return new NodeCidrs({ clusterCidr, overflowCidr, maskSize: nodeCidrMaskSizes[family] });
  });
  return ({ capacity }) => {
    const pods = parseQuantity(capacity['pods'] ?? hollowMaxPods(shape.nodes)).toNumber();
    return families.map((each) => each.allocate(pods)).join();
  };
}
