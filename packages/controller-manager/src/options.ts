import type { KeyObject } from 'node:crypto';
import type { Cidr, IpRange } from '@naru/api';
import type { DynamicTls } from '@naru/component';
import type { SigningOptions } from './certificates/signing-flags.ts';

/** The default prefix lengths of a node's pod CIDRs. */
export const nodeCidrMaskSizes = { IPv4: 24, IPv6: 64 } as const;

/** The default number of workers of each controller. */
const concurrentSyncs = {
  cronJob: 5,
  daemonSet: 2,
  deployment: 5,
  disruption: 1,
  endpoint: 5,
  ephemeralVolume: 5,
  garbageCollector: 20,
  horizontalPodAutoscaler: 5,
  job: 5,
  mirroringServiceEndpoint: 5,
  namespace: 10,
  replicationController: 5,
  replicaSet: 5,
  resourceClaim: 50,
  resourceQuota: 5,
  service: 5,
  serviceAccount: 5,
  statefulSet: 5,
  ttlAfterFinished: 5,
};

/** Controller settings, corresponding to the flags. Durations are in milliseconds. */
export interface ControllerManagerOptions {
  readonly concurrentSyncs: Readonly<typeof concurrentSyncs>;
  readonly maxEndpointsPerSlice: number;
  readonly mirroringMaxEndpointsPerSubset: number;
  readonly allocateNodeCidrs: boolean;
  /** One CIDR for each IP family, separated by a comma. */
  readonly clusterCidr: string;
  /** An IPv4 range for when `clusterCidr` is full. With it, a node's CIDR grows to fit its pod capacity. */
  readonly overflowClusterCidr?: string | undefined;
  /** The ranges of ClusterIPs, which pod CIDRs must not overlap. Default: none. */
  readonly serviceCidrs?: readonly string[];
  /** The prefix length of a node's IPv4 CIDR. */
  readonly nodeCidrMaskSize: number;
  /** Default: 64. */
  readonly nodeCidrMaskSizeIpv6?: number;
  /** Address pool for LoadBalancer Services. Undefined leaves them to another controller. */
  readonly loadBalancerCidr: Cidr | readonly Cidr[] | undefined;
  /** LAN addresses, which are allocated instead and published for the nodes to announce. Empty withdraws a published pool. */
  readonly loadBalancerPool?: readonly IpRange[];
  /** Whether Services get the nodes' own addresses while there is no pool. */
  readonly loadBalancerOnNodes?: boolean;
  /** StorageClass whose volumes are provisioned as directories on nodes. '' disables the provisioner. */
  readonly localStorageClass: string;
  /** When that class is created if it is missing. Default: `at-start`. */
  readonly createLocalStorageClass?: 'at-start' | 'always' | 'never' | undefined;
  readonly podAutoscaler: {
    readonly syncPeriodMs: number;
    readonly downscaleStabilizationMs: number;
    /** Fraction by which a metric may deviate from its target without causing scaling. */
    readonly tolerance: number;
    readonly cpuInitializationPeriodMs: number;
    readonly initialReadinessDelayMs: number;
  };
  readonly nodeMonitorPeriodMs: number;
  readonly nodeMonitorGracePeriodMs: number;
  readonly nodeStartupGracePeriodMs: number;
  readonly nodeEvictionRatePerSecond: number;
  readonly secondaryNodeEvictionRatePerSecond: number;
  readonly largeClusterSizeThreshold: number;
  readonly unhealthyZoneThreshold: number;
  readonly terminatedPodGcThreshold: number;
  readonly resourceQuotaSyncPeriodMs: number;
  /** Its `ca` is published as kube-root-ca.crt in every namespace. Undefined disables publishing. */
  readonly rootCa: DynamicTls | undefined;
  /** Private key that signs the tokens in ServiceAccount Secrets. Undefined disables the token controller. */
  readonly serviceAccountKey: KeyObject | undefined;
  /** The signers of CertificateSigningRequests. Undefined disables signing. */
  readonly signing: SigningOptions | undefined;
  /** Every ServiceAccount gets a Secret with a token, as before 1.24. */
  readonly legacyServiceAccountTokens: boolean;
}

/** Upstream's defaults, which are also those of the flags. */
export const defaultOptions: ControllerManagerOptions = {
  concurrentSyncs,
  maxEndpointsPerSlice: 100,
  mirroringMaxEndpointsPerSubset: 1000,
  allocateNodeCidrs: false,
  clusterCidr: '',
  nodeCidrMaskSize: nodeCidrMaskSizes.IPv4,
  loadBalancerCidr: undefined,
  localStorageClass: '',
  podAutoscaler: {
    syncPeriodMs: 15_000,
    downscaleStabilizationMs: 300_000,
    tolerance: 0.1,
    cpuInitializationPeriodMs: 300_000,
    initialReadinessDelayMs: 30_000,
  },
  nodeMonitorPeriodMs: 5000,
  nodeMonitorGracePeriodMs: 50_000,
  nodeStartupGracePeriodMs: 60_000,
  nodeEvictionRatePerSecond: 0.1,
  secondaryNodeEvictionRatePerSecond: 0.01,
  largeClusterSizeThreshold: 50,
  unhealthyZoneThreshold: 0.55,
  terminatedPodGcThreshold: 12_500,
  resourceQuotaSyncPeriodMs: 300_000,
  rootCa: undefined,
  serviceAccountKey: undefined,
  signing: undefined,
  legacyServiceAccountTokens: false,
};
