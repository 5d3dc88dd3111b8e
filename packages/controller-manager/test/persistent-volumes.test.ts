import assert from 'node:assert/strict';
import t from '@naru/testkit/tap';
import {
  LOCAL_PROVISIONER,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  storageClasses,
  volumeAnnotations,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type StorageClass,
  type Stored,
} from '@naru/api';
import { settle } from '@naru/testkit';
import { EphemeralVolumeController } from '../src/ephemeral-volume/ephemeral-volume-controller.ts';
import { LocalVolumeProvisioner } from '../src/local-volume/local-volume-provisioner.ts';
import { newLocalVolume, planDeletion, planExpansion, planProvision } from '../src/local-volume/plan.ts';
import { PersistentVolumeBinderController } from '../src/persistentvolume/persistent-volume-binder-controller.ts';
import { planClaim, planVolume, reclaimFailure } from '../src/persistentvolume/plan.ts';
import { PersistentVolumeExpanderController } from '../src/volume-expand/persistent-volume-expander-controller.ts';
import { Running } from './running.ts';

const namespace = 'default';
const { bindCompleted, boundByController, provisionedBy, selectedNode, storageProvisioner } = volumeAnnotations;
const wasBound = { [bindCompleted]: 'yes' };

interface ClaimFields {
  readonly spec?: PersistentVolumeClaim['spec'];
  readonly annotations?: Record<string, string>;
  readonly status?: PersistentVolumeClaim['status'];
}

function claim(name: string, { spec, annotations = {}, status }: ClaimFields = {}): Stored<PersistentVolumeClaim> {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name, namespace, uid: name, annotations },
    spec: {
      accessModes: ['ReadWriteOnce'],
      resources: { requests: { storage: '1Gi' } },
      storageClassName: 'manual',
      ...spec,
    },
    ...(status === undefined ? {} : { status }),
  };
}

interface VolumeFields extends Omit<ClaimFields, 'spec' | 'status'> {
  readonly spec?: PersistentVolume['spec'];
  readonly phase?: string;
}

function volume(name: string, { spec, annotations = {}, phase }: VolumeFields = {}): Stored<PersistentVolume> {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name, uid: name, annotations },
    spec: {
      accessModes: ['ReadWriteOnce'],
      capacity: { storage: '1Gi' },
      storageClassName: 'manual',
      persistentVolumeReclaimPolicy: 'Retain',
      hostPath: { path: `/${name}` },
      ...spec,
    },
    ...(phase === undefined ? {} : { status: { phase } }),
  };
}

function storageClass(name: string, fields: Partial<Stored<StorageClass>> = {}): Stored<StorageClass> {
  return {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name, uid: name },
    provisioner: 'p',
    ...fields,
  };
}

const claimRef = (name: string, uid = name): { namespace: string; name: string; uid?: string } => ({
  namespace,
  name,
  ...(uid === '' ? {} : { uid }),
});
const size = (storage: string): PersistentVolume['spec'] => ({ capacity: { storage } });
const late = storageClass('late', { volumeBindingMode: 'WaitForFirstConsumer' });

