// /stats/summary and /metrics/probes, for the kubelet differential test.
import { eventually } from '@naru/testkit';
import type { KubeletCase, Step } from './kubelet-case.ts';
import { IMAGE } from './kubelet-cluster.ts';

const DEADLINE_MS = 150_000;

/** Fields that depend on the kernel or on the runtime's version. */
const optional = /\.(?:psi|io|swapAvailableBytes)(?:\.|$)|^pod\.(?:containers\.\w+\.)?swap\.|\.interfaces\.(?!eth0)/u;
/** The real kubelet of this test lacks these, because its cAdvisor sees neither the runtime nor the node's /sys. */
const ofCadvisor =
  /^node\.(?:systemContainers|network\.(?!name|time))|^pod\.(?:network|process_stats|.*memory\.(?:availableBytes|\w*[pP]ageFaults))/u;

/** The paths of a value's fields. A list item is named by its `name`. */
function fieldsOf(value: unknown, path: string): readonly string[] {
  if (typeof value !== 'object' || value === null) return [path];
  if (Array.isArray(value))
    return value.flatMap((each: { readonly name: string }) => fieldsOf(each, `${path}.${each.name}`));
  return Object.entries(value).flatMap(([name, each]) => fieldsOf(each, `${path}.${name}`));
}

interface DiskUse {
  readonly usedBytes: number;
  readonly inodesUsed: number;
}

interface Summary {
  readonly node: object;
  readonly pods: readonly {
    readonly podRef: { readonly name: string };
    readonly containers: readonly {
      readonly cpu?: { readonly usageNanoCores?: number };
      readonly memory?: { readonly availableBytes?: number; readonly workingSetBytes: number };
      readonly rootfs?: DiskUse;
    }[];
    readonly volume?: readonly (DiskUse & { readonly name: string; readonly capacityBytes: number })[];
  }[];
}

const mebibytes = (bytes = 0): number => Math.round(bytes / 2 ** 20);

/** Runs a pod that writes 3Mi each to its root file system, a disk volume and a tmpfs; then observes its summary. */
const summarySteps = (
  name: string,
  describe: (fields: readonly string[], pod: Summary['pods'][number]) => readonly string[],
): readonly Step[] => [
  {
    pod: name,
    spec: {
      automountServiceAccountToken: false,
      volumes: [
        { name: 'disk', emptyDir: {} },
        { name: 'memory', emptyDir: { medium: 'Memory' } },
      ],
      containers: [
        {
          name: 'c',
          image: IMAGE,
          command: [
            'sh',
            '-c',
            'for f in /disk/f /memory/f /f; do head -c 3145728 /dev/zero > $f; done; echo ready; exec sleep 1000',
          ],
          volumeMounts: ['disk', 'memory'].map((volume) => ({ name: volume, mountPath: `/${volume}` })),
          resources: { limits: { memory: '64Mi' } },
        },
      ],
    },
    until: 'runs',
  },
  {
    observe: async ({ cluster, node }) =>
      await eventually(
        async () => {
          const summary = await cluster.get<Summary>(`/api/v1/nodes/${node}/proxy/stats/summary`);
          const pod = summary.pods.find(({ podRef }) => podRef.name === name);
          const { cpu, rootfs } = pod?.containers[0] ?? {};
          const filled = [rootfs, ...(pod?.volume ?? [])].filter((each) => mebibytes(each?.usedBytes) === 3);
          if (pod === undefined || cpu?.usageNanoCores === undefined || filled.length < 3)
            throw new Error(JSON.stringify(pod));
          const fields = [...fieldsOf(summary.node, 'node'), ...fieldsOf(pod, 'pod')];
          return describe(fields.filter((each) => !optional.test(each)).toSorted(), pod);
        },
        { deadlineMs: DEADLINE_MS },
      ),
  },
];

export const statsCases: readonly KubeletCase[] = [
  {
    name: 'the fields of /stats/summary',
    steps: summarySteps('stats', (fields, { volume = [] }) => [
      ...fields.filter((each) => !ofCadvisor.test(each)),
      ...volume.map(({ name, inodesUsed }) => `${name} has ${inodesUsed} inodes`).toSorted(),
      `tmpfs of ${mebibytes(volume.find(({ name }) => name === 'memory')?.capacityBytes)}Mi`,
    ]),
    expected:
      /node\.memory\.rssBytes.*node\.rlimit\.maxpid.*pod\.ephemeral-storage.*disk has 2 inodes.*tmpfs of 64Mi/su,
  },
  {
    name: 'the fields of /stats/summary that Kubernetes takes from cAdvisor',
    differs: "the real kubelet's cAdvisor cannot measure them in this test",
    steps: summarySteps('stats-cadvisor', (fields, { containers: [container] }) => [
      ...fields.filter((each) => ofCadvisor.test(each)),
      `memory limit ${mebibytes((container?.memory?.availableBytes ?? 0) + (container?.memory?.workingSetBytes ?? 0))}Mi`,
    ]),
    expected:
      /node\.network\.rxBytes.*kubelet\.memory\.rssBytes.*pods\.cpu\.usageCoreNanoSeconds.*c\.memory\.pageFaults.*pod\.network\.txBytes.*process_count.*memory limit 64Mi/su,
  },
  {
    name: 'the series of /metrics/probes',
    steps: [
      {
        pod: 'probed',
        spec: {
          containers: [
            {
              name: 'c',
              image: IMAGE,
              command: ['sleep', '1000'],
              startupProbe: { exec: { command: ['true'] }, periodSeconds: 2, timeoutSeconds: 30 },
              livenessProbe: { exec: { command: ['true'] }, periodSeconds: 5, timeoutSeconds: 30 },
              readinessProbe: { tcpSocket: { host: '::1', port: 9 }, periodSeconds: 2 },
            },
          ],
        },
        until: { matches: '"started":true' },
      },
      { events: 'probed', reasons: ['Unhealthy'] },
      {
        observe: async ({ cluster, node, pods }) =>
          await eventually(
            async () => {
              const series = (await cluster.send('GET', `/api/v1/nodes/${node}/proxy/metrics/probes`))
                .split('\n')
                .filter((line) => line.includes('pod="probed"') && !line.includes('_bucket'))
                .map((line) => line.replace(/ \S+$/u, '').replace(pods.get('probed') ?? '', 'UID'));
              return series.filter((each) => each.includes('_total')).length === 3 && series.toSorted();
            },
            { deadlineMs: DEADLINE_MS },
          ),
      },
    ],
    expected: /dial tcp \[::1\]:9.*prober_probe_total\{[^}]*pod_uid="UID",probe_type="Readiness",result="failed"\}/su,
  },
];
