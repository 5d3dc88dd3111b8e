// Loaded and pulled images on a real containerd. The host is a network namespace without a route out.
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { imageArchitecture } from '../../packages/naru/src/host/images/built-in-images.ts';
import { imageArchive } from '../../packages/naru/src/host/images/oci-archive.ts';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { startMachines } from '../containers/machines.ts';

const REGISTRY = 'registry.localhost:5000';
const PRIVATE = `${REGISTRY}/private/app:1`;
const patiently = { deadlineMs: 120_000 };
const { busybox } = await requireContainerd(t);
const { machines, dir, portBase } = await startMachines(t, ['host']);
const naru = async (...args: readonly string[]): Promise<string> => await machines.naru('host', ...args);
const kubectl = async (...args: readonly string[]): Promise<string> => await machines.kubectl('host', ...args);

let pods = 0;
/** Runs a pod, which pulls only with a `secret`. @returns `Completed` or `ErrImageNeverPull` */
async function outcomeOf(image: string, { nodeName = 'node-1', secret = '' } = {}): Promise<string> {
  const name = `pod-${++pods}`;
  const overrides = JSON.stringify({ spec: { nodeName, imagePullSecrets: secret === '' ? [] : [{ name: secret }] } });
  const flags = [`--image=${image}`, `--image-pull-policy=${secret === '' ? 'Never' : 'IfNotPresent'}`];
  await kubectl('run', name, ...flags, `--overrides=${overrides}`, '--restart=Never', '--command', '--', 'true');
  return await eventually(async () => {
    const state = await kubectl('get', 'pod', name, '-o=jsonpath={.status.containerStatuses[0].state}');
    return /Completed|ErrImageNeverPull/u.exec(state)?.[0] ?? assert.fail(state);
  }, patiently);
}

/** The rows of `naru image list` as `IMAGE SOURCE NODES`, without the built-in images. */
async function listed(): Promise<readonly string[]> {
  const rows = (await naru('image', 'list')).trim().split('\n').slice(1);
  return rows.map((row) => row.split(/ +/u).toSpliced(1, 3).join(' ')).filter((row) => !row.includes('built-in'));
}

/** Loads the registry's image, as `docker pull`, `docker tag` and `docker save` would write it. */
async function loadPrivateAs(name: string): Promise<void> {
  const get = ['--silent', '--fail', '--noproxy', '*', '--user', 'me:secret'];
  const fetch = async (path: string, ...flags: readonly string[]): Promise<string> =>
    await machines.within('host', 'curl', ...get, ...flags, `http://127.0.0.1:5000/v2/private/app/${path}`);
  const [config, layer] = (await fetch('manifests/1')).match(/sha256:\w+/gu) ?? [];
  await fetch(`blobs/${config}`, '-o', 'config');
  await fetch(`blobs/${layer}`, '-o', 'layer');
  await writeFile(
    join(dir, 'manifest.json'),
    JSON.stringify([{ Config: 'config', RepoTags: [name], Layers: ['layer'] }]),
  );
  await machines.within('host', 'tar', '-cf', 'saved.tar', 'manifest.json', 'config', 'layer');
  await naru('load', 'saved.tar');
}

await t.test('a pulled image can be loaded, and stays private under its other names', async (t) => {
  await mkdir(join(dir, 'layout'));
  await writeBusyboxImage(join(dir, 'image.tar'), { name: 'any:1', busybox });
  await machines.within('host', 'tar', '-xf', 'image.tar', '-C', 'layout');
  const program = join(import.meta.dirname, '..', 'interop', 'kubelets', 'private-registry.ts');
  using _registry = machines.spawn('host', process.execPath, program, '127.0.0.1:5000', 'layout', 'me:secret');
  const flags = ['--compact', '--nodes=1', `--port-base=${portBase}`, `--insecure-registry=${REGISTRY}`];
  await naru('up', '--detach', '--runtime=containerd', '--timeout=5m', ...flags);
  const login = [`--docker-server=${REGISTRY}`, '--docker-username=me', '--docker-password=secret'];
  await kubectl('create', 'secret', 'docker-registry', 'login', ...login);
  await eventually(async () => await kubectl('get', 'serviceaccount', 'default'), patiently);
  t.equal(await outcomeOf(PRIVATE, { secret: 'login' }), 'Completed');

  await loadPrivateAs('app:dev');
  t.equal(await outcomeOf('app:dev'), 'Completed');
  await loadPrivateAs(`${PRIVATE}-loaded`);
  t.equal(await outcomeOf(`${PRIVATE}-loaded`), 'Completed', 'a name in the same repository');
  t.notMatch(await kubectl('get', 'pods', '-o=jsonpath={..image}'), /naru\.dev\/loaded/u, 'no status shows a marker');
  t.equal(await outcomeOf(PRIVATE), 'ErrImageNeverPull');
});

