/** Scenarios with the outcomes of kube-scheduler 1.34. test/interop/scheduler-differential.test.ts runs them on its binary. */
import {
  csiNodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  validatingAdmissionPolicies,
  validatingAdmissionPolicyBindings,
  volumeAttachments,
} from '@naru/api';
import type { Test } from '@naru/testkit/tap';
import { deviceScenarios } from './device-scenarios.ts';
import type { PodShorthand } from './fixtures.ts';
import type { ScenarioCluster } from './scenario-cluster.ts';

const driver = 'd.example.com';
const cpu = (count: number) => ({ requests: { cpu: String(count) } });
const uses = (claimName: string): PodShorthand => ({
  spec: { volumes: [{ name: 'v', persistentVolumeClaim: { claimName } }] },
});
const avoids = (topologyKey: string): PodShorthand => ({
  spec: {
    affinity: {
      podAntiAffinity: {
        requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey, labelSelector: { matchLabels: { app: 'x' } } }],
      },
    },
  },
});

/** Creates node `a` with room for one CSI volume, and a bound claim and volume for each name. */
async function addLimitedNode(cluster: ScenarioCluster, ...names: readonly string[]): Promise<void> {
  await cluster.addNode({ name: 'a' });
  await cluster.create(csiNodes, 'a', {
    spec: { drivers: [{ name: driver, nodeID: 'a', allocatable: { count: 1 } }] },
  });
  const [accessModes, size] = [['ReadWriteOnce'], { storage: '1Gi' }];
  for (const name of names) {
    await cluster.create(persistentVolumes, name, {
      spec: {
        capacity: size,
        accessModes,
        csi: { driver, volumeHandle: name },
        claimRef: { namespace: 'default', name },
      },
    });
    await cluster.create(persistentVolumeClaims, name, {
      metadata: { annotations: { 'pv.kubernetes.io/bind-completed': 'yes' } },
      spec: { accessModes, volumeName: name, resources: { requests: size } },
    });
  }
}

async function attach(cluster: ScenarioCluster, name: string): Promise<void> {
  await cluster.create(volumeAttachments, name, {
    spec: { attacher: driver, nodeName: 'a', source: { persistentVolumeName: name } },
  });
}

