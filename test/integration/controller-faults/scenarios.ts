/** What users do to the objects of controllers. Each step also asserts its result, so that no scenario passes by doing nothing. */
import assert from 'node:assert/strict';
import { resourceClaims } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import type { Cluster, ClusterObject } from '@naru/naru';
import type { Scenario } from './explore-controller.ts';

const object = (apiVersion: string, kind: string, name: string, rest: object = {}, metadata: object = {}): object => ({
  apiVersion,
  kind,
  metadata: { name, ...metadata },
  ...rest,
});

/** The token's volume has a random name, which would take another run without faults to learn. */
const podSpec = (image: string, rest: object = {}): object => ({
  automountServiceAccountToken: false,
  containers: [{ name: 'c', image }],
  ...rest,
});

function workload(kind: string, image: string, spec: object, annotations: object = {}): object {
  const labels = { app: 'web' };
  const template = { metadata: { labels, annotations }, spec: podSpec(image) };
  return object('apps/v1', kind, 'web', { spec: { selector: { matchLabels: labels }, template, ...spec } });
}

/** The pods run until the scenario ends them. */
const jobSpec = (spec: object): object => ({
  template: {
    metadata: { annotations: { 'hollow.naru.dev/runs-for': '24h' } },
    spec: podSpec('work', { restartPolicy: 'Never' }),
  },
  ...spec,
});
const job = (spec: object): object => object('batch/v1', 'Job', 'work', { spec: jobSpec(spec) });
const cronJob = (spec: object): object =>
  object('batch/v1', 'CronJob', 'tick', {
    spec: { schedule: '* * * * *', jobTemplate: { spec: jobSpec({ backoffLimit: 0 }) }, ...spec },
  });

const claimSpec = (storage: string): object => ({
  accessModes: ['ReadWriteOnce'],
  resources: { requests: { storage } },
});
const claim = (name: string, storage: string, spec: object = {}): object =>
  object('v1', 'PersistentVolumeClaim', name, { spec: { ...claimSpec(storage), storageClassName: '', ...spec } });
const volume = (name: string, storage: string, spec: object = {}): object =>
  object('v1', 'PersistentVolume', name, {
    spec: {
      accessModes: ['ReadWriteOnce'],
      capacity: { storage },
      csi: { driver: 'a.test', volumeHandle: name },
      ...spec,
    },
  });

const neverReady = { 'hollow.naru.dev/ready': 'false' };
const nameOf = ({ metadata }: ClusterObject): string => metadata.name;
const phaseOf = ({ status }: ClusterObject): unknown => status.phase;
const podImageOf = ({ spec }: ClusterObject): unknown => spec.containers[0].image;
const scaleOf = ({ spec }: ClusterObject): string => `${spec.template.spec.containers[0].image}: ${spec.replicas}`;
const bindingOf = ({ metadata, spec, status }: ClusterObject): string =>
  `${metadata.name} ${status.phase} ${spec.volumeName ?? spec.claimRef?.name ?? '-'}`;

/** Ends a step, and asserts what the objects of a kind show, in any order. */
async function expect(
  cluster: Cluster,
  kind: string,
  show: (object: ClusterObject) => unknown,
  expected: readonly unknown[],
): Promise<void> {
  await cluster.settle();
  const actual = (await cluster.list(kind, { fieldSelector: 'metadata.name!=kube-root-ca.crt' })).map(show);
  assert.deepEqual(actual.map(String).toSorted(), expected.map(String).toSorted());
}

/** Ends the running pod with the lowest name. */
async function endPod(cluster: Cluster, exitCode: number): Promise<void> {
  const [pod] = await cluster.list('Pod', { fieldSelector: 'status.phase=Running' });
  assert.ok(pod, 'a pod is running');
  await cluster.failPod(pod, { exitCode });
}

/** Moves to the middle of the next minute. Time does not go back between trials. */
const nextMinute = async (cluster: Cluster): Promise<void> =>
  await cluster.advance(90_000 - (cluster.clock.now() % 60_000));

