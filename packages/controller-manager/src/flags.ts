import type { KeyObject } from 'node:crypto';
import {
  dualStackProblem,
  familyOf,
  parseCidr,
  parseCidrs,
  parsePoolRange,
  POOL_RANGE_RULE,
  splitDualStack,
  type IpFamilyName,
  type IpRange,
} from '@naru/api';
import {
  defaultLeaderElection,
  apiAccessFromFlags,
  apiServersFlag,
  healthServingOf,
  leaderElectionFlags,
  leaderElectionOf,
  secureServingFlags,
} from '@naru/client';
import {
  invalidArgument,
  messageOf,
  parseFeatureGates,
  parseServiceAccountKey,
  readAsciiText,
  readTlsFlags,
  UsageError,
  type Environment,
  type FlagTable,
  type FlagValues,
} from '@naru/component';
import { readSigningOptions, signingFlags } from './certificates/signing-flags.ts';
import { selectControllers } from './controllers.ts';
import { defaultOptions as defaults, nodeCidrMaskSizes, type ControllerManagerOptions } from './options.ts';
import type { ServerOptions } from './server.ts';

const classCreations = ['at-start', 'always', 'never'] as const;

export const legacyTokenGate = 'LegacyServiceAccountTokenNoAutoGeneration';

const IPV4_MASK_SIZE_MAX = 30;

