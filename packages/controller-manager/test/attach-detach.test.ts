import t from '@naru/testkit/tap';
import {
  csiDrivers,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  volumeAttachments,
  wellKnownAnnotations,
  type Node,
  type PersistentVolume,
  type Pod,
  type Stored,
  type VolumeAttachment,
} from '@naru/api';
import { attachmentNameOf } from '@naru/node';
import { settle } from '@naru/testkit';
import { AttachDetachController } from '../src/attachdetach/attach-detach-controller.ts';
import { MAX_WAIT_FOR_UNMOUNT_MS, multiAttachMessage, planAttachments } from '../src/attachdetach/plan.ts';
import { isPodTerminated } from '../src/pod/plan/pod-state.ts';
import { Running } from './running.ts';

const namespace = 'default';
const DRIVER = 'disk.example.com';
const uniqueName = `kubernetes.io/csi/${DRIVER}^h`;

const volume = (accessModes = ['ReadWriteOnce']): PersistentVolume => ({
  apiVersion: 'v1',
  kind: 'PersistentVolume',
  metadata: { name: 'v' },
  spec: { accessModes, claimRef: { namespace, name: 'data' }, csi: { driver: DRIVER, volumeHandle: 'h' } },
});

const attachment = (nodeName: string): Stored<VolumeAttachment> => ({
  apiVersion: 'storage.k8s.io/v1',
  kind: 'VolumeAttachment',
  metadata: { name: attachmentNameOf({ driver: DRIVER, volumeHandle: 'h' }, nodeName), uid: nodeName },
  spec: { attacher: DRIVER, nodeName, source: { persistentVolumeName: 'v' } },
});

function node(name: string, { ready = true, inUse = false, taints = [] as string[] } = {}): Node {
  return {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, annotations: { [wellKnownAnnotations.controllerManagedAttachDetach]: 'true' } },
    spec: { taints: taints.map((key) => ({ key, effect: 'NoExecute' })) },
    status: {
      conditions: [{ type: 'Ready', status: ready ? 'True' : 'Unknown' }],
      ...(inUse ? { volumesInUse: [uniqueName] } : {}),
    },
  };
}

const pod = (name: string, nodeName: string, metadata: Pod['metadata'] = {}): Pod => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, namespace, ...metadata },
  spec: { nodeName, containers: [], volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }] },
});

await t.test('a volume is attached to the nodes that need it, and detached once it is unmounted', (t) => {
  const plan = (
    wanted: readonly string[],
    has: readonly string[],
    { modes = ['ReadWriteOnce'], all = [] as readonly Node[], unwantedMs = 0 } = {},
  ): unknown => {
    const { attach, detach, blocked, requeueAfterMs } = planAttachments({
      volume: volume(modes),
      wanted,
      attachments: has.map(attachment),
      node: (name) => all.find(({ metadata }) => metadata.name === name),
      uniqueName,
      unwantedMs: () => unwantedMs,
    });
    return { attach, detach: detach.map(({ spec }) => spec.nodeName), blocked, requeueAfterMs };
  };
  const nothing = { attach: [], detach: [], blocked: [], requeueAfterMs: undefined };
  const inUse = { all: [node('n1', { inUse: true })] };
  const away = { all: [node('n1', { inUse: true, ready: false })] };
  t.strictSame(plan(['n1'], []), { ...nothing, attach: ['n1'] });
  t.strictSame(plan(['n1'], ['n1']), nothing);
  t.strictSame(
    plan(['n1', 'n2'], []),
    { ...nothing, attach: ['n1'], blocked: ['n2'] },
    'a ReadWriteOnce volume is attached to one node only',
  );
  t.strictSame(plan(['n1', 'n2'], ['n1'], { modes: ['ReadWriteMany'] }), { ...nothing, attach: ['n2'] });
  t.strictSame(plan([], ['n1'], { all: [node('n1')] }), { ...nothing, detach: ['n1'] });
  t.strictSame(
    plan(['n2'], ['n1'], inUse),
    { ...nothing, blocked: ['n2'] },
    'the old node still has the volume in use',
  );
  t.strictSame(
    plan([], ['n1'], away),
    { ...nothing, requeueAfterMs: MAX_WAIT_FOR_UNMOUNT_MS },
    'an unready node gets time to unmount',
  );
  t.strictSame(plan([], ['n1'], { ...away, unwantedMs: MAX_WAIT_FOR_UNMOUNT_MS }), { ...nothing, detach: ['n1'] });
  const lost = node('n1', { inUse: true, ready: false, taints: ['node.kubernetes.io/out-of-service'] });
  t.strictSame(
    plan([], ['n1'], { all: [lost] }),
    { ...nothing, detach: ['n1'] },
    'the out-of-service taint forces the detach',
  );
  t.end();
});

