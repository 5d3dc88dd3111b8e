import assert from 'node:assert/strict';
import { mkdtemp, rm, statfs, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { eventually, type ProcessCluster } from '@naru/testkit';
import type { StoredImage } from '../../../packages/kubelet/src/runtime-service.ts';
import { CriClient } from '../../../packages/kubelet/src/runtime/cri/cri-client.ts';
import { CriImages } from '../../../packages/kubelet/src/runtime/cri/cri-images.ts';
import { imageArchitecture } from '../../../packages/naru/src/host/images/built-in-images.ts';
import { imageArchive } from '../../../packages/naru/src/host/images/oci-archive.ts';
import { BUSYBOX_IMAGE, loadBusybox } from '../busybox-image.ts';
import { apply, socketOf } from '../container-cluster.ts';

export async function testImages(t: Test, cluster: ProcessCluster): Promise<void> {
  await t.test('naru load imports an image into every node', async (t) => {
    const printed = await loadBusybox(async (...args) => await cluster.naru(...args));
    t.match(printed, /node-1: naru\.test\/busybox:1\nnode-2: naru\.test\/busybox:1/u);
  });

  await t.test('the kubelet lists and removes images', async (t) => {
    const dir = await mkdtemp(join(tmpdir(), 'naru-images-'));
    t.teardown(async () => await rm(dir, { recursive: true }));
    const archive = join(dir, 'spare.tar');
    const spare = 'docker.io/library/spare:1';
    const files = [{ name: 'spare', data: Buffer.alloc(1000, 'x') }];
    await writeFile(
      archive,
      await imageArchive({ name: 'spare:1', architecture: imageArchitecture(), config: { Cmd: ['/spare'] }, files }),
    );
    await cluster.naru('load', archive);
    using client = new CriClient(socketOf(cluster, 'node-1'));
    const images = new CriImages(client);
    const find = async (name: string): Promise<StoredImage | undefined> =>
      (await images.listImages()).find(({ names }) => names.includes(name));
    const found = await find(spare);
    t.ok((found?.sizeBytes ?? 0) > 0);
    t.ok((await statfs(await images.imageFolder())).blocks > 0);
    for (let i = 0; i < 2; i++) await images.removeImage(found?.id ?? '');
    t.equal(await find(spare), undefined);
    t.ok(await find(BUSYBOX_IMAGE), 'other images remain');
  });

  await t.test('naru image lists and removes the images of all nodes', async (t) => {
    const remove = async (...names: readonly string[]) => await cluster.naru('image', 'remove', ...names);
    await t.rejects(remove('spare:1', 'absent:1'), { message: /no image was removed: no node has "absent:1"/u });
    await t.rejects(remove('naru.dev/pause:1'), { message: /is built in/u });
    t.equal(await remove('spare:1'), 'node-2: removed docker.io/library/spare:1\n');
    const listed = await cluster.naru('image', 'list');
    t.match(listed, /^naru\.test\/busybox:1 .* MiB +loaded +node-1,node-2$/mu);
    t.notMatch(listed, /spare/u);
  });

  await t.test('a missing image leads to ImagePullBackOff', async (t) => {
    await apply(cluster, {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'missing' },
      spec: { containers: [{ name: 'main', image: '127.0.0.1:1/none:1' }] },
    });
    const reason = 'jsonpath={.status.containerStatuses[0].state.waiting.reason}';
    await eventually(async () =>
      assert.equal(await cluster.kubectl('get', 'pod', 'missing', '-o', reason), 'ImagePullBackOff'),
    );
    const events = ['get', 'events', '--field-selector=involvedObject.name=missing'];
    t.ok(await eventually(async () => (await cluster.kubectl(...events)).includes('Back-off pulling image')));
  });

  await t.test('a pull that fails for lack of egress names the remedy', async (t) => {
    await cluster.kubectl('run', 'remote', '--image=registry.invalid/app:1');
    const message = 'jsonpath={.status.containerStatuses[0].state.waiting.message}';
    t.match(
      await eventually(async () => (await cluster.kubectl('get', 'pod', 'remote', '-o', message)) || false),
      /The nodes have no egress\..* up --egress --data-dir /u,
    );
  });
}