/** The subset of upstream's flags that applies here, plus naru's own. */
export const controllerManagerFlags = {
  kubeconfig: { type: 'string', required: true, description: 'Kubeconfig file for connecting to the API server.' },
  ...apiServersFlag,
  controllers: {
    type: 'list',
    default: ['*'],
    description:
      "Controllers to run: '*' enables all that are on by default, 'foo' enables foo, and '-foo' disables it.",
  },
  ...leaderElectionFlags,
  'allocate-node-cidrs': {
    type: 'boolean',
    default: defaults.allocateNodeCidrs,
    description: 'Allocate a pod CIDR to each node from --cluster-cidr.',
  },
  'cluster-cidr': {
    type: 'string',
    default: defaults.clusterCidr,
    description: 'CIDR for pod IPs; for dual-stack, one per IP family.',
  },
  'overflow-cluster-cidr': {
    type: 'string',
    description:
      "For hollow nodes: an IPv4 range to allocate from when --cluster-cidr is full. While it has room for 5,000 more nodes, a node's CIDR is enlarged to fit its pod capacity.",
  },
  'service-cluster-ip-range': {
    type: 'list',
    description: 'CIDRs of ClusterIPs. Nodes get no pod CIDR that overlaps them.',
  },
  'cluster-name': {
    type: 'string',
    description:
      'Accepted for compatibility; has no effect. Kubernetes uses it only to name the resources of a cloud provider.',
  },
  'node-cidr-mask-size': {
    type: 'integer',
    min: 8,
    max: 126,
    description: "Prefix length of each node's pod CIDR in a single-stack cluster. (default 24 for IPv4, 64 for IPv6)",
  },
  'node-cidr-mask-size-ipv4': {
    type: 'integer',
    min: 8,
    max: IPV4_MASK_SIZE_MAX,
    description: "Prefix length of each node's IPv4 pod CIDR. (default 24)",
  },
  'node-cidr-mask-size-ipv6': {
    type: 'integer',
    min: 8,
    max: 126,
    description: "Prefix length of each node's IPv6 pod CIDR. (default 64)",
  },
  'load-balancer-cidr': {
    type: 'string',
    default: '',
    description:
      'CIDR, at most one per IP family, from which LoadBalancer Services without a loadBalancerClass get their IPs; empty leaves them to another controller.',
  },
  'load-balancer-pool': {
    type: 'list',
    description:
      "IPv4 ranges (CIDR or FIRST-LAST) on the nodes' LAN, which kube-proxy announces. Services then get an IP from --load-balancer-cidr only by requesting it.",
  },
  'load-balancer-on-nodes': {
    type: 'boolean',
    default: false,
    description:
      "Without --load-balancer-pool, give LoadBalancer Services the addresses of the nodes on which their ports are free. A Service that has or requests an IP from --load-balancer-cidr keeps it. Needs kube-proxy's --announce-load-balancers.",
  },
  'local-storage-class': {
    type: 'string',
    default: defaults.localStorageClass,
    description: 'StorageClass whose volumes are provisioned as directories on nodes. Empty disables the provisioner.',
  },
  'create-local-storage-class': {
    type: 'string',
    default: 'at-start',
    values: classCreations,
    description:
      'When to create a missing --local-storage-class: at-start, always or never. It becomes the default class unless there is one.',
  },
  'horizontal-pod-autoscaler-sync-period': {
    type: 'duration',
    default: defaults.podAutoscaler.syncPeriodMs,
    description: 'Interval between evaluations of each HorizontalPodAutoscaler.',
  },
  'horizontal-pod-autoscaler-downscale-stabilization': {
    type: 'duration',
    default: defaults.podAutoscaler.downscaleStabilizationMs,
    description: 'Stabilization window for scaling down: the highest recommendation within it applies.',
  },
  'horizontal-pod-autoscaler-tolerance': {
    type: 'string',
    default: String(defaults.podAutoscaler.tolerance),
    description: 'Fraction by which a metric may deviate from its target without causing scaling.',
  },
  'horizontal-pod-autoscaler-cpu-initialization-period': {
    type: 'duration',
    default: defaults.podAutoscaler.cpuInitializationPeriodMs,
    description: 'Period after a pod starts in which only CPU samples taken while it was ready count.',
  },
  'horizontal-pod-autoscaler-initial-readiness-delay': {
    type: 'duration',
    default: defaults.podAutoscaler.initialReadinessDelayMs,
    description: 'Period after a pod starts in which a change to unready counts as never having been ready.',
  },
  'node-monitor-period': {
    type: 'duration',
    default: defaults.nodeMonitorPeriodMs,
    description: 'Interval between checks of node heartbeats.',
  },
  'node-monitor-grace-period': {
    type: 'duration',
    default: defaults.nodeMonitorGracePeriodMs,
    description: 'How long a node may miss heartbeats before it is marked unreachable.',
  },
  'node-startup-grace-period': {
    type: 'duration',
    default: defaults.nodeStartupGracePeriodMs,
    description: 'How long a new node may go without a heartbeat before it is marked unreachable.',
  },
  'node-eviction-rate': {
    type: 'string',
    default: String(defaults.nodeEvictionRatePerSecond),
    description: 'Nodes per second that are tainted for eviction while a zone is healthy.',
  },
  'secondary-node-eviction-rate': {
    type: 'string',
    default: String(defaults.secondaryNodeEvictionRatePerSecond),
    description: 'Nodes per second that are tainted for eviction while a large zone is unhealthy.',
  },
  'large-cluster-size-threshold': {
    type: 'integer',
    default: defaults.largeClusterSizeThreshold,
    description: 'Number of nodes above which a zone is large. An unhealthy zone that is not large evicts no pods.',
  },
  'unhealthy-zone-threshold': {
    type: 'string',
    default: String(defaults.unhealthyZoneThreshold),
    description: 'Fraction of unready nodes, at least three, at which a zone is unhealthy.',
  },
  'terminated-pod-gc-threshold': {
    type: 'integer',
    default: defaults.terminatedPodGcThreshold,
    description: 'Number of terminated pods above which the oldest are deleted; 0 or less disables this.',
  },
  'max-endpoints-per-slice': {
    type: 'integer',
    default: defaults.maxEndpointsPerSlice,
    min: 1,
    max: 1000,
    description: 'Maximum number of endpoints in an EndpointSlice.',
  },
  'mirroring-concurrent-service-endpoint-syncs': {
    type: 'integer',
    default: defaults.concurrentSyncs.mirroringServiceEndpoint,
    min: 1,
    max: 50,
    description: 'Number of workers that mirror custom Endpoints to EndpointSlices.',
  },
  'mirroring-max-endpoints-per-subset': {
    type: 'integer',
    default: defaults.mirroringMaxEndpointsPerSubset,
    min: 1,
    max: 1000,
    description: 'Maximum number of addresses mirrored per Endpoints subset.',
  },
  'root-ca-file': {
    type: 'string',
    default: '',
    description: 'CA bundle to publish as the ConfigMap kube-root-ca.crt in every namespace.',
  },
  'service-account-private-key-file': {
    type: 'string',
    default: '',
    description: 'Private key that signs the tokens in Secrets of type kubernetes.io/service-account-token.',
  },
  ...signingFlags,
  'feature-gates': {
    type: 'list',
    default: [],
    description:
      'Feature gates, as NAME=true|false. Only LegacyServiceAccountTokenNoAutoGeneration has an effect: false creates a token Secret for every ServiceAccount, as before Kubernetes 1.24. Others are logged as a warning.',
  },
  'use-service-account-credentials': {
    type: 'boolean',
    default: false,
    description: 'Accepted for compatibility; has no effect. All controllers use the credentials in --kubeconfig.',
  },
  'healthz-bind-address': {
    type: 'string',
    default: '127.0.0.1:10257',
    description: 'HOST:PORT for /healthz, /livez, /readyz and /metrics over plain HTTP; empty disables them.',
  },
  ...secureServingFlags,
  'concurrent-cron-job-syncs': syncs('cronJob', 'CronJobs'),
  'concurrent-daemonset-syncs': syncs('daemonSet', 'DaemonSets'),
  'concurrent-deployment-syncs': syncs('deployment', 'Deployments'),
  'concurrent-disruption-syncs': syncs('disruption', 'PodDisruptionBudgets'),
  'concurrent-endpoint-syncs': syncs('endpoint', 'Endpoints'),
  'concurrent-ephemeralvolume-syncs': syncs('ephemeralVolume', 'ephemeral volumes'),
  'concurrent-gc-syncs': syncs('garbageCollector', 'garbage collection'),
  'concurrent-horizontal-pod-autoscaler-syncs': syncs('horizontalPodAutoscaler', 'HorizontalPodAutoscalers'),
  'concurrent-job-syncs': syncs('job', 'Jobs'),
  'concurrent-namespace-syncs': syncs('namespace', 'namespaces'),
  'concurrent-rc-syncs': syncs('replicationController', 'ReplicationControllers'),
  'concurrent-replicaset-syncs': syncs('replicaSet', 'ReplicaSets'),
  'resource-quota-sync-period': {
    type: 'duration',
    default: defaults.resourceQuotaSyncPeriodMs,
    description: 'Interval between full recalculations of ResourceQuota usage.',
  },
  'concurrent-resource-quota-syncs': syncs('resourceQuota', 'ResourceQuotas'),
  'concurrent-resourceclaim-syncs': syncs('resourceClaim', 'ResourceClaims'),
  'concurrent-service-endpoint-syncs': syncs('service', 'EndpointSlices'),
  'concurrent-serviceaccount-token-syncs': syncs('serviceAccount', 'ServiceAccount tokens'),
  'concurrent-statefulset-syncs': syncs('statefulSet', 'StatefulSets'),
  'concurrent-ttl-after-finished-syncs': syncs('ttlAfterFinished', 'finished Jobs'),
} as const satisfies FlagTable;

