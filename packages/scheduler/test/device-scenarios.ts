/** The scenarios of dynamic resource allocation. */
import { deviceClasses, resourceClaims, resourceSlices } from '@naru/api';
import type { Test } from '@naru/testkit/tap';
import type { PodShorthand } from './fixtures.ts';
import type { ScenarioCluster } from './scenario-cluster.ts';

const driver = 'gpu.example.com';
const gpu = 'example.com/gpu';
const requestingGpu: PodShorthand = {
  spec: { containers: [{ name: 'c', image: 'app', resources: { limits: { cpu: '1m', [gpu]: '1' } } }] },
};
const extendedAnnotation = { 'resource.kubernetes.io/extended-resource-claim': 'true' };
const onNode = (name: string) => ({
  nodeSelectorTerms: [{ matchFields: [{ key: 'metadata.name', operator: 'In', values: [name] }] }],
});
const claiming = (resourceClaimName: string, spec: PodShorthand['spec'] = {}): PodShorthand => ({
  spec: { resourceClaims: [{ name: 'gpu', resourceClaimName }], ...spec },
});

async function addGpuNode(cluster: ScenarioCluster, name: string): Promise<void> {
  await cluster.addNode({ name });
  await cluster.create(resourceSlices, name, {
    spec: { driver, nodeName: name, pool: { name, resourceSliceCount: 1 }, devices: [{ name: 'gpu-0' }] },
  });
}

async function addClaim(cluster: ScenarioCluster, name: string, fields: object = {}): Promise<void> {
  const requests = [{ name: 'r', exactly: { deviceClassName: 'gpu', ...fields } }];
  await cluster.create(resourceClaims, name, { spec: { devices: { requests } } });
}

const addClass = async (cluster: ScenarioCluster): Promise<void> =>
  await cluster.create(deviceClasses, 'gpu', { spec: { extendedResourceName: gpu } });

