/** The options of each component: those of `naru up --runtime hollow`, without files, leader election and health ports. */
import { formatIp, parseCidr, signerNames } from '@naru/api';
import { apiserverFlags, toOptions, type ApiserverStartOptions } from '@naru/apiserver';
import { defaultLeaderElection, type RestClientOptions } from '@naru/client';
import { parseFlags, type Connect } from '@naru/component';
import type { ServerOptions as ControllerManagerOptions } from '@naru/controller-manager';
import { hollowNodeOptions, type HollowNodesOptions } from '@naru/kubelet';
import { defaultConfig, type SchedulerOptions } from '@naru/scheduler';
import type { ClusterCredentials } from './cluster-credentials.ts';
import {
  apiserverPolicyFlags,
  DEFAULT_STORAGE_CLASS,
  hollowMaxPods,
  hollowNodeCidrMaskSize,
  LOOPBACK,
  loopbackRanges,
} from './cluster-defaults.ts';
import { runsController, type ClusterShape } from './cluster-shape.ts';

/** No cluster of `naru up` uses block 0. Nothing binds these addresses, and a connection to one cannot leave the machine. */
const ranges = loopbackRanges(0);
/** The store has no address; its URL only names it in messages. */
export const STORE_URL = 'http://in-process';
/** The default of `--cluster-signing-duration`. */
const SIGNING_DURATION_MS = 365 * 24 * 3_600_000;

/** Admission plugins that would keep every pod from running without their controller. */
const controllerOfPlugin = {
  ServiceAccount: 'serviceaccount-controller',
  TaintNodesByCondition: 'node-lifecycle-controller',
};

/** The API server's identity towards the kubelets. */
export const kubeletClient = { user: 'kube-apiserver-kubelet-client', groups: ['system:masters'] } as const;

const apiserverHosts: readonly string[] = [
  LOOPBACK,
  'localhost',
  ranges.kubernetesServiceIp,
  'kubernetes',
  'kubernetes.default',
  'kubernetes.default.svc',
  'kubernetes.default.svc.cluster.local',
];

export async function apiserverOptions(
  credentials: ClusterCredentials,
  etcdConnect: Connect,
  shape: ClusterShape,
): Promise<ApiserverStartOptions> {
  const flags = {
    ...apiserverPolicyFlags,
    'etcd-servers': STORE_URL,
    'bind-address': LOOPBACK,
    'secure-port': '0',
    'service-cluster-ip-range': ranges.serviceCidr,
    'disable-admission-plugins': Object.entries(controllerOfPlugin)
      .flatMap(([plugin, controller]) => (runsController(shape, controller) ? [] : plugin))
      .join(','),
  };
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  const base = await toOptions(parseFlags(apiserverFlags, args));
  const { cert, key, ca } = credentials.issue({ hosts: apiserverHosts });
  const { serviceAccountKey } = credentials;
  return {
    ...base,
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
  { nodes, controllers }: ClusterShape,
): ControllerManagerOptions {
  return {
    api,
    controllers,
    leaderElection: { ...defaultLeaderElection('kube-controller-manager'), leaderElect: false },
    allocateNodeCidrs: true,
    clusterCidr: ranges.podCidr,
    nodeCidrMaskSize: hollowNodeCidrMaskSize(nodes),
    loadBalancerCidr: parseCidr(ranges.loadBalancerCidr),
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
  { nodes }: ClusterShape,
): HollowNodesOptions {
  const { cert, key, ca } = credentials.issue({ hosts: [LOOPBACK] });
  return {
    ...hollowNodeOptions(''),
    api,
    maxPods: hollowMaxPods(nodes),
    tls: { cert, key },
    clientCA: { ca },
    authenticateByWebhook: true,
    authorizeByWebhook: true,
  };
}

/** The pod CIDR of the node with index `i`. */
export function podCidrOf(i: number, { nodes }: ClusterShape): string {
  const bits = hollowNodeCidrMaskSize(nodes);
  const first = parseCidr(ranges.podCidr)?.number ?? 0n;
  return `${formatIp({ family: 4, number: first + (BigInt(i) << BigInt(32 - bits)) })}/${bits}`;
}