function syncs(controller: keyof typeof defaults.concurrentSyncs, subject: string) {
  const description = `Number of concurrent workers for ${subject}.`;
  return { type: 'integer', default: defaults.concurrentSyncs[controller], min: 1, description } as const;
}

type Values = FlagValues<typeof controllerManagerFlags>;

/**
 * Validates the flags and reads the files that they name. The kubeconfig's certificates are reloaded until the signal aborts.
 * @throws UsageError
 */
export async function toOptions(
  values: Values,
  environment: Pick<Environment, 'clock' | 'logger' | 'signal'>,
): Promise<ServerOptions> {
  const { controllers } = values;
  // Reports an unknown name before any file is read.
  selectControllers(controllers);
  return {
    controllers,
    leaderElection: leaderElectionOf(values, defaultLeaderElection('kube-controller-manager')),
    ...(await healthServingOf(
      values,
      { name: 'kube-controller-manager', defaultAddress: controllerManagerFlags['healthz-bind-address'].default },
      environment,
    )),
    ...(await controllerOptionsOf(values)),
    api: await apiAccessFromFlags(values, environment),
  };
}

function parseLoadBalancerRange(text: string): IpRange {
  const range = parsePoolRange(text);
  if (range === undefined) throw invalidArgument('load-balancer-pool', text, POOL_RANGE_RULE);
  return range;
}

