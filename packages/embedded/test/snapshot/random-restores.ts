import type { Test } from '@naru/testkit/tap';
import { isBeingDeleted, isStatusError, pods, type Pod, type Stored } from '@naru/api';
import { SeededRandom } from '@naru/testkit';
import type { EmbeddedSnapshot } from '../../src/index.ts';
import {
  differences,
  ferryDefinition,
  podSpec,
  SnapshotFixture,
  workload,
  type Dump,
  type Manifest,
} from './snapshot-fixture.ts';

const CHANGES_PER_ROUND = 40;

const claimSpec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
const jobSpec = { template: { spec: podSpec({ restartPolicy: 'Never' }) }, completions: 2 };

/** Few names and namespaces, so that objects are often deleted, recreated and changed. */
function randomManifest(random: SeededRandom): Manifest {
  const name = random.pick(['a', 'b']);
  const replicas = random.integer(1, 3);
  const pod = (spec: object, annotations = {}): Manifest => ({
    kind: 'Pod',
    metadata: { name: `${name}${replicas}`, annotations } as Manifest['metadata'],
    spec: podSpec(spec),
  });
  const named = (kind: string, rest: object = {}): Manifest => ({ kind, metadata: { name }, ...rest });
  const ports = [{ port: 80 }];
  const manifest = random.pick<Manifest>([
    workload('Deployment', name, { replicas }),
    workload('DaemonSet', name),
    workload('StatefulSet', name, {
      replicas,
      volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claimSpec }],
    }),
    named('Job', { spec: jobSpec }),
    named('Service', {
      spec: {
        type: random.pick(['ClusterIP', 'NodePort', 'LoadBalancer']),
        ports,
        selector: { app: `deployment-${name}` },
      },
    }),
    named('PodDisruptionBudget', {
      spec: { minAvailable: 1, selector: { matchLabels: { app: `deployment-${name}` } } },
    }),
    named('ResourceQuota', { spec: { hard: { pods: '20', configmaps: '5' } } }),
    named('PersistentVolumeClaim', { spec: claimSpec }),
    named('ConfigMap'),
    named('Secret'),
    named('Ferry', { spec: { replicas } }),
    pod({ initContainers: [{ name: 'init', image: 'init:1' }] }),
    pod({ nodeSelector: { missing: 'label' } }),
    pod({
      volumes: [{ name: 'v', secret: { secretName: name } }],
      containers: [{ name: 'main', image: 'app:1', volumeMounts: [{ name: 'v', mountPath: '/v' }] }],
    }),
    pod({ restartPolicy: random.pick(['Always', 'Never']) }, { 'hollow.naru.dev/exit-code': '1' }),
    { kind: 'Namespace', metadata: { name: 'other' } },
    ferryDefinition,
  ]);
  if (manifest.kind === 'Namespace' || manifest === ferryDefinition) return manifest;
  return { ...manifest, metadata: { ...manifest.metadata, namespace: random.pick(['default', 'default', 'other']) } };
}

async function randomChange(fixture: SnapshotFixture, random: SeededRandom): Promise<void> {
  const manifest = randomManifest(random);
  const {
    kind,
    metadata: { name, namespace },
  } = manifest;
  const create = async (): Promise<unknown> => await fixture.create(manifest);
  const patch = (body: object) => async (): Promise<void> => await fixture.patch(kind, name, body, namespace);
  const change = random.pick([
    create,
    create,
    create,
    create,
    patch({ spec: manifest['spec'] }),
    patch({ metadata: { finalizers: random.pick([null, ['example.com/hold']]) } }),
    async () => await fixture.delete(kind, name, namespace),
  ]);
  // Many changes are refused, such as the deletion of an absent object.
  await change().catch((error: unknown) => {
    if (!isStatusError(error) || error.code >= 500) throw error;
  });
}

/**
 * As upstream, the pod garbage collector runs when it starts, and so in a restore. It fails the unscheduled pods that a finalizer
 * keeps. Its next periodic run never comes while time stands still, so this does the same before the snapshot.
 */
async function failUnscheduledPods(fixture: SnapshotFixture): Promise<void> {
  await fixture.cluster.settle();
  const patch = { status: { phase: 'Failed' } };
  for (const pod of await fixture.list<Stored<Pod>>('Pod', '')) {
    const { name, namespace = '' } = pod.metadata;
    if (isBeingDeleted(pod) && pod.spec?.nodeName === undefined)
      await fixture.client.patch(pods, name, 'merge', patch, { namespace, subresource: 'status' });
  }
}

/**
 * As upstream, quota admission charges a create before the store can refuse it, and the charge stays until the controller recounts.
 * A restore always recounts, so a snapshot is comparable only if its usage is exact too. A change of the spec triggers a recount.
 */
async function recountQuotas(fixture: SnapshotFixture, round: number): Promise<void> {
  await fixture.cluster.settle();
  const spec = { hard: { secrets: String(100 + round) } };
  for (const { metadata } of await fixture.list<Stored>('ResourceQuota', ''))
    await fixture.patch('ResourceQuota', metadata.name, { spec }, metadata.namespace);
}

/**
 * A restore also ends the backoff of a workload whose pod a quota has refused, and that of a namespace whose deletion waits for
 * finalizers. A change to the object does so before the snapshot.
 */
async function endBackoffs(fixture: SnapshotFixture, round: number): Promise<void> {
  await fixture.cluster.settle();
  const patch = { metadata: { annotations: { 'example.com/round': String(round) } } };
  for (const kind of ['ReplicaSet', 'StatefulSet', 'DaemonSet', 'Job', 'Namespace'])
    for (const { metadata } of await fixture.list<Stored>(kind, ''))
      await fixture.patch(kind, metadata.name, patch, metadata.namespace).catch((error: unknown) => {
        if (!isStatusError(error) || error.reason !== 'NotFound') throw error;
      });
}

/** Makes random changes, and asserts after each restore of a random earlier snapshot that every object equals the snapshot's. */
export async function checkRandomRestores(t: Test, { seed, rounds }: { seed: number; rounds: number }): Promise<void> {
  await using fixture = await SnapshotFixture.start({ seed });
  const { cluster } = fixture;
  const random = new SeededRandom(seed);
  const taken: { snapshot: EmbeddedSnapshot; dump: Dump }[] = [];
  await fixture.create({ kind: 'Namespace', metadata: { name: 'other' } });
  await fixture.create(ferryDefinition);
  const change = async (): Promise<void> => {
    for (let i = 0; i < CHANGES_PER_ROUND; i++) await randomChange(fixture, random);
  };
  // Let Jobs finish and containers crash. Time stands still from then on, since a restore does not rewind it.
  await change();
  await cluster.advance('45s');
  for (let round = 0; round < rounds; round++) {
    await change();
    await failUnscheduledPods(fixture);
    await recountQuotas(fixture, round);
    await endBackoffs(fixture, round);
    taken.push({ snapshot: await cluster.snapshot(), dump: await fixture.dump() });
    await change();
    const { snapshot, dump } = random.pick(taken);
    t.not(differences(await fixture.dump(), dump).length, 0, 'the cluster has changed');
    // The controllers are still busy with these changes when the restore begins.
    await change();
    await cluster.restore(snapshot);
    t.strictSame(differences(await fixture.dump(), dump), [], 'after the restore');
    await cluster.settle();
    t.strictSame(differences(await fixture.dump(), dump), [], 'after settling');
  }
}
