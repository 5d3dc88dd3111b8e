// Lists that are matched against each other. ../long/growth.test.ts grows every single field.
import t from '@naru/testkit/tap';
import type { PodSpec } from '@naru/api';
import { listOf, mapOf, superlinearSteps } from '@naru/testkit';
import { newNode, newPod } from '../fixtures.ts';
import { measureCycle, type Cycle } from '../growth-cycle.ts';

/** Two pods whose items have different numbers. */
const pair =
  (specOf: (numbers: number[]) => Partial<PodSpec>) =>
  (size: number): Cycle => ({
    pod: newPod({ spec: specOf(listOf(size, (i) => 1 + i)) }),
    neighbor: newPod({ spec: specOf(listOf(size, (i) => 1 + size + i)) }),
  });

const cases: Readonly<Record<string, (size: number) => Cycle>> = {
  'host ports': pair((numbers) => ({
    containers: [{ name: 'c', ports: numbers.map((i) => ({ containerPort: i, hostPort: i })) }],
  })),
  disks: pair((numbers) => ({
    volumes: numbers.map((i) => ({ name: `v${i}`, gcePersistentDisk: { pdName: `d${i}` } })),
  })),
  claims: pair((numbers) => ({
    volumes: numbers.map((i) => ({ name: `v${i}`, persistentVolumeClaim: { claimName: `c${i}` } })),
  })),
  'sidecars with extended resources': pair((numbers) => ({
    initContainers: numbers.map((i) => ({
      name: `c${i}`,
      restartPolicy: 'Always',
      resources: { requests: { [`example.com/r${i}`]: '1' } },
    })),
  })),
  'taints and tolerations': (size) => ({
    pod: newPod({ spec: { tolerations: listOf(size, (i) => ({ key: `k${i}` })) } }),
    node: newNode({
      name: 'node',
      spec: {
        taints: listOf(size, (i) => ({ key: `k${i}`, effect: i % 2 === 0 ? 'NoSchedule' : 'PreferNoSchedule' })),
      },
    }),
  }),
  'containers and their statuses'(size) {
    const containers = listOf(size, (i) => ({ name: `c${i}`, image: 'i' }));
    const containerStatuses = containers.map((each) => ({ ...each, imageID: '', ready: true, restartCount: 0 }));
    return { pod: newPod({ spec: { containers }, status: { containerStatuses } }) };
  },
  'spread constraints and node labels'(size) {
    const labels = mapOf(size / 2, (i) => `k${i}`, 'v');
    const topologySpreadConstraints = Object.keys(labels).map((topologyKey) => ({
      topologyKey,
      maxSkew: 1,
      whenUnsatisfiable: 'DoNotSchedule',
    }));
    return { pod: newPod({ spec: { topologySpreadConstraints } }), node: newNode({ name: 'node', labels }) };
  },
  'merged label keys'(size) {
    const labels = mapOf(size, (i) => `k${i}`, 'v');
    const matchLabelKeys = Object.keys(labels);
    const labelSelector = { matchExpressions: matchLabelKeys.map((key) => ({ key, operator: 'In', values: ['v'] })) };
    const podAntiAffinity = {
      requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'zone', labelSelector, matchLabelKeys }],
    };
    return { pod: newPod({ labels, spec: { affinity: { podAntiAffinity } } }) };
  },
};

await t.test('scheduling takes linear time', async (t) => {
  for (const [title, cycleOf] of Object.entries(cases))
    t.strictSame(
      await superlinearSteps(5000, async (size, measure) => await measureCycle(cycleOf(size), measure)),
      [],
      title,
    );
});