function checkedCidrs(values: Values, flag: 'cluster-cidr' | 'load-balancer-cidr'): string {
  const problem = dualStackProblem(splitDualStack(values[flag]), 'CIDR');
  if (problem !== undefined) throw invalidArgument(flag, values[flag], problem);
  return values[flag];
}

function overflowCidrOf({ 'overflow-cluster-cidr': cidr = '', 'cluster-cidr': cluster }: Values): string | undefined {
  if (cidr === '') return undefined;
  if (parseCidr(cidr)?.family !== 4) throw invalidArgument('overflow-cluster-cidr', cidr, 'must be an IPv4 CIDR');
  if (!splitDualStack(cluster).map(familyOf).includes('IPv4'))
    throw new UsageError('--overflow-cluster-cidr requires an IPv4 CIDR in --cluster-cidr');
  return cidr;
}

/** As upstream, --node-cidr-mask-size is for single-stack clusters, and cannot be combined with a family's own flag. */
function maskSizeOf(values: Values, family: IpFamilyName): number {
  const flag = family === 'IPv4' ? 'node-cidr-mask-size-ipv4' : 'node-cidr-mask-size-ipv6';
  const { 'node-cidr-mask-size': general, [flag]: own } = values;
  const families = splitDualStack(values['cluster-cidr']).map(familyOf);
  if (families.length > 0 && own !== undefined && !families.includes(family))
    throw new UsageError(`--${flag} requires an ${family} CIDR in --cluster-cidr`);
  if (general === undefined || !families.includes(family)) return own ?? nodeCidrMaskSizes[family];
  if (own !== undefined || families.length > 1)
    throw new UsageError(`--node-cidr-mask-size cannot be used with --${flag}, or in a dual-stack cluster`);
  if (family === 'IPv4' && general > IPV4_MASK_SIZE_MAX)
    throw invalidArgument('node-cidr-mask-size', String(general), `must be at most ${IPV4_MASK_SIZE_MAX} for IPv4`);
  return general;
}