export const deviceScenarios: Readonly<Record<string, (cluster: ScenarioCluster, t: Test) => Promise<void>>> = {
  async 'a device is allocated to one claim, which pods share, and is free again after deallocation'(cluster, t) {
    await cluster.addNode({ name: 'plain' });
    await addGpuNode(cluster, 'a');
    await addClass(cluster);
    for (const name of ['first', 'second']) await addClaim(cluster, name);
    await cluster.addPod('p', claiming('first'));
    await cluster.startScheduler();
    t.equal(await cluster.nodeOf('p'), 'a');
    await cluster.addPod('sharing', claiming('first'));
    t.equal(await cluster.nodeOf('sharing'), 'a');
    const { metadata, status } = await cluster.claim('first');
    t.same(metadata.finalizers, ['resource.kubernetes.io/delete-protection']);
    t.same(status?.allocation?.devices, { results: [{ request: 'r', driver, pool: 'a', device: 'gpu-0' }] });
    t.same(status?.allocation?.nodeSelector, onNode('a'));
    t.same(status?.reservedFor?.map(({ resource, name }) => `${resource}/${name}`).sort(), ['pods/p', 'pods/sharing']);
    await cluster.addPod('waiting', claiming('second'));
    t.equal(
      await cluster.outcome('waiting'),
      '0/2 nodes are available: 2 cannot allocate all claims. still not schedulable, preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.',
    );
    await cluster.patch(resourceClaims, 'first', { status: { allocation: null, reservedFor: null } }, 'status');
    t.equal(await cluster.nodeOf('waiting'), 'a');
  },

  async 'an extended resource comes from a generated claim, or from a node that advertises it'(cluster, t) {
    await addGpuNode(cluster, 'a');
    await addClass(cluster);
    await cluster.addPod('p', requestingGpu);
    await cluster.startScheduler();
    t.equal(await cluster.nodeOf('p'), 'a');
    const request = 'container-0-request-1';
    t.same((await cluster.pod('p')).status?.extendedResourceClaimStatus?.requestMappings, [
      { containerName: 'c', resourceName: gpu, requestName: request },
    ]);
    t.match(await cluster.extendedClaim('p'), {
      metadata: {
        generateName: 'p-extended-resources-',
        annotations: extendedAnnotation,
        finalizers: ['resource.kubernetes.io/delete-protection'],
        ownerReferences: [{ kind: 'Pod', name: 'p', controller: true }],
      },
      spec: { devices: { requests: [{ name: request, exactly: { deviceClassName: 'gpu', count: 1 } }] } },
      status: {
        allocation: { devices: { results: [{ request, device: 'gpu-0' }] }, nodeSelector: onNode('a') },
        reservedFor: [{ name: 'p' }],
      },
    });
    await cluster.addPod('q', requestingGpu);
    t.match(
      await cluster.outcome('q'),
      /^0\/1 nodes are available: 1 cannot allocate all claims\. still not schedulable/u,
    );
    await cluster.addNode({ name: 'plugin', allocatable: { cpu: '2', [gpu]: '1' } });
    t.equal(await cluster.nodeOf('q'), 'plugin');
    t.equal((await cluster.pod('q')).status?.extendedResourceClaimStatus, undefined);
  },

  async 'a claim for extended resources that is left from a failed binding is replaced'(cluster, t) {
    await addGpuNode(cluster, 'a');
    await addClass(cluster);
    await cluster.addPod('p', requestingGpu);
    const { uid } = (await cluster.pod('p')).metadata;
    await cluster.create(resourceClaims, 'stale', {
      metadata: {
        annotations: extendedAnnotation,
        finalizers: ['resource.kubernetes.io/delete-protection'],
        ownerReferences: [{ apiVersion: 'v1', kind: 'Pod', name: 'p', uid, controller: true }],
      },
      spec: { devices: { requests: [{ name: 'r', exactly: { deviceClassName: 'gpu' } }] } },
    });
    const allocation = { devices: { results: [{ request: 'r', driver, pool: 'a', device: 'gpu-0' }] } };
    await cluster.patch(resourceClaims, 'stale', { status: { allocation } }, 'status');
    await cluster.startScheduler();
    await cluster.untilClaimIsGone('stale');
    // kube-scheduler 1.34 retries only after another event.
    await cluster.addNode({ name: 'plain' });
    t.equal(await cluster.nodeOf('p'), 'a');
    t.match((await cluster.extendedClaim('p')).metadata.name, /^p-extended-resources-/u);
  },

  async 'a pod waits silently for its claim, and then reports the missing class'(cluster, t) {
    await addGpuNode(cluster, 'a');
    await cluster.addPod('p', claiming('late'));
    await cluster.addPod('other');
    await cluster.startScheduler();
    await cluster.nodeOf('other');
    t.same((await cluster.pod('p')).status?.conditions, undefined);
    await addClaim(cluster, 'late');
    t.match(await cluster.outcome('p'), /^0\/1 nodes are available: request r: device class gpu does not exist\./u);
    await addClass(cluster);
    t.equal(await cluster.nodeOf('p'), 'a');
  },

  async 'an unused claim is deallocated if the pod cannot run on its node'(cluster, t) {
    for (const name of ['a', 'b']) await addGpuNode(cluster, name);
    await addClass(cluster);
    await addClaim(cluster, 'c');
    const results = [{ request: 'r', driver, pool: 'a', device: 'gpu-0' }];
    const allocation = { devices: { results }, nodeSelector: onNode('a') };
    await cluster.patch(resourceClaims, 'c', { status: { allocation } }, 'status');
    await cluster.addPod('p', claiming('c', { nodeSelector: { 'kubernetes.io/hostname': 'b' } }));
    await cluster.startScheduler();
    t.equal(await cluster.nodeOf('p'), 'b');
    t.same((await cluster.claim('c')).status?.allocation?.nodeSelector, onNode('b'));
  },

  async 'a selector that fails at run time is a scheduler error, and other pods are scheduled'(cluster, t) {
    await addGpuNode(cluster, 'a');
    await addClass(cluster);
    await addClaim(cluster, 'c', { selectors: [{ cel: { expression: `device.attributes["${driver}"].big` } }] });
    await cluster.addPod('p', claiming('c'));
    await cluster.addPod('other');
    await cluster.startScheduler();
    t.equal(await cluster.nodeOf('other'), 'a');
    t.match(await cluster.outcome('p'), /claim default\/c: selector #0.*: CEL runtime error: no such key: big/u);
    t.match((await cluster.pod('p')).status?.conditions, [{ reason: 'SchedulerError' }]);
  },
};