export const scenarios: Readonly<Record<string, (cluster: ScenarioCluster, t: Test) => Promise<void>>> = {
  ...deviceScenarios,
  async 'a pod with a disk conflict is bound when a node is added'(cluster, t) {
    const iscsi = { iqn: 'iqn.2001-04.com.example:d', lun: 0, targetPortal: '127.0.0.1:3260' };
    const spec = { volumes: [{ name: 'v', iscsi }] };
    await cluster.addNode({ name: 'a' });
    await cluster.addPod('first', { nodeName: 'a', spec });
    await cluster.addPod('p', { spec });
    await cluster.startScheduler();
    t.match(await cluster.outcome('p'), /had no available disk/u);
    await cluster.addNode({ name: 'b' });
    t.equal(await cluster.nodeOf('p'), 'b');
  },

  async 'a node without a label is not in the domain of the empty value'(cluster, t) {
    const role = 'node-role.kubernetes.io/control-plane';
    await cluster.addNode({ name: 'cp', labels: { [role]: '' } });
    await cluster.addNode({ name: 'worker' });
    await cluster.addPod('one', { nodeName: 'cp', ...avoids(role) });
    await cluster.addPod('two', { labels: { app: 'x' } });
    const podAffinityTerm = { topologyKey: role, labelSelector: {} };
    const podAntiAffinity = { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm }] };
    // Without the preference, the emptier node `cp` would win.
    await cluster.addPod('load', { nodeName: 'worker', ...cpu(1) });
    await cluster.addPod('three', { spec: { affinity: { podAntiAffinity } } });
    await cluster.startScheduler();
    t.equal(await cluster.outcome('two'), 'bound to worker');
    t.equal(await cluster.outcome('three'), 'bound to worker');
  },

  async 'a pod that gains a toleration is bound to a cordoned node'(cluster, t) {
    await cluster.addNode({ name: 'a', spec: { unschedulable: true } });
    await cluster.addPod('p');
    await cluster.startScheduler();
    t.match(await cluster.outcome('p'), /were unschedulable/u);
    const { tolerations = [] } = (await cluster.pod('p')).spec ?? {};
    await cluster.patch(pods, 'p', { spec: { tolerations: [...tolerations, { operator: 'Exists' }] } });
    t.equal(await cluster.nodeOf('p'), 'a');
  },

  async 'deleting a nominated pod frees the room reserved for it'(cluster, t) {
    await cluster.addNode({ name: 'a' });
    await cluster.addPod('low', { nodeName: 'a', ...cpu(1) });
    await cluster.addPod('big', { ...cpu(2), spec: { priorityClassName: 'p100' } });
    await cluster.startScheduler();
    await cluster.until('big', ({ status }) => status?.nominatedNodeName === 'a');
    await cluster.addPod('small', cpu(1));
    t.match(await cluster.outcome('small'), /Insufficient cpu/u);
    await cluster.delete(pods, 'big');
    t.equal(await cluster.nodeOf('small'), 'a');
  },

  async 'a terminating pod that was not preempted does not block preemption'(cluster, t) {
    await cluster.addNode({ name: 'a', allocatable: { cpu: '3' } });
    await cluster.addPod('victim', { nodeName: 'a', ...cpu(2) });
    await cluster.addPod('stuck', { nodeName: 'a' });
    await cluster.addPod('keep', { nodeName: 'a', ...cpu(1) });
    await cluster.delete(pods, 'stuck', 30);
    await cluster.addPod('big', { ...cpu(2), spec: { priorityClassName: 'p10' } });
    await cluster.startScheduler();
    await cluster.until('victim', ({ metadata }) => metadata.deletionTimestamp !== undefined);
    await cluster.until('big', ({ status }) => status?.nominatedNodeName === 'a');
    await cluster.addPod('latecomer', { nodeName: 'a', ...cpu(1), spec: { priorityClassName: 'p100' } });
    await cluster.delete(pods, 'victim');
    await cluster.until('keep', ({ metadata }) => metadata.deletionTimestamp !== undefined);
    await cluster.delete(pods, 'keep');
    t.equal(await cluster.nodeOf('big'), 'a');
  },

  async 'a failed eviction is retried'(cluster, t) {
    const resourceRules = [{ apiGroups: [''], apiVersions: ['v1'], operations: ['DELETE'], resources: ['pods'] }];
    await cluster.create(validatingAdmissionPolicies, 'no-deletes', {
      spec: { matchConstraints: { resourceRules }, validations: [{ expression: 'false' }] },
    });
    await cluster.create(validatingAdmissionPolicyBindings, 'no-deletes', {
      spec: { policyName: 'no-deletes', validationActions: ['Deny'] },
    });
    await cluster.addNode({ name: 'a' });
    await cluster.addPod('low', { nodeName: 'a', ...cpu(2), spec: { terminationGracePeriodSeconds: 0 } });
    await cluster.untilUndeletable('low');
    await cluster.addPod('big', { ...cpu(2), spec: { priorityClassName: 'p100' } });
    await cluster.startScheduler();
    await cluster.until(
      'low',
      ({ status }) => status?.conditions?.some(({ type }) => type === 'DisruptionTarget') ?? false,
    );
    await cluster.until('big', ({ status }) => status?.nominatedNodeName === 'a');
    await cluster.delete(validatingAdmissionPolicyBindings, 'no-deletes');
    t.equal(await cluster.nodeOf('big'), 'a');
  },

  async 'a volume that is still attached takes a slot until it is detached'(cluster, t) {
    await addLimitedNode(cluster, 'old', 'new');
    await attach(cluster, 'old');
    await cluster.addPod('p', uses('new'));
    await cluster.addPod('same-volume', uses('old'));
    await cluster.startScheduler();
    t.match(await cluster.outcome('p'), /exceed max volume count/u);
    t.match(await cluster.outcome('same-volume'), /exceed max volume count/u);
    await cluster.delete(pods, 'same-volume');
    await cluster.addPod('marker');
    // The scheduler has seen the deletion once it has bound a later pod.
    await cluster.nodeOf('marker');
    await cluster.delete(volumeAttachments, 'old');
    t.equal(await cluster.nodeOf('p'), 'a');
  },

  async 'a volume in use on the node needs no slot, even over the limit'(cluster, t) {
    await addLimitedNode(cluster, 'one', 'two');
    await attach(cluster, 'one');
    await cluster.addPod('p1', { nodeName: 'a', ...uses('one') });
    await cluster.addPod('p2', { nodeName: 'a', ...uses('two') });
    await cluster.addPod('p', uses('one'));
    await cluster.startScheduler();
    t.equal(await cluster.outcome('p'), 'bound to a');
  },
};
