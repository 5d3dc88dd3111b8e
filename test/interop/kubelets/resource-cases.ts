// QoS classes, container cgroups and OOM scores, for the kubelet differential test.
import type { Container, PodSpec } from '@naru/api';
import type { KubeletCase } from './kubelet-case.ts';
import { IMAGE } from './kubelet-cluster.ts';

/** The files of cgroup v1, then those of v2. */
const FILES = [
  'cpu/cpu.shares cpu/cpu.cfs_quota_us memory/memory.limit_in_bytes memory/memory.memsw.limit_in_bytes',
  'cpu.weight cpu.max memory.max memory.swap.max memory.oom.group',
].join(' ');
const SHOW = `cd /sys/fs/cgroup; grep -s . ${FILES} /proc/self/oom_score_adj; echo ready; exec sleep 1000`;

const container = (name: string, resources: Container['resources'] = {}): Container => ({
  name,
  image: IMAGE,
  command: ['sh', '-c', SHOW],
  resources,
});

const podCase = (name: string, pod: string, spec: PodSpec, expected: RegExp): KubeletCase => ({
  name: `resources: ${name}`,
  steps: [{ pod, spec, until: 'runs' }],
  expected,
});

export const resourceCases: readonly KubeletCase[] = [
  podCase(
    'pod-level limits make a pod Guaranteed, and apply to its containers',
    'pod-level-limits',
    { containers: [container('c')], resources: { limits: { cpu: '290m', memory: '64Mi' } } },
    /qosClass: "Guaranteed".*:29000\b.*:67108864\b/su,
  ),
  podCase(
    'containers share the rest of a pod-level memory request in their OOM scores',
    'pod-level-requests',
    {
      containers: [container('a', { requests: { memory: '100Mi' } }), container('b')],
      resources: { requests: { memory: '400Mi' } },
    },
    /qosClass: "Burstable".*oom_score_adj:9\d\d/su,
  ),
  podCase(
    'a cluster-critical pod keeps its OOM score, and a sidecar gets that of the smallest container',
    'sidecar-score',
    {
      priorityClassName: 'system-cluster-critical',
      initContainers: [{ ...container('sidecar'), restartPolicy: 'Always' }],
      containers: [
        container('small', { requests: { cpu: '10m', memory: '100Mi' }, limits: { cpu: '570m', memory: '128Mi' } }),
        container('large', { requests: { memory: '300Mi' } }),
      ],
    },
    /qosClass: "Burstable".*:57000\b/su,
  ),
];