async function controllerOptionsOf(values: Values): Promise<ControllerManagerOptions> {
  const rootCaFile = values['root-ca-file'];
  if (values['allocate-node-cidrs'] && values['cluster-cidr'] === '')
    throw new UsageError('--cluster-cidr is required with --allocate-node-cidrs');
  const serviceCidrs = values['service-cluster-ip-range'] ?? [];
  const malformed = serviceCidrs.find((each) => parseCidr(each) === undefined);
  if (malformed !== undefined) throw invalidArgument('service-cluster-ip-range', malformed, 'must be a CIDR');
  const loadBalancerCidrs = parseCidrs(checkedCidrs(values, 'load-balancer-cidr'));
  return {
    concurrentSyncs: {
      cronJob: values['concurrent-cron-job-syncs'],
      daemonSet: values['concurrent-daemonset-syncs'],
      deployment: values['concurrent-deployment-syncs'],
      disruption: values['concurrent-disruption-syncs'],
      endpoint: values['concurrent-endpoint-syncs'],
      ephemeralVolume: values['concurrent-ephemeralvolume-syncs'],
      garbageCollector: values['concurrent-gc-syncs'],
      horizontalPodAutoscaler: values['concurrent-horizontal-pod-autoscaler-syncs'],
      job: values['concurrent-job-syncs'],
      mirroringServiceEndpoint: values['mirroring-concurrent-service-endpoint-syncs'],
      namespace: values['concurrent-namespace-syncs'],
      replicationController: values['concurrent-rc-syncs'],
      replicaSet: values['concurrent-replicaset-syncs'],
      resourceClaim: values['concurrent-resourceclaim-syncs'],
      resourceQuota: values['concurrent-resource-quota-syncs'],
      service: values['concurrent-service-endpoint-syncs'],
      serviceAccount: values['concurrent-serviceaccount-token-syncs'],
      statefulSet: values['concurrent-statefulset-syncs'],
      ttlAfterFinished: values['concurrent-ttl-after-finished-syncs'],
    },
    maxEndpointsPerSlice: values['max-endpoints-per-slice'],
    mirroringMaxEndpointsPerSubset: values['mirroring-max-endpoints-per-subset'],
    allocateNodeCidrs: values['allocate-node-cidrs'],
    clusterCidr: values['allocate-node-cidrs'] ? checkedCidrs(values, 'cluster-cidr') : values['cluster-cidr'],
    overflowClusterCidr: overflowCidrOf(values),
    serviceCidrs,
    nodeCidrMaskSize: maskSizeOf(values, 'IPv4'),
    nodeCidrMaskSizeIpv6: maskSizeOf(values, 'IPv6'),
    loadBalancerCidr: loadBalancerCidrs.length > 1 ? loadBalancerCidrs : loadBalancerCidrs[0],
    loadBalancerPool: (values['load-balancer-pool'] ?? []).map(parseLoadBalancerRange),
    loadBalancerOnNodes: values['load-balancer-on-nodes'],
    localStorageClass: values['local-storage-class'],
    createLocalStorageClass: classCreations.find((each) => each === values['create-local-storage-class']),
    podAutoscaler: {
      syncPeriodMs: values['horizontal-pod-autoscaler-sync-period'],
      downscaleStabilizationMs: values['horizontal-pod-autoscaler-downscale-stabilization'],
      tolerance: numberOf(values, 'horizontal-pod-autoscaler-tolerance'),
      cpuInitializationPeriodMs: values['horizontal-pod-autoscaler-cpu-initialization-period'],
      initialReadinessDelayMs: values['horizontal-pod-autoscaler-initial-readiness-delay'],
    },
    nodeMonitorPeriodMs: values['node-monitor-period'],
    nodeMonitorGracePeriodMs: values['node-monitor-grace-period'],
    nodeStartupGracePeriodMs: values['node-startup-grace-period'],
    nodeEvictionRatePerSecond: numberOf(values, 'node-eviction-rate'),
    secondaryNodeEvictionRatePerSecond: numberOf(values, 'secondary-node-eviction-rate'),
    largeClusterSizeThreshold: values['large-cluster-size-threshold'],
    unhealthyZoneThreshold: numberOf(values, 'unhealthy-zone-threshold'),
    terminatedPodGcThreshold: values['terminated-pod-gc-threshold'],
    resourceQuotaSyncPeriodMs: values['resource-quota-sync-period'],
    rootCa: rootCaFile === '' ? undefined : await readTlsFlags(values, { ca: 'root-ca-file' }),
    serviceAccountKey: readKey(values['service-account-private-key-file']),
    signing: await readSigningOptions(values),
    legacyServiceAccountTokens: parseFeatureGates(values['feature-gates']).get(legacyTokenGate) === false,
  };
}

/** @throws UsageError if the value is not a non-negative number. */
function numberOf(
  values: Values,
  flag:
    | 'horizontal-pod-autoscaler-tolerance'
    | 'node-eviction-rate'
    | 'secondary-node-eviction-rate'
    | 'unhealthy-zone-threshold',
): number {
  const number = values[flag].trim() === '' ? Number.NaN : Number(values[flag]);
  if (!(number >= 0)) throw new UsageError(`invalid argument for "--${flag}" flag: must be a number`);
  return number;
}

function readKey(file: string): KeyObject | undefined {
  if (file === '') return undefined;
  try {
    return parseServiceAccountKey(readAsciiText(file));
  } catch (error) {
    throw new UsageError(`--service-account-private-key-file: ${messageOf(error)}`, { cause: error });
  }
}