const jobStateOf = ({ status }: ClusterObject): string =>
  `${status.conditions?.at(-1)?.reason ?? '-'}: ${status.active ?? 0} active, ${status.succeeded ?? 0} succeeded, ${status.failed ?? 0} failed`;
const jobEndOf = ({ status }: ClusterObject): unknown => status.conditions?.at(-1)?.type ?? 'Running';

async function dependent(
  cluster: Cluster,
  name: string,
  owners: ClusterObject[],
  metadata = {},
): Promise<ClusterObject> {
  const ownerReferences = owners.map(({ apiVersion, kind, metadata: { name, uid } }) => ({
    apiVersion,
    kind,
    name,
    uid,
    blockOwnerDeletion: true,
  }));
  const [created] = await cluster.apply(object('v1', 'ConfigMap', name, {}, { ownerReferences, ...metadata }));
  assert.ok(created);
  return created;
}

async function secret(cluster: Cluster, name: string): Promise<ClusterObject> {
  await cluster.apply(object('v1', 'Secret', name));
  return await cluster.get(`Secret/${name}`);
}

/** One for each controller. */
export const mainScenarios: readonly Scenario[] = [
  {
    name: 'a Deployment rolls out, rolls back and prunes its history',
    controller: 'deployment-controller',
    // As upstream, the message keeps the previous ReplicaSet's name if every status update during a rollout meets a conflict.
    ignore: ['Deployment:status.conditions[Progressing].message'],
    async run(cluster) {
      const spec = { replicas: 2, revisionHistoryLimit: 1 };
      await cluster.apply(workload('Deployment', 'v1', spec));
      await expect(cluster, 'ReplicaSet', scaleOf, ['v1: 2']);
      await cluster.apply(workload('Deployment', 'v2', spec));
      await expect(cluster, 'ReplicaSet', scaleOf, ['v1: 0', 'v2: 2']);
      await cluster.apply(workload('Deployment', 'v1', { replicas: 1, revisionHistoryLimit: 0 }));
      await expect(cluster, 'ReplicaSet', scaleOf, ['v1: 1']);
    },
  },
  {
    name: 'a StatefulSet rolls out, scales down and deletes its claims',
    controller: 'statefulset-controller',
    needsOthers: true,
    async run(cluster) {
      const spec = {
        revisionHistoryLimit: 0,
        volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claimSpec('1Mi') }],
        persistentVolumeClaimRetentionPolicy: { whenScaled: 'Delete', whenDeleted: 'Delete' },
      };
      await cluster.apply(workload('StatefulSet', 'v1', { ...spec, replicas: 2 }));
      await expect(cluster, 'PersistentVolumeClaim', phaseOf, ['Bound', 'Bound']);
      await cluster.apply(workload('StatefulSet', 'v2', { ...spec, replicas: 1 }));
      await expect(cluster, 'Pod', podImageOf, ['v2']);
      await cluster.delete('StatefulSet/web', { propagationPolicy: 'Foreground' });
      await expect(cluster, 'PersistentVolumeClaim', nameOf, []);
    },
  },
  {
    name: 'a Job replaces a failed pod, and counts each pod once',
    controller: 'job-controller',
    async run(cluster) {
      await cluster.apply(job({ completions: 2 }));
      await expect(cluster, 'Pod', phaseOf, ['Running']);
      await endPod(cluster, 0);
      await expect(cluster, 'Pod', phaseOf, ['Succeeded', 'Running']);
      await cluster.advance('1s');
      await endPod(cluster, 1);
      await cluster.advance('10s');
      await expect(cluster, 'Pod', phaseOf, ['Succeeded', 'Failed', 'Running']);
      await endPod(cluster, 0);
      await expect(cluster, 'Job', jobStateOf, ['CompletionsReached: 0 active, 2 succeeded, 1 failed']);
    },
  },
  {
    name: 'a CronJob forbids concurrent runs, catches up and prunes its history',
    controller: 'cronjob-controller',
    needsOthers: true,
    async run(cluster) {
      await cluster.apply(cronJob({ concurrencyPolicy: 'Forbid', successfulJobsHistoryLimit: 0 }));
      await nextMinute(cluster);
      await expect(cluster, 'Job', jobEndOf, ['Running']);
      await nextMinute(cluster);
      await expect(cluster, 'Job', jobEndOf, ['Running']);
      await endPod(cluster, 1);
      await expect(cluster, 'Job', jobEndOf, ['Failed', 'Running']);
      await endPod(cluster, 0);
      await expect(cluster, 'Job', jobEndOf, ['Failed']);
    },
  },
  {
    name: 'the garbage collector follows each propagation policy',
    controller: 'garbage-collector-controller',
    async run(cluster) {
      const [a, b, c] = [await secret(cluster, 'a'), await secret(cluster, 'b'), await secret(cluster, 'c')];
      await dependent(cluster, 'grandchild', [await dependent(cluster, 'child', [a])]);
      await dependent(cluster, 'shared', [a, b]);
      await dependent(cluster, 'orphan', [c]);
      await cluster.settle();
      await cluster.delete(a, { propagationPolicy: 'Foreground' });
      await expect(cluster, 'ConfigMap', nameOf, ['shared', 'orphan']);
      await cluster.delete(b);
      await cluster.delete(c, { propagationPolicy: 'Orphan' });
      await expect(cluster, 'ConfigMap', nameOf, ['orphan']);
    },
  },
  {
    name: 'the binder gives each claim the smallest volume, and releases it',
    controller: 'persistentvolume-binder-controller',
    async run(cluster) {
      await cluster.apply([volume('small', '1Gi'), volume('large', '5Gi')]);
      await cluster.settle();
      await cluster.apply(claim('first', '1Gi'));
      await expect(cluster, 'PersistentVolumeClaim', bindingOf, ['first Bound small']);
      await cluster.apply([claim('second', '1Gi'), claim('third', '9Gi')]);
      await expect(cluster, 'PersistentVolumeClaim', bindingOf, [
        'first Bound small',
        'second Bound large',
        'third Pending -',
      ]);
      await cluster.delete('PersistentVolumeClaim/first');
      await cluster.apply(volume('huge', '9Gi'));
      await expect(cluster, 'PersistentVolume', bindingOf, [
        'small Released first',
        'large Bound second',
        'huge Bound third',
      ]);
    },
  },
];