await t.test('a claim is bound, provisioned or left pending according to the volumes and its class', (t) => {
  const cases: readonly [
    string,
    Stored<PersistentVolumeClaim>,
    {
      readonly volumes?: readonly Stored<PersistentVolume>[];
      readonly classes?: readonly Stored<StorageClass>[];
      pods?: readonly Pod[];
    },
    object,
  ][] = [
    [
      'the smallest volume that is large enough',
      claim('c'),
      { volumes: [volume('small', { spec: size('1Mi') }), volume('big', { spec: size('9Gi') }), volume('v')] },
      { kind: 'bind', volume: { metadata: { name: 'v' } } },
    ],
    [
      'a pre-bound volume takes precedence',
      claim('c'),
      { volumes: [volume('v'), volume('w', { spec: { ...size('5Gi'), claimRef: claimRef('c', '') } })] },
      { kind: 'bind', volume: { metadata: { name: 'w' } } },
    ],
    [
      'a volume must match the claim’s selector',
      claim('c', { spec: { selector: { matchLabels: { a: 'b' } } } }),
      { volumes: [volume('v')] },
      { event: { reason: 'ProvisioningFailed' } },
    ],
    [
      'the class has a provisioner',
      claim('c'),
      { classes: [storageClass('manual')] },
      { kind: 'provision', provisioner: 'p' },
    ],
    [
      'its class waits for a pod',
      claim('c', { spec: { storageClassName: 'late' } }),
      { classes: [late], volumes: [volume('v', { spec: { storageClassName: 'late' } })] },
      { event: { message: 'waiting for first consumer to be created before binding' } },
    ],
    [
      'the pod is there, and waits for a node',
      claim('c', { spec: { storageClassName: 'late' } }),
      { classes: [late], pods: [{ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p' } }] },
      { event: { reason: 'WaitForPodScheduled', message: 'waiting for pod p to be scheduled' } },
    ],
    [
      'the pod has a node',
      claim('c', { spec: { storageClassName: 'late' }, annotations: { [selectedNode]: 'n' } }),
      { classes: [late] },
      { kind: 'provision' },
    ],
    [
      'a claim without a class is not provisioned',
      claim('c', { spec: { storageClassName: '' } }),
      {},
      {
        event: { message: 'no persistent volumes available for this claim and no storage class is set' },
      },
    ],
    [
      'it names its volume',
      claim('c', { spec: { volumeName: 'v' } }),
      { volumes: [volume('v')] },
      { kind: 'bind', volume: { metadata: { name: 'v' } } },
    ],
    [
      'it names a volume that is too small',
      claim('c', { spec: { volumeName: 'v' } }),
      { volumes: [volume('v', { spec: size('1Mi') })] },
      { event: { message: 'Cannot bind to requested volume "v": requested PV is too small' } },
    ],
    [
      'it names a volume of another claim',
      claim('c', { spec: { volumeName: 'v' } }),
      { volumes: [volume('v', { spec: { claimRef: claimRef('d') } })] },
      { event: { message: 'volume "v" already bound to a different claim.' } },
    ],
    ['its volume is gone', claim('c', { spec: { volumeName: 'v' }, annotations: wasBound }), {}, { kind: 'lost' }],
    [
      'a claim of the same name had the volume',
      claim('c', { spec: { volumeName: 'v' }, annotations: wasBound }),
      { volumes: [volume('v', { spec: { claimRef: claimRef('c', 'old') } })] },
      { kind: 'lost', event: { reason: 'ClaimMisbound' } },
    ],
  ];
  for (const [name, subject, { volumes = [], classes = [], pods: users = [] }, expected] of cases) {
    const plan = planClaim({
      claim: subject,
      volume: (each) => volumes.find(({ metadata }) => metadata.name === each),
      reserved: volumes.filter(({ spec }) => spec?.claimRef?.name === subject.metadata.name),
      available: (each) =>
        volumes.filter(({ spec }) => spec?.claimRef === undefined && spec?.storageClassName === each),
      storageClass: (each) => classes.find(({ metadata }) => metadata.name === each),
      storageClasses: () => classes,
      pods: users,
    });
    t.match(plan, expected, name);
  }
  const { spec: { storageClassName: _none, ...spec } = {}, ...rest } = claim('c');
  const isDefault = storageClass('d', {
    metadata: { name: 'd', uid: 'd', annotations: { [volumeAnnotations.isDefaultClass]: 'true' } },
  });
  const facts = { volume: () => undefined, reserved: [], available: () => [], storageClass: () => undefined, pods: [] };
  t.match(planClaim({ ...facts, claim: { ...rest, spec }, storageClasses: () => [isDefault] }), {
    kind: 'assign-class',
    storageClassName: 'd',
  });
  t.end();
});

await t.test("a volume's phase and reclamation follow its claim", (t) => {
  const taken = { spec: { claimRef: claimRef('c') } };
  const ours = {
    annotations: { [provisionedBy]: 'p' },
    spec: { ...taken.spec, persistentVolumeReclaimPolicy: 'Delete' },
  };
  const elsewhere = claim('c', { spec: { volumeName: 'w' } });
  const cases: readonly [string, Stored<PersistentVolume>, Stored<PersistentVolumeClaim> | undefined, object][] = [
    ['an unclaimed volume', volume('v'), undefined, { kind: 'phase', phase: 'Available' }],
    ['the claim is bound to it', volume('v', taken), claim('c', { spec: { volumeName: 'v' } }), { phase: 'Bound' }],
    ['its claim is gone', volume('v', taken), undefined, { kind: 'reclaim' }],
    ['the claim is bound to another volume', volume('v', taken), elsewhere, { kind: 'unbind' }],
    ['provisioned for a claim that is bound to another volume', volume('v', ours), elsewhere, { kind: 'reclaim' }],
    ['the claim is not bound yet', volume('v', taken), claim('c'), { kind: 'sync-claim' }],
  ];
  for (const [name, subject, owner, expected] of cases) t.match(planVolume(subject, owner), expected, name);
  t.equal(reclaimFailure(volume('v')), undefined, 'the reclaim policy is Retain');
  t.equal(reclaimFailure(volume('v', ours)), undefined, 'its provisioner deletes it');
  for (const [policy, reason] of [
    ['Delete', 'VolumeFailedDelete'],
    ['Recycle', 'VolumeFailedRecycle'],
  ] as const)
    t.match(reclaimFailure(volume('v', { spec: { persistentVolumeReclaimPolicy: policy } })), { reason });
  t.end();
});

await t.test('a local volume is provisioned only for an unbound claim of the local provisioner', (t) => {
  const local = storageClass('standard', { provisioner: LOCAL_PROVISIONER });
  const asked = { [storageProvisioner]: LOCAL_PROVISIONER };
  const annotations = { ...asked, [selectedNode]: 'n' };
  const plan = (fields: ClaimFields): object => planProvision(claim('c', fields), local);
  t.match(plan({ annotations }), { kind: 'provision', nodeName: 'n', volumeName: 'pvc-c' });
  t.match(plan({}), { kind: 'none' }, 'the claim names no provisioner');
  t.match(plan({ annotations, spec: { volumeName: 'v' } }), { kind: 'none' }, 'the claim already has a volume');
  t.match(plan({ annotations: asked }), { kind: 'refuse', message: /WaitForFirstConsumer/u });
  t.match(plan({ annotations, spec: { volumeMode: 'Block' } }), { kind: 'refuse', message: /Block is not supported/u });
  const withOptions = { ...local, mountOptions: ['noexec'] };
  t.match(planProvision(claim('c', { annotations }), withOptions), { kind: 'provision' });
  const at = {
    name: 'v',
    path: '/v',
    node: { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n', uid: 'n' } },
  } as const;
  t.strictSame(newLocalVolume(claim('c'), withOptions, at).spec?.mountOptions, ['noexec']);
  t.end();
});

await t.test(
  'a released local volume is deleted by its reclaim policy, and an expanded one reports its new size',
  (t) => {
    const annotations = { [provisionedBy]: LOCAL_PROVISIONER };
    const spec = { persistentVolumeReclaimPolicy: 'Delete' };
    t.equal(planDeletion(volume('v', { annotations, spec, phase: 'Released' })), 'delete');
    t.equal(planDeletion(volume('v', { annotations, spec, phase: 'Bound' })), 'none');
    t.equal(planDeletion(volume('v', { annotations, phase: 'Released' })), 'none', 'the reclaim policy is Retain');
    t.equal(
      planDeletion(volume('v', { spec, phase: 'Released' })),
      'none',
      'the volume belongs to another provisioner',
    );
    const status = { phase: 'Bound', capacity: { storage: '1Gi' } };
    const wanting = (storage: string): Stored<PersistentVolumeClaim> =>
      claim('c', { spec: { resources: { requests: { storage } } }, status });
    t.equal(planExpansion(wanting('2Gi'), volume('v')), '2Gi');
    t.equal(planExpansion(wanting('1Gi'), volume('v')), undefined);
    t.end();
  },
);

await t.test('the life cycle of a local volume', async (t) => {
  const dirs = new Set<string>();
  let isReachable = true;
  await using running = await Running.start(
    (context) => [
      new PersistentVolumeBinderController(context),
      new LocalVolumeProvisioner(context, 'standard'),
      new EphemeralVolumeController(context),
      new PersistentVolumeExpanderController(context),
    ],
    {},
    (server) => {
      // The nodes' kubelets.
      server.reactor = ({ method, path }, response) => {
        const found = /^\/api\/v1\/nodes\/(?<place>.+)\/proxy\/localVolumes\/(?<name>.+)$/u.exec(path)?.groups;
        if (found === undefined) return false;
        const dir = `/${found['place']}/${found['name']}`;
        if (isReachable && method === 'PUT') dirs.add(dir);
        if (isReachable && method === 'DELETE') dirs.delete(dir);
        response.writeHead(isReachable ? 200 : 503, { 'content-type': 'application/json' });
        response.end(JSON.stringify({ path: dir }));
        return true;
      };
    },
  );
  const { client } = running;
  const read = async (name: string): Promise<Stored<PersistentVolumeClaim>> =>
    await client.get(persistentVolumeClaims, name, { namespace });
  const choose = async (name: string, node: string): Promise<void> => {
    const annotations = { [selectedNode]: node };
    await client.patch(persistentVolumeClaims, name, 'merge', { metadata: { annotations } }, { namespace });
  };
  const expectBound = async (name: string): Promise<Stored<PersistentVolumeClaim>> => {
    await running.clock.advance(1000);
    const found = await read(name);
    assert.equal(found.status?.phase, 'Bound');
    return found;
  };
  const labels = { 'kubernetes.io/hostname': 'h1' };
  await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1', labels } });
  await settle();
  t.equal((await client.get(storageClasses, 'standard')).provisioner, LOCAL_PROVISIONER);
  const standard = { storageClassName: 'standard' };
  let volumeName = '';

  await t.test('a volume is provisioned on the selected node', async (t) => {
    await client.create(persistentVolumeClaims, claim('data', { spec: standard }));
    await settle();
    t.ok((await running.reasons('data')).includes('WaitForFirstConsumer'));
    await choose('data', 'n1');
    const bound = await expectBound('data');
    volumeName = bound.spec?.volumeName ?? '';
    t.match(bound.status, { accessModes: ['ReadWriteOnce'], capacity: { storage: '1Gi' } });
    const made = await client.get(persistentVolumes, volumeName);
    t.match(made, { spec: { claimRef: { name: 'data' }, local: { path: `/n1/${volumeName}` } } });
    t.match(made.spec?.nodeAffinity?.required?.nodeSelectorTerms[0]?.matchExpressions?.[0]?.values, ['h1']);
    t.equal(
      made.metadata.annotations?.[boundByController],
      undefined,
      'a provisioned volume has no bound-by-controller annotation',
    );
    t.strictSame([...dirs], [`/n1/${volumeName}`]);
  });

  await t.test('the volume is expanded', async (t) => {
    const spec = { resources: { requests: { storage: '3Gi' } } };
    await client.patch(persistentVolumeClaims, 'data', 'merge', { spec }, { namespace });
    await settle();
    t.equal((await read('data')).status?.capacity?.['storage'], '3Gi');
    t.equal((await client.get(persistentVolumes, volumeName)).spec?.capacity?.['storage'], '3Gi');
    t.ok((await running.reasons('data')).includes('VolumeResizeSuccessful'));
  });

  await t.test(
    'deleting the claim deletes the volume and its data, with retries while the kubelet is unreachable',
    async (t) => {
      isReachable = false;
      await client.delete(persistentVolumeClaims, 'data', { namespace });
      await settle();
      t.ok((await running.reasons(volumeName)).includes('VolumeFailedDelete'));
      t.equal((await client.get(persistentVolumes, volumeName)).status?.phase, 'Released');
      isReachable = true;
      await running.clock.advance(1000);
      t.equal((await client.list(persistentVolumes)).items.length, 0);
      t.equal(dirs.size, 0);
    },
  );

  await t.test('the selected-node annotation is removed if the node does not exist', async (t) => {
    await client.create(persistentVolumeClaims, claim('lost', { spec: standard }));
    await choose('lost', 'n9');
    await settle();
    t.equal((await read('lost')).metadata.annotations?.[selectedNode], undefined);
    const failures = (await running.reasons('lost')).filter((reason) => reason === 'ProvisioningFailed');
    t.equal(failures.length, 1, 'a claim that waits for another node gets no further warning');
    await choose('lost', 'n1');
    t.match((await expectBound('lost')).spec?.volumeName, /^pvc-/u);
  });

  await t.test('no data is deleted on a node that does not report to this cluster', async (t) => {
    const report = async (status: string): Promise<unknown> =>
      await client.patch(
        nodes,
        'n1',
        'merge',
        { status: { conditions: [{ type: 'Ready', status }] } },
        { subresource: 'status' },
      );
    await report('Unknown');
    await client.delete(persistentVolumeClaims, 'lost', { namespace });
    await running.clock.advance(1000);
    t.equal(dirs.size, 1);
    await report('True');
    await running.clock.advance(5000);
    t.equal(dirs.size, 0);
  });

  await t.test('a pod’s ephemeral volume gets a claim of its own', async (t) => {
    const volumeClaimTemplate = { metadata: { labels: { a: 'b' } }, spec: claim('').spec ?? {} };
    const pod: Pod = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'p', namespace, uid: 'p' },
      spec: { containers: [], volumes: [{ name: 'tmp', ephemeral: { volumeClaimTemplate } }] },
    };
    await client.create(pods, pod);
    await client.create(persistentVolumes, volume('by-hand'));
    const bound = await expectBound('p-tmp');
    t.match(bound, { metadata: { labels: { a: 'b' }, ownerReferences: [{ name: 'p', controller: true }] } });
    t.equal(bound.spec?.volumeName, 'by-hand');
    t.match((await client.get(persistentVolumes, 'by-hand')).metadata.annotations, { [boundByController]: 'yes' });
    await client.delete(persistentVolumeClaims, 'p-tmp', { namespace });
    await settle();
    t.equal((await client.get(persistentVolumes, 'by-hand')).status?.phase, 'Released');
  });
});

await t.test('a claim that binds a partly expanded volume gets the size of its file system', async (t) => {
  await using running = await Running.start((context) => [new PersistentVolumeBinderController(context)]);
  const { client } = running;
  for (const [name, annotated, storage] of [
    ['a', '1Gi', '1Gi'],
    ['b', 'invalid', '2Gi'],
  ] as const) {
    const annotations = { 'volume.alpha.kubernetes.io/pre-resize-capacity': annotated };
    await client.create(persistentVolumes, volume(name, { spec: size('2Gi'), annotations }));
    await client.create(persistentVolumeClaims, claim(name));
    await settle();
    t.same((await client.get(persistentVolumeClaims, name, { namespace })).status?.capacity, { storage });
  }
});
