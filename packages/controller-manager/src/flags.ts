import { leaderElectionFlags } from '@naru/client';
import type { FlagTable } from '@naru/component';
import { signingFlags } from './certificates/signing-flags.ts';

/** Upstream's flags, as far as they mean something here. */
export const controllerManagerFlags = {
  kubeconfig: { type: 'string', required: true, description: 'Path to the kubeconfig of the API server.' },
  controllers: {
    type: 'list',
    default: ['*'],
    description: "Controllers to run: '*' all that are on by default, 'foo' the one named foo, '-foo' all but it.",
  },
  ...leaderElectionFlags,
  'allocate-node-cidrs': {
    type: 'boolean',
    default: false,
    description: 'Give each node a part of --cluster-cidr for its pods.',
  },
  'cluster-cidr': { type: 'string', default: '', description: 'Range of the pods’ addresses.' },
  'node-cidr-mask-size': {
    type: 'integer',
    default: 24,
    min: 8,
    max: 30,
    description: 'Size of a node’s part of --cluster-cidr, as a mask.',
  },
  'load-balancer-cidr': {
    type: 'string',
    default: '',
    description: 'Addresses for Services of type LoadBalancer without a class; empty: somebody else gives them theirs.',
  },
  'local-storage-class': {
    type: 'string',
    default: '',
    description:
      'Name of a StorageClass whose volumes are folders of the nodes, the default one if there is none of the name yet; empty: there are none.',
  },
  'horizontal-pod-autoscaler-sync-period': {
    type: 'duration',
    default: 15_000,
    description: 'How often the metrics of a HorizontalPodAutoscaler are looked at.',
  },
  'horizontal-pod-autoscaler-downscale-stabilization': {
    type: 'duration',
    default: 300_000,
    description: 'How long fewer pods must have been enough before any are taken away.',
  },
  'horizontal-pod-autoscaler-tolerance': {
    type: 'string',
    default: '0.1',
    description: 'How far from its target a metric may be without consequence, as a share of it.',
  },
  'horizontal-pod-autoscaler-cpu-initialization-period': {
    type: 'duration',
    default: 300_000,
    description: 'How long after its start the CPU of a pod counts only once it was ready for a while.',
  },
  'horizontal-pod-autoscaler-initial-readiness-delay': {
    type: 'duration',
    default: 30_000,
    description: 'How soon after its start a pod that becomes unready is taken for one that was never ready.',
  },
  'node-monitor-period': {
    type: 'duration',
    default: 5000,
    description: 'How often the heartbeats of nodes are checked.',
  },
  'node-monitor-grace-period': {
    type: 'duration',
    default: 50_000,
    description: 'How long a node may be silent before it counts as unreachable.',
  },
  'node-startup-grace-period': {
    type: 'duration',
    default: 60_000,
    description: 'How long a new node may be silent before it counts as unreachable.',
  },
  'node-eviction-rate': {
    type: 'string',
    default: '0.1',
    description: 'Nodes per second that are tainted for eviction while a zone is healthy.',
  },
  'terminated-pod-gc-threshold': {
    type: 'integer',
    default: 12_500,
    description: 'Number of ended pods above which the oldest are deleted; 0 or less deletes none.',
  },
  'max-endpoints-per-slice': {
    type: 'integer',
    default: 100,
    min: 1,
    max: 1000,
    description: 'Endpoints that one EndpointSlice holds at most.',
  },
  'mirroring-concurrent-service-endpoint-syncs': {
    type: 'integer',
    default: 5,
    min: 1,
    max: 50,
    description: 'Endpoints written by hand that are mirrored to EndpointSlices at the same time.',
  },
  'mirroring-max-endpoints-per-subset': {
    type: 'integer',
    default: 1000,
    min: 1,
    max: 1000,
    description: 'Addresses of a subset of Endpoints that are mirrored at most.',
  },
  'root-ca-file': {
    type: 'string',
    default: '',
    description: 'CA certificates to publish as kube-root-ca.crt in every namespace.',
  },
  'service-account-private-key-file': {
    type: 'string',
    default: '',
    description: 'Key that signs the tokens of Secrets of type kubernetes.io/service-account-token.',
  },
  ...signingFlags,
  'feature-gates': {
    type: 'list',
    default: [],
    description:
      'Features on or off, as NAME=true|false: LegacyServiceAccountTokenNoAutoGeneration (true; false gives every ServiceAccount a Secret with a token, as before 1.24).',
  },
  'use-service-account-credentials': {
    type: 'boolean',
    default: false,
    description: 'Accepted; all controllers use the credentials of --kubeconfig.',
  },
  'healthz-bind-address': {
    type: 'string',
    default: '127.0.0.1:10257',
    description: 'HOST:PORT of /healthz, /livez, /readyz and /metrics; empty serves none.',
  },
  'concurrent-cron-job-syncs': syncs(5, 'CronJobs'),
  'concurrent-daemonset-syncs': syncs(2, 'DaemonSets'),
  'concurrent-deployment-syncs': syncs(5, 'Deployments'),
  'concurrent-endpoint-syncs': syncs(5, 'Endpoints'),
  'concurrent-ephemeralvolume-syncs': syncs(5, 'ephemeral volumes'),
  'concurrent-gc-syncs': syncs(20, 'garbage collector'),
  'concurrent-horizontal-pod-autoscaler-syncs': syncs(5, 'HorizontalPodAutoscalers'),
  'concurrent-job-syncs': syncs(5, 'Jobs'),
  'concurrent-namespace-syncs': syncs(10, 'namespaces'),
  'concurrent-rc-syncs': syncs(5, 'ReplicationControllers'),
  'concurrent-replicaset-syncs': syncs(5, 'ReplicaSets'),
  'resource-quota-sync-period': {
    type: 'duration',
    default: 300_000,
    description: 'How often ResourceQuotas are counted anew without a reason.',
  },
  'concurrent-resource-quota-syncs': syncs(5, 'ResourceQuotas'),
  'concurrent-service-endpoint-syncs': syncs(5, 'Services’ EndpointSlices'),
  'concurrent-serviceaccount-token-syncs': syncs(5, 'ServiceAccounts'),
  'concurrent-statefulset-syncs': syncs(5, 'StatefulSets'),
  'concurrent-ttl-after-finished-syncs': syncs(5, 'finished Jobs'),
} as const satisfies FlagTable;

function syncs(count: number, what: string): { type: 'integer'; default: number; min: 1; description: string } {
  return { type: 'integer', default: count, min: 1, description: `Workers for ${what}.` };
}