await t.test('an index may list 32-bit variants that the archive lacks, as after `docker save`', async (t) => {
  const file = join(dir, 'layout', 'index.json');
  const [own] = (JSON.parse(await readFile(file, 'utf8')) as { manifests: [object] }).manifests;
  const absent = ['386', 'arm'].map((architecture) => ({
    ...own,
    digest: `sha256:${hash('sha256', architecture)}`,
    platform: { os: 'linux', architecture },
  }));
  const mediaType = 'application/vnd.oci.image.index.v1+json';
  const index = JSON.stringify({ schemaVersion: 2, mediaType, manifests: [own, ...absent] });
  const digest = hash('sha256', index);
  await writeFile(join(dir, 'layout', 'blobs', 'sha256', digest), index);
  const annotations = { 'io.containerd.image.name': 'multi:1' };
  await writeFile(
    file,
    JSON.stringify({
      schemaVersion: 2,
      manifests: [{ mediaType, digest: `sha256:${digest}`, size: index.length, annotations }],
    }),
  );
  await machines.within('host', 'tar', '-cf', 'multi.tar', '-C', 'layout', '.');
  await naru('load', 'multi.tar');
  t.equal(await outcomeOf('multi:1'), 'Completed');
});

await t.test('a new node gets the loaded images, and not the pulled ones', async (t) => {
  await naru('down');
  await t.rejects(naru('image', 'list'), { code: 1, stderr: /node-1: containerd is not running/u });
  await naru('up', '--detach', '--nodes=2', '--timeout=5m');
  t.strictSame(await listed(), [
    'docker.io/library/app:dev loaded node-1,node-2',
    'docker.io/library/multi:1 loaded node-1,node-2',
    `${PRIVATE} pulled node-1`,
    `${PRIVATE}-loaded loaded node-1,node-2`,
  ]);
  t.equal(await outcomeOf('app:dev', { nodeName: 'node-2' }), 'Completed');
});

await t.test("naru image remove keeps an image's other names, and frees its content with the last one", async (t) => {
  await naru('image', 'remove', 'app:dev', 'multi:1', `${PRIVATE}-loaded`);
  t.equal(await outcomeOf('app:dev'), 'ErrImageNeverPull');
  t.equal(await outcomeOf(PRIVATE), 'ErrImageNeverPull');
  t.equal(await outcomeOf(PRIVATE, { secret: 'login' }), 'Completed', 'without the registry');
  t.equal(await naru('image', 'remove', PRIVATE), `node-1: removed ${PRIVATE}\n`);
  t.strictSame(await listed(), []);
  t.equal(await machines.within('host', 'find', 'host', '-path', '*/blobs/*', '-size', '+100k'), '');
});

await t.test('an image that has lost its tag is removed by its ID', async (t) => {
  for (const User of ['1', '2']) {
    const image = { name: 'twice:1', architecture: imageArchitecture(), files: [{ name: 'f' }], config: { User } };
    await writeFile(join(dir, 'twice.tar'), await imageArchive(image));
    await naru('load', 'twice.tar');
  }
  const [, id = ''] = /^(\S+) untagged node-1,node-2$/mu.exec((await listed()).join('\n')) ?? [];
  await naru('image', 'remove', id);
  t.strictSame(await listed(), ['docker.io/library/twice:1 loaded node-1,node-2']);
});
