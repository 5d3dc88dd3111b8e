// The calls that a CSI driver gets when claims grow and calls fail, for the kubelet differential test.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import type { PersistentVolume, PersistentVolumeClaim } from '@naru/api';
import { eventually } from '@naru/testkit';
import { callLogOf, CSI_DRIVER, registerDriver } from './csi-driver.ts';
import type { KubeletCase, Outcome, Step } from './kubelet-case.ts';
import { IMAGE } from './kubelet-cluster.ts';

const deadline = { deadlineMs: 150_000 };
const claimPath = (node: string, name: string): string => `/api/v1/namespaces/${node}/persistentvolumeclaims/${name}`;

// A case's claim, volume and pod have the same name.
const claim = (name: string, statuses: Record<string, string> = {}, more: PersistentVolume['spec'] = {}): Step => ({
  claim: name,
  volume: {
    storageClassName: CSI_DRIVER,
    csi: { driver: CSI_DRIVER, volumeHandle: name, volumeAttributes: { path: '$HOST', ...statuses } },
    ...more,
  },
});

function pod(name: string, until: Outcome = 'runs', { readOnly = false, isBlock = false } = {}): Step {
  const use = isBlock
    ? { volumeDevices: [{ name: 'v', devicePath: '/v' }] }
    : { volumeMounts: [{ name: 'v', mountPath: '/v' }] };
  const containers = [{ name: 'c', image: IMAGE, command: ['sh', '-c', 'echo ready; exec sleep 1000'], ...use }];
  return {
    pod: name,
    until,
    spec: { containers, volumes: [{ name: 'v', persistentVolumeClaim: { claimName: name, readOnly } }] },
  };
}

const pending = {
  allocatedResourceStatuses: { storage: 'NodeResizePending' },
  conditions: [{ type: 'FileSystemResizePending', status: 'True' }],
};

/** Writes what a user and external-resizer do before the kubelet's turn. */
const grow = (name: string, storage: string, status: object = pending): Step => ({
  async observe({ cluster, node }) {
    await cluster.send('PATCH', claimPath(node, name), { spec: { resources: { requests: { storage } } } });
    await cluster.send('PATCH', `${claimPath(node, name)}/status`, {
      status: { allocatedResources: { storage }, ...status },
    });
    await cluster.send('PATCH', `/api/v1/persistentvolumes/${name}-${node}`, { spec: { capacity: { storage } } });
    return [];
  },
});

/** Observes the claim's status and the driver's calls, once they match. Kubelets repeat failed and idempotent calls at their own pace. */
const state = (name: string, until: RegExp): Step => ({
  observe: async ({ cluster, node }) =>
    await eventually(async () => {
      const { status = {} } = await cluster.get<PersistentVolumeClaim>(claimPath(node, name));
      const calls = await readFile(callLogOf(cluster, node, `${name}-${node}`), 'utf8');
      const lines = [
        `claim ${status.capacity?.['storage']} ${status.allocatedResourceStatuses?.['storage'] ?? 'settled'}`,
        ...(status.conditions ?? [])
          .filter(({ type }) => type !== 'Unused')
          .map(({ type, message = '' }) => `${type} ${message}`)
          .toSorted(),
        `calls: ${[...new Set(calls.trim().split('\n'))].join(', ')}`,
      ];
      assert.match(lines.join('\n'), until);
      return lines;
    }, deadline),
});

interface Summary {
  readonly pods: readonly { readonly podRef: { readonly name: string }; readonly volume?: readonly object[] }[];
}

const usage = (name: string): Step => ({
  observe: async ({ cluster, node }) =>
    await eventually(async () => {
      const { pods } = await cluster.get<Summary>(`/api/v1/nodes/${node}/proxy/stats/summary`);
      const volume = pods.find(({ podRef }) => podRef.name === name)?.volume?.[0];
      const metrics = (await cluster.send('GET', `/api/v1/nodes/${node}/proxy/metrics`))
        .split('\n')
        .filter((line) => line.includes(`persistentvolumeclaim="${name}"`));
      if (volume === undefined || metrics.length === 0) return false;
      const fields = Object.entries(volume)
        .filter(([field]) => field !== 'time')
        .map((each) => JSON.stringify(each));
      return [...fields, ...metrics].toSorted();
    }, deadline),
});

const nameOf = (...words: readonly string[]): string => words.join('-').toLowerCase().replaceAll(/[_ ]/gu, '-');