export const furtherScenarios: readonly Scenario[] = [
  {
    name: 'a Deployment scales during a stuck rollout, and exceeds its progress deadline',
    controller: 'deployment-controller',
    // As upstream, the reason of a stuck rollout depends on which states of the new ReplicaSet the controller has seen.
    ignore: ['reason', 'message'].map((field) => `Deployment:status.conditions[Progressing].${field}`),
    async run(cluster) {
      const spec = { progressDeadlineSeconds: 60, strategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } } };
      await cluster.apply(workload('Deployment', 'v1', { ...spec, replicas: 2 }));
      await cluster.settle();
      await cluster.apply(workload('Deployment', 'v2', { ...spec, replicas: 2 }, neverReady));
      await expect(cluster, 'ReplicaSet', scaleOf, ['v1: 2', 'v2: 1']);
      await cluster.apply(workload('Deployment', 'v2', { ...spec, replicas: 5 }, neverReady));
      await expect(cluster, 'ReplicaSet', scaleOf, ['v1: 4', 'v2: 2']);
      await cluster.advance('62s');
      await expect(
        cluster,
        'Deployment',
        ({ status }) =>
          status.conditions.some(({ reason }: { reason: string }) => reason === 'ProgressDeadlineExceeded'),
        [true],
      );
    },
  },
  {
    name: 'a Deployment recreates its pods, and adopts the ReplicaSets that its predecessor orphaned',
    controller: 'deployment-controller',
    async run(cluster) {
      const spec = { replicas: 1, strategy: { type: 'Recreate' } };
      await cluster.apply(workload('Deployment', 'v1', spec));
      await cluster.settle();
      await cluster.apply(workload('Deployment', 'v2', spec));
      await expect(cluster, 'Pod', podImageOf, ['v2']);
      await cluster.delete('Deployment/web', { propagationPolicy: 'Orphan' });
      await expect(cluster, 'Deployment', nameOf, []);
      await cluster.apply(workload('Deployment', 'v2', { ...spec, replicas: 2 }));
      await expect(cluster, 'ReplicaSet', scaleOf, ['v1: 0', 'v2: 2']);
      await cluster.delete('Deployment/web', { propagationPolicy: 'Foreground' });
      await expect(cluster, 'ReplicaSet', scaleOf, []);
    },
  },
  {
    name: 'a StatefulSet keeps its partition when a pod is deleted, and adopts orphaned pods',
    controller: 'statefulset-controller',
    async run(cluster) {
      const spec = {
        replicas: 2,
        podManagementPolicy: 'Parallel',
        updateStrategy: { rollingUpdate: { partition: 1 } },
      };
      await cluster.apply(workload('StatefulSet', 'v1', spec));
      await cluster.settle();
      await cluster.apply(workload('StatefulSet', 'v2', spec));
      await expect(cluster, 'Pod', podImageOf, ['v1', 'v2']);
      await cluster.delete('Pod/web-0');
      await expect(cluster, 'Pod', podImageOf, ['v1', 'v2']);
      await cluster.delete('StatefulSet/web', { propagationPolicy: 'Orphan' });
      await expect(cluster, 'StatefulSet', nameOf, []);
      await cluster.apply(workload('StatefulSet', 'v2', { replicas: 2 }));
      await expect(cluster, 'Pod', podImageOf, ['v2', 'v2']);
      await cluster.delete('StatefulSet/web');
      await expect(cluster, 'Pod', nameOf, []);
    },
  },
  {
    name: 'an indexed Job is suspended and resumed, and fails with one index',
    controller: 'job-controller',
    async run(cluster) {
      const spec = { completionMode: 'Indexed', completions: 2, parallelism: 2, backoffLimitPerIndex: 0 };
      await cluster.apply(job(spec));
      await expect(cluster, 'Pod', phaseOf, ['Running', 'Running']);
      await cluster.apply(job({ ...spec, suspend: true }));
      await expect(cluster, 'Pod', phaseOf, []);
      await cluster.apply(job({ ...spec, suspend: false }));
      await expect(cluster, 'Pod', phaseOf, ['Running', 'Running']);
      await endPod(cluster, 1);
      await endPod(cluster, 0);
      await expect(cluster, 'Job', jobStateOf, ['FailedIndexes: 0 active, 1 succeeded, 1 failed']);
      await cluster.delete('Job/work');
      await expect(cluster, 'Pod', phaseOf, []);
    },
  },
  {
    name: 'a Job exceeds its backoff limit or its deadline, and is deleted while it runs',
    controller: 'job-controller',
    async run(cluster) {
      const spec = { completions: 2, parallelism: 2, activeDeadlineSeconds: 30 };
      for (const [backoffLimit, end, reason] of [
        [0, async () => await endPod(cluster, 1), 'BackoffLimitExceeded'],
        // As upstream, the pods are deleted before the reason is stored. After a restart in between, they count as failures, and a
        // lower limit would change the reason.
        [2, async () => await cluster.advance('31s'), 'DeadlineExceeded'],
      ] as const) {
        await cluster.apply(job({ ...spec, backoffLimit }));
        await cluster.settle();
        await end();
        await expect(cluster, 'Job', jobStateOf, [`${reason}: 0 active, 0 succeeded, 2 failed`]);
        await cluster.delete('Job/work');
      }
      await cluster.apply(job({}));
      await expect(cluster, 'Pod', phaseOf, ['Running']);
      await cluster.delete('Job/work', { propagationPolicy: 'Foreground' });
      await expect(cluster, 'Job', nameOf, []);
    },
  },
  {
    name: 'a CronJob replaces its running Job, and is suspended',
    controller: 'cronjob-controller',
    async run(cluster) {
      await cluster.apply(cronJob({ concurrencyPolicy: 'Replace' }));
      for (let run = 0; run < 2; run++) {
        await nextMinute(cluster);
        await expect(cluster, 'Job', jobEndOf, ['Running']);
      }
      await cluster.apply(cronJob({ concurrencyPolicy: 'Replace', suspend: true }));
      await endPod(cluster, 0);
      await cluster.settle();
      await nextMinute(cluster);
      await expect(cluster, 'Job', jobEndOf, ['Complete']);
    },
  },
  {
    name: 'the garbage collector waits for a finalizer, and tells an owner from its successor',
    controller: 'garbage-collector-controller',
    async run(cluster) {
      const first = await secret(cluster, 'a');
      await dependent(cluster, 'old', [first]);
      await cluster.delete(first);
      const second = await secret(cluster, 'a');
      await dependent(cluster, 'new', [second], { finalizers: ['a.test/hold'] });
      await expect(cluster, 'ConfigMap', nameOf, ['new']);
      await cluster.delete(second, { propagationPolicy: 'Foreground' });
      await expect(cluster, 'Secret', nameOf, ['a']);
      await dependent(cluster, 'new', [second]);
      await expect(cluster, 'Secret', nameOf, []);
    },
  },
  {
    name: 'the binder has a volume provisioned and deleted, and honors reservations',
    controller: 'persistentvolume-binder-controller',
    async run(cluster) {
      await cluster.apply([
        volume('reserved', '1Gi', { claimRef: { namespace: 'default', name: 'owner' } }),
        volume('named', '5Gi', { persistentVolumeReclaimPolicy: 'Delete' }),
      ]);
      await cluster.settle();
      const spec = {
        containers: [{ name: 'c', image: 'v1' }],
        volumes: [{ name: 'v', persistentVolumeClaim: { claimName: 'dynamic' } }],
      };
      await cluster.apply([
        claim('dynamic', '1Mi', { storageClassName: undefined }),
        object('v1', 'Pod', 'user', { spec }),
      ]);
      await expect(cluster, 'Pod', phaseOf, ['Running']);
      await cluster.apply([claim('picky', '1Gi', { volumeName: 'named' }), claim('owner', '1Gi')]);
      await expect(cluster, 'PersistentVolumeClaim', phaseOf, ['Bound', 'Bound', 'Bound']);
      for (const each of ['Pod/user', 'pvc/dynamic', 'pvc/owner']) await cluster.delete(each);
      await cluster.waitForDeletion('pvc/owner');
      await cluster.apply(claim('owner', '1Gi'));
      await expect(cluster, 'PersistentVolume', bindingOf, ['reserved Released owner', 'named Bound picky']);
    },
  },
  {
    name: 'a ResourceClaim is generated, reserved for a bound pod, and deleted when the pod ends',
    controller: 'resourceclaim-controller',
    async run(cluster) {
      const devices = { requests: [{ name: 'r', exactly: { deviceClassName: 'gpu' } }] };
      const [node] = await cluster.list('Node');
      const spec = podSpec('v1', {
        nodeName: node?.metadata.name,
        restartPolicy: 'Never',
        resourceClaims: [{ name: 'e', resourceClaimTemplateName: 'gpu' }],
      });
      await cluster.apply([
        object('resource.k8s.io/v1', 'ResourceClaimTemplate', 'gpu', { spec: { spec: { devices } } }),
        object('v1', 'Pod', 'user', { spec }, { annotations: { 'hollow.naru.dev/runs-for': '24h' } }),
      ]);
      const consumersOf = ({ status }: ClusterObject): unknown => status?.reservedFor?.length ?? 0;
      await expect(cluster, 'ResourceClaim', consumersOf, [0]);
      const [generated] = await cluster.list('ResourceClaim');
      assert.ok(generated);
      // The scheduler allocates no claim of a bound pod.
      await using client = new RestClient(await loadKubeconfig(cluster.kubeconfigPath));
      const { name, namespace } = generated.metadata;
      const metadata = { finalizers: ['resource.kubernetes.io/delete-protection'] };
      await client.patch(resourceClaims, name, 'merge', { metadata }, { namespace });
      const status = { allocation: {} };
      await client.patch(resourceClaims, name, 'merge', { status }, { namespace, subresource: 'status' });
      await expect(cluster, 'ResourceClaim', consumersOf, [1]);
      await endPod(cluster, 0);
      await expect(cluster, 'ResourceClaim', nameOf, []);
    },
  },
];