await t.test('terminated pods release their volumes, and Multi-Attach errors name the other pods', (t) => {
  const deletionTimestamp = '2026-01-01T00:00:00Z';
  const running = [{ name: 'c', image: 'i', imageID: '', ready: true, restartCount: 0, state: { running: {} } }];
  t.equal(isPodTerminated({ ...pod('p', 'n'), status: { phase: 'Running' } }), false);
  t.equal(isPodTerminated({ ...pod('p', 'n'), status: { phase: 'Failed' } }), true);
  const deleted = pod('p', 'n', { deletionTimestamp });
  t.equal(isPodTerminated({ ...deleted, status: { containerStatuses: running } }), false);
  t.equal(isPodTerminated({ ...deleted, status: { initContainerStatuses: running } }), false, 'a sidecar still runs');
  t.equal(isPodTerminated(deleted), true);
  const others = [pod('a', 'n1'), pod('b', 'n1', { namespace: 'secret' })];
  const told = (holders: readonly Pod[]): string => multiAttachMessage(volume(), pod('p', 'n2'), holders);
  t.match(
    told(others),
    /^Multi-Attach error for volume "v" Volume is already used by pod\(s\) a and 1 pod\(s\) in diff/u,
  );
  t.match(told(others.slice(1)), /is already used by 1 pod\(s\) in different namespaces$/u);
  t.match(told([]), /is already exclusively attached to one node/u);
  t.end();
});

await t.test('a volume follows its pod from node to node', async (t) => {
  await using running = await Running.start((context) => [new AttachDetachController(context)]);
  const { client } = running;
  const attachedTo = async (): Promise<string> =>
    (await client.list(volumeAttachments)).items.map(({ spec }) => spec.nodeName).join();
  for (const name of ['n1', 'n2']) await client.create(nodes, node(name));
  await client.create(persistentVolumes, volume());
  const spec = { volumeName: 'v' };
  await client.create(persistentVolumeClaims, {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: 'data', namespace },
    spec,
  });
  await client.create(pods, pod('a', 'n1'));
  await settle();
  t.equal(await attachedTo(), 'n1');
  // The driver's attacher does its work, the node's kubelet its own.
  const { name } = attachment('n1').metadata;
  const status = { attached: true };
  await client.patch(volumeAttachments, name, 'merge', { status }, { subresource: 'status' });
  await settle();
  t.ok((await running.reasons('a')).includes('SuccessfulAttachVolume'));
  t.equal((await client.get(nodes, 'n1')).status?.volumesAttached?.map((each) => each.name).join(), uniqueName);
  const volumesInUse = [uniqueName];
  await client.patch(nodes, 'n1', 'merge', { status: { volumesInUse } }, { subresource: 'status' });

  await client.create(pods, pod('b', 'n2'));
  await settle();
  t.ok((await running.reasons('b')).includes('FailedAttachVolume'));
  await client.delete(pods, 'a', { namespace });
  await running.clock.advance(60_000);
  t.equal(await attachedTo(), 'n1', 'the old node still has the volume in use');
  await client.patch(nodes, 'n1', 'merge', { status: { volumesInUse: [] } }, { subresource: 'status' });
  await settle();
  t.equal(await attachedTo(), 'n2');
  t.equal((await client.get(nodes, 'n1')).status?.volumesAttached?.length, 0);
});

