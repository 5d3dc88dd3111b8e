import t from '@naru/testkit/tap';
import {
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  volumeAttributesClasses,
  wellKnownFinalizers,
  type ObjectMeta,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type Volume,
} from '@naru/api';
import { settle } from '@naru/testkit';
import { planFinalizer, podUsesClaim } from '../src/storage-protection/plan.ts';
import { PvProtectionController } from '../src/storage-protection/pv-protection-controller.ts';
import { PvcProtectionController } from '../src/storage-protection/pvc-protection-controller.ts';
import { Running } from './running.ts';
import { VacProtectionController } from '../src/storage-protection/vac-protection-controller.ts';

const deletionTimestamp = '2026-01-01T00:00:00Z';
const namespace = 'ns';

function claim(name: string, metadata: ObjectMeta = {}): PersistentVolumeClaim {
  return { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name, namespace, ...metadata }, spec: {} };
}

function pod(
  name: string,
  volume: Omit<Volume, 'name'>,
  { nodeName = 'n', ...metadata }: object & { nodeName?: string } = {},
): Pod {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace, uid: name, ...metadata },
    spec: { nodeName, containers: [], volumes: [{ name: 'data', ...volume }] },
  };
}

const of = (claimName: string): Omit<Volume, 'name'> => ({ persistentVolumeClaim: { claimName } });

await t.test('the protection finalizer is added, and removed once a deleted object is unused', (t) => {
  const plan = (metadata: ObjectMeta): unknown =>
    planFinalizer(claim('c', metadata), wellKnownFinalizers.pvcProtection);
  t.equal(plan({}), 'add');
  t.equal(plan({ finalizers: ['x', wellKnownFinalizers.pvcProtection] }), undefined);
  t.equal(plan({ deletionTimestamp, finalizers: ['x', wellKnownFinalizers.pvcProtection] }), 'remove-if-unused');
  t.equal(plan({ deletionTimestamp, finalizers: ['x'] }), undefined);
  t.end();
});

await t.test('a claim is in use by scheduled pods that refer to it', (t) => {
  t.equal(podUsesClaim(pod('p', of('c')), claim('c')), true);
  t.equal(podUsesClaim(pod('p', of('other')), claim('c')), false);
  t.equal(podUsesClaim(pod('p', of('c'), { nodeName: '' }), claim('c')), false, 'an unscheduled pod does not count');
  t.equal(
    podUsesClaim({ ...pod('p', of('c')), status: { phase: 'Succeeded' } }, claim('c')),
    true,
    'a finished pod counts until it is deleted',
  );
  const ephemeral = { ephemeral: {} };
  const owner = (uid: string): ObjectMeta => ({
    ownerReferences: [{ apiVersion: 'v1', kind: 'Pod', name: 'p', uid, controller: true }],
  });
  t.equal(podUsesClaim(pod('p', ephemeral), claim('p-data', owner('p'))), true);
  t.equal(
    podUsesClaim(pod('p', ephemeral), claim('p-data')),
    false,
    'an ephemeral claim that the pod does not own does not count',
  );
  t.equal(
    podUsesClaim(pod('p', ephemeral), claim('p-data', owner('q'))),
    false,
    'an ephemeral claim of another pod does not count',
  );
  const gone = { deletionTimestamp, deletionGracePeriodSeconds: 0 };
  t.equal(
    podUsesClaim(pod('p', ephemeral, gone), claim('p-data', owner('p'))),
    false,
    'a force-deleted pod releases its ephemeral claim, which prevents a deadlock',
  );
  t.equal(podUsesClaim(pod('p', of('c'), gone), claim('c')), true);
  t.end();
});

await t.test('a claim keeps its finalizer while a pod uses it', async (t) => {
  await using running = await Running.start((context) => [new PvcProtectionController(context)]);
  const { client } = running;
  const finalizers = async (name: string): Promise<readonly string[]> =>
    (await client.get(persistentVolumeClaims, name, { namespace })).metadata.finalizers ?? [];
  const expectFinalizers = async (name: string, wanted: readonly string[]): Promise<void> => {
    await settle();
    t.strictSame(await finalizers(name), wanted, name);
  };
  await client.create(persistentVolumeClaims, claim('old'));
  await expectFinalizers('old', [wellKnownFinalizers.pvcProtection]);

  const user = await client.create(pods, pod('user', of('used')));
  const deleted = { deletionTimestamp, finalizers: [wellKnownFinalizers.pvcProtection, 'example.com/own'] };
  await client.create(persistentVolumeClaims, claim('used', deleted));
  await client.create(persistentVolumeClaims, claim('unused', deleted));
  await expectFinalizers('unused', ['example.com/own']);
  t.strictSame(await finalizers('used'), deleted.finalizers);
  await client.delete(pods, user.metadata.name ?? '', { namespace });
  await expectFinalizers('used', ['example.com/own']);
});

await t.test('a volume keeps its finalizer while it is bound', async (t) => {
  await using running = await Running.start((context) => [new PvProtectionController(context)]);
  const { client } = running;
  const volume = (name: string, phase: string, metadata: ObjectMeta = {}): PersistentVolume => ({
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name, ...metadata },
    status: { phase },
  });
  const finalizers = async (name: string): Promise<readonly string[]> =>
    (await client.get(persistentVolumes, name)).metadata.finalizers ?? [];
  const deleted = { deletionTimestamp, finalizers: [wellKnownFinalizers.pvProtection, 'example.com/own'] };
  const bound = await client.create(persistentVolumes, volume('bound', 'Bound', deleted));
  await client.create(persistentVolumes, volume('free', 'Released', deleted));
  await client.create(persistentVolumes, volume('old', 'Bound'));
  await settle();
  t.strictSame(await finalizers('free'), ['example.com/own']);
  t.strictSame(await finalizers('old'), [wellKnownFinalizers.pvProtection]);
  t.strictSame(await finalizers('bound'), deleted.finalizers);
  await client.update(persistentVolumes, { ...bound, status: { phase: 'Released' } });
  await settle();
  t.strictSame(await finalizers('bound'), ['example.com/own']);
});

await t.test('a VolumeAttributesClass stays while a claim uses it', async (t) => {
  await using running = await Running.start((context) => [new VacProtectionController(context)]);
  const { client } = running;
  const { vacProtection } = wellKnownFinalizers;
  const finalizers = async (name: string): Promise<string> =>
    ((await client.get(volumeAttributesClasses, name)).metadata.finalizers ?? []).join();
  await client.create(persistentVolumeClaims, { ...claim('user'), spec: { volumeAttributesClassName: 'used' } });
  const deleted = { deletionTimestamp, finalizers: [vacProtection, 'example.com/own'] };
  const kind = { apiVersion: 'storage.k8s.io/v1', kind: 'VolumeAttributesClass', driverName: 'd' };
  await client.create(volumeAttributesClasses, { ...kind, metadata: { name: 'old' } });
  await settle();
  t.equal(await finalizers('old'), vacProtection);
  for (const name of ['used', 'unused'])
    await client.create(volumeAttributesClasses, { ...kind, metadata: { name, ...deleted } });
  await settle();
  t.equal(await finalizers('unused'), 'example.com/own');
  t.equal(await finalizers('used'), deleted.finalizers.join());
  await client.delete(persistentVolumeClaims, 'user', { namespace });
  await settle();
  t.equal(await finalizers('used'), 'example.com/own');
});
