import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import {
  claimReferencesOf,
  newNotFound,
  persistentVolumeClaims,
  type KubeObject,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
} from '@naru/api';
import type { Client } from '@naru/client';
import { LocalVolumes } from '../src/node/local-volumes.ts';
import { findClaimedVolume, locateVolume } from '../src/volume/claimed-volumes.ts';
import { devicesOf } from '../src/pod/container-mounts.ts';
import { TestNode } from './support/test-node.ts';

const folder = mkdtempSync(join(tmpdir(), 'kubelet-claims-'));
t.teardown(() => rmSync(folder, { recursive: true, force: true }));

function claim(change: Partial<PersistentVolumeClaim> = {}): PersistentVolumeClaim {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: 'data', namespace: 'default', uid: 'c' },
    spec: { volumeName: 'v' },
    status: { phase: 'Bound' },
    ...change,
  };
}

function volume(spec: PersistentVolume['spec']): PersistentVolume {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name: 'v' },
    spec: { claimRef: { uid: 'c' }, ...spec },
  };
}

const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }];
const mount = { volumeMounts: [{ name: 'data', mountPath: '/data' }] };
const device = { volumeDevices: [{ name: 'data', devicePath: '/dev/data' }] };

await t.test('what a claim leads to', async (t) => {
  const find = async (objects: readonly KubeObject[], uses: object = mount): Promise<unknown> => {
    const client: Partial<Client> = {
      get: async (_resource, name) => {
        const found = objects.find(({ metadata }) => metadata.name === name);
        if (found === undefined) throw newNotFound(persistentVolumeClaims, name);
        return found as never;
      },
    };
    const pod: Pod = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'p', namespace: 'default' },
      spec: { containers: [{ name: 'main', ...uses }], volumes },
    };
    const [reference] = claimReferencesOf(pod);
    if (reference === undefined) throw new Error('it refers to none');
    return locateVolume(
      (await findClaimedVolume(client as Client, pod, reference)).volume,
      new LocalVolumes({ folder, isHollow: false }),
    );
  };
  const path = join(folder, 'disk');
  mkdirSync(path);
  t.same(await find([claim(), volume({ local: { path } })]), { path, isOwned: true });
  t.same(await find([claim(), volume({ hostPath: { path: '/etc' } })]), { path: '/etc', isOwned: false });
  const cases: readonly [string, readonly KubeObject[], object, RegExp][] = [
    ['the claim is gone', [], mount, /failed to fetch PVC from API server: .*"data" not found/u],
    ['the claim waits', [claim({ status: { phase: 'Pending' } })], mount, /^PVC is not bound$/u],
    [
      'the claim ends',
      [claim({ metadata: { name: 'data', deletionTimestamp: '2026-01-01T00:00:00Z' } })],
      mount,
      /^PVC is being deleted$/u,
    ],
    ['the volume is gone', [claim()], mount, /failed to fetch PV v from API server/u],
    [
      'the volume is another’s',
      [claim(), volume({ claimRef: { uid: 'd' } })],
      mount,
      /does not point to claim\.UID c/u,
    ],
    ['the folder is gone', [claim(), volume({ local: { path: '/nowhere' } })], mount, /"\/nowhere" does not exist/u],
    [
      'it has no driver here',
      [claim(), volume({ nfs: { server: 's', path: '/' } })],
      mount,
      /no volume plugin matched/u,
    ],
    [
      'a folder is wanted as a device',
      [claim(), volume({ local: { path } })],
      device,
      /volume data has volumeMode Filesystem, but is specified in volumeDevices/u,
    ],
    [
      'a folder says that it is a device',
      [claim(), volume({ local: { path }, volumeMode: 'Block' })],
      device,
      /is not a block device/u,
    ],
  ];
  for (const [name, objects, uses, message] of cases) await t.rejects(find(objects, uses), { message }, name);
});

await t.test('a pod starts when its claim is bound, and leaves its data', async (t) => {
  await using node = new TestNode();
  const local = new LocalVolumes({ folder: join(node.folder, 'local-volumes'), isHollow: false });
  const path = local.create('v');
  node.putObject(claim({ status: { phase: 'Pending' } }));
  node.putObject(volume({ local: { path } }));
  await node.start();
  node.create('p', { volumes, containers: [{ name: 'main', image: 'host', command: ['x'], ...mount }] });
  await node.clock.advance(1000);
  t.ok(node.events.includes('FailedMount'));
  t.equal(node.status('p').phase, 'Pending');
  node.putObject(claim());
  await node.clock.advance(120_000);
  t.equal(node.status('p').phase, 'Running');
  writeFileSync(join(path, 'kept'), '');
  node.delete('p', 1);
  await node.clock.advance(5000);
  t.equal(node.get('p'), undefined);
  t.same(readdirSync(path), ['kept']);
});

await t.test('a volume for one pod alone waits for the end of a pod that was deleted by force', async (t) => {
  await using node = new TestNode();
  const path = new LocalVolumes({ folder: join(node.folder, 'local-volumes'), isHollow: false }).create('v');
  const create = (): Pod =>
    node.create('p', { volumes, containers: [{ name: 'main', image: 'host', command: ['x'], ...mount }] });
  const replace = (): void => {
    node.delete('p', 0);
    create();
  };
  node.runtime.programs['main'] = {};
  node.putObject(claim());
  node.putObject(volume({ local: { path }, accessModes: ['ReadWriteOncePod'] }));
  await node.start();
  create();
  await node.clock.advance(1000);
  t.equal(node.status('p').phase, 'Running');
  const follows = async (change: () => void | Promise<void>): Promise<void> => {
    node.events.length = 0;
    await change();
    await node.clock.advance(500);
    t.equal(node.status('p').phase, 'Pending');
    t.ok(node.events.includes('FailedMount'));
    await node.clock.advance(60_000);
    t.equal(node.status('p').phase, 'Running');
  };
  await follows(replace);
  await follows(async () => await node.restart(replace));
});

await t.test('a claim that is taken read-only gives a device that is', (t) => {
  const places = new Map([['data', '/dev/loop9']]);
  const given = (readOnly: readonly string[]): unknown =>
    devicesOf({ name: 'main', ...device }, { places, readOnly: new Set(readOnly) });
  t.same(given([]), [{ containerPath: '/dev/data', hostPath: '/dev/loop9', permissions: 'mrw' }]);
  t.match(given(['data']), [{ permissions: 'r' }]);
  t.throws(() => devicesOf({ name: 'main', ...device }, { places: new Map(), readOnly: new Set() }), /not found/u);
  t.end();
});