const expansionCases: readonly KubeletCase[] = [
  {
    name: 'a CSI claim grows twice while it is mounted',
    steps: [
      claim('grows'),
      pod('grows'),
      grow('grows', '2Mi'),
      state('grows', /claim 2Mi/u),
      grow('grows', '3Mi'),
      state('grows', /claim 3Mi/u),
      { events: 'grows', reasons: ['FileSystemResizeSuccessful'] },
    ],
    expected: /claim 3Mi settled\ncalls: .*expand 2097152 OK, expand 3145728 OK/u,
  },
  {
    name: 'a CSI claim grows with a resizer that sets no allocatedResources',
    steps: [
      claim('legacy'),
      grow('legacy', '2Mi', { allocatedResources: null }),
      pod('legacy'),
      state('legacy', /claim 2Mi/u),
    ],
    expected: /expand 2097152 OK/u,
  },
  {
    name: 'a shared CSI volume is expanded although another node has updated its claim',
    steps: [
      claim('grows-shared', {}, { accessModes: ['ReadWriteMany'] }),
      pod('grows-shared'),
      grow('grows-shared', '2Mi'),
      state('grows-shared', /claim 2Mi/u),
      grow('grows-shared', '3Mi', { capacity: { storage: '3Mi' } }),
      state('grows-shared', /expand 3145728/u),
    ],
    expected: /expand 3145728 OK/u,
  },
  {
    name: 'a read-only CSI mount is not expanded',
    steps: [
      claim('grows-ro'),
      grow('grows-ro', '2Mi'),
      pod('grows-ro', 'runs', { readOnly: true }),
      { events: 'grows-ro', reasons: ['FileSystemResizeFailed'] },
      state('grows-ro', /publish/u),
    ],
    expected: /NodeResizePending.*publish OK$/su,
  },
  ...(
    [
      ['FAILED_PRECONDITION', 'runs', /phase Running.*NodeResizeInProgress/su],
      ['OUT_OF_RANGE', 'runs', /phase Running.*NodeResizeInfeasible/su],
      ['INVALID_ARGUMENT', 'runs', /phase Running.*NodeResizeInfeasible/su],
      ['NOT_FOUND', 'runs', /phase Running.*NodeResizeInfeasible/su],
      ['INTERNAL', { failedMounts: 1 }, /phase Pending.*NodeResizeInProgress/su],
      ['ABORTED', { failedMounts: 1 }, /phase Pending.*NodeResizeInProgress/su],
    ] as const
  ).map(([expand, until, expected]) => {
    const name = nameOf('expand', expand);
    return {
      name: `a CSI expansion fails with ${expand} during the mount`,
      steps: [claim(name, { expand }), grow(name, '2Mi'), pod(name, until), state(name, /NodeResizeError/u)],
      expected,
    };
  }),
  {
    name: 'a failed CSI expansion of a mounted volume is retried',
    steps: [
      claim('grows-late', { expand: 'INTERNAL OK' }),
      pod('grows-late'),
      grow('grows-late', '2Mi'),
      { events: 'grows-late', reasons: ['VolumeResizeFailed'] },
      state('grows-late', /claim 2Mi/u),
    ],
    expected: /claim 2Mi settled\ncalls/u,
  },
];

/** A call with an uncertain outcome is undone, and one that has finally failed is not. */
const failureCases = (
  [
    ['stage', 'DEADLINE_EXCEEDED', /calls: stage DeadlineExceeded, unstage OK$/u],
    ['stage', 'ABORTED NOT_FOUND', /stage NotFound$/u],
    ['publish', 'UNAVAILABLE', /Unavailable, unpublish OK, unstage OK$/u],
    ['publish', 'ALREADY_EXISTS', /AlreadyExists, unstage OK$/u],
    ['publish', 'RESOURCE_EXHAUSTED NOT_FOUND', /NotFound, unstage OK$/u],
  ] as const
).map(([method, statuses, expected]): KubeletCase => {
  const name = nameOf(method, statuses);
  return {
    name: `a pod is deleted after its CSI ${method} has failed with ${statuses}`,
    steps: [
      claim(name, { [method]: statuses }),
      pod(name, { failedMounts: statuses.split(' ').length }),
      { delete: name },
      state(name, expected),
    ],
    expected,
  };
});

export const csiCases: readonly KubeletCase[] = [
  ...expansionCases,
  ...failureCases,
  ...['stage', 'publish'].map((method) => ({
    name: `the ${method} of a CSI block volume fails`,
    steps: [
      claim(`block-${method}`, { [method]: 'INTERNAL' }, { volumeMode: 'Block' }),
      pod(`block-${method}`, { matches: 'ContainerCreating' }, { isBlock: true }),
      { events: `block-${method}`, reasons: ['FailedMapVolume'] },
    ],
    expected: /MapVolume\.\w+ failed .* refused/u,
  })),
  {
    name: 'the usage of a CSI volume comes from its driver',
    steps: [claim('measured'), pod('measured'), usage('measured')],
    expected: /"capacityBytes",1000\]/u,
  },
  {
    name: 'a CSI driver that replaces its socket is registered again',
    steps: [
      {
        async observe({ cluster, node }) {
          const lines: string[] = [];
          for (let start = 1; start <= 4; start++) {
            await using _registrar = await registerDriver(cluster, node, 'restarts.example.com');
            lines.push(`registration ${start}`);
          }
          return lines;
        },
      },
    ],
    expected: /registration 4/u,
  },
];