/** A controller with the volume `v`, and a pod on `n1` whose claim is bound to `volumeName`. */
async function withPod(volumeName = 'v'): Promise<Running> {
  const running = await Running.start((context) => [new AttachDetachController(context)]);
  const { client } = running;
  await client.create(persistentVolumes, volume());
  const metadata = { name: 'data', namespace };
  await client.create(persistentVolumeClaims, {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata,
    spec: { volumeName },
  });
  await client.create(nodes, node('n1'));
  await client.create(pods, pod('a', 'n1'));
  await settle();
  return running;
}

async function attachmentCount({ client }: Running): Promise<number> {
  await settle();
  return (await client.list(volumeAttachments)).items.length;
}

await t.test('attachments follow changes of the CSIDriver and the Node', async (t) => {
  await using running = await withPod();
  const { client } = running;
  t.equal(await attachmentCount(running), 1);
  await client.create(csiDrivers, {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'CSIDriver',
    metadata: { name: DRIVER },
    spec: { attachRequired: false },
  });
  t.equal(await attachmentCount(running), 0, 'the driver needs no attachment');
  await client.delete(csiDrivers, DRIVER);
  t.equal(await attachmentCount(running), 1);
  await client.delete(nodes, 'n1');
  await running.clock.advance(MAX_WAIT_FOR_UNMOUNT_MS + 1000);
  t.equal(await attachmentCount(running), 0);
  await client.create(nodes, node('n1'));
  t.equal(await attachmentCount(running), 1, 'the node registers after its pod');
});

await t.test('a released volume is not attached for a new claim of the same name', async (t) => {
  await using running = await withPod('other');
  await running.client.patch(persistentVolumes, 'v', 'merge', { metadata: { labels: { changed: 'yes' } } });
  t.equal(await attachmentCount(running), 0);
});

await t.test('a volume that is deleted before it is unmounted is still detached', async (t) => {
  await using running = await withPod();
  const { client } = running;
  await client.patch(nodes, 'n1', 'merge', { status: { volumesInUse: [uniqueName] } }, { subresource: 'status' });
  await settle();
  await client.delete(pods, 'a', { namespace });
  await client.delete(persistentVolumes, 'v');
  t.equal(await attachmentCount(running), 1);
  await client.patch(nodes, 'n1', 'merge', { status: { volumesInUse: [] } }, { subresource: 'status' });
  t.equal(await attachmentCount(running), 0);
});

await t.test('a volume that is being detached is not reported as attached', async (t) => {
  await using running = await withPod();
  const { client } = running;
  const { name } = attachment('n1').metadata;
  await client.patch(volumeAttachments, name, 'merge', { metadata: { finalizers: ['example.com/attacher'] } });
  await client.patch(volumeAttachments, name, 'merge', { status: { attached: true } }, { subresource: 'status' });
  await settle();
  await client.delete(pods, 'a', { namespace });
  t.same([await attachmentCount(running), (await client.get(nodes, 'n1')).status?.volumesAttached], [1, []]);
});

await t.test('a stale cache does not attach a ReadWriteOnce volume to a second node', async (t) => {
  await using running = await withPod();
  const { client, server, clock } = running;
  await client.create(nodes, node('n2'));
  await client.delete(pods, 'a', { namespace });
  t.equal(await attachmentCount(running), 0);
  server.reactor = ({ method, path }) => method === 'GET' && path.endsWith('/volumeattachments');
  await clock.advance(60_000);
  server.endWatches();
  await clock.advance(60_000);
  server.reactor = undefined;
  await client.create(pods, pod('b', 'n2'));
  t.equal(await attachmentCount(running), 1);
  await client.delete(pods, 'b', { namespace });
  await client.create(pods, pod('c', 'n1'));
  t.ok((await attachmentCount(running)) <= 1);
});
