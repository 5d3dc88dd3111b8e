import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import type { Pod, Secret, Stored } from '@naru/api';
import { importMarkerOf } from '@naru/node';
import { settle, VirtualClock } from '@naru/testkit';
import type { StartError } from '../src/errors.ts';
import { registryCredentials } from '../src/plan/registry-credentials.ts';
import type { RecordedImages } from '../src/pod/image-pull-records.ts';
import { ImagePuller } from '../src/pod/image-puller.ts';

const PRIVATE = 'registry.example/team/app:1';
const PUBLIC = 'registry.example/open:1';
const passwords = ['first', 'second'];

/** A node whose runtime pulls from one registry. An image can be named by its ID too, as in containerd. */
class ImageNode {
  readonly ids = new Map<string, string>();
  readonly secrets = new Map<string, string>();
  readonly rootDir: string;
  pulls = 0;
  /** Runs after the runtime has stored an image, before its call returns. */
  afterStoring = async (): Promise<void> => undefined;
  #puller: ImagePuller;
  #pods = 0;

  constructor(t: Test) {
    this.rootDir = t.testdir();
    this.#puller = this.restart();
  }

  restart(maxParallel = 1): ImagePuller {
    const images: RecordedImages = {
      imageStatus: async (name) => {
        const id = this.ids.get(name) ?? this.ids.values().find((each) => each === name);
        return id === undefined ? undefined : { id };
      },
      listImages: async () => [...this.ids].map(([name, id]) => ({ id, names: [name], sizeBytes: 1, isPinned: false })),
      pullImage: async (name, auth) => {
        this.pulls++;
        if (name !== PUBLIC && !passwords.includes(auth?.password ?? '')) throw new Error('401 Unauthorized');
        this.ids.set(name, name === PUBLIC ? 'sha256:public' : 'sha256:private');
        await this.afterStoring();
      },
    };
    const secret = async (_pod: unknown, name: string): Promise<Secret> => {
      const config = { auths: { 'registry.example': { username: 'u', password: this.secrets.get(name) } } };
      const data = { '.dockerconfigjson': Buffer.from(JSON.stringify(config)).toString('base64') };
      return { apiVersion: 'v1', kind: 'Secret', metadata: { name, uid: name }, data };
    };
    const { rootDir } = this;
    this.#puller = new ImagePuller({ images, objects: { secret }, clock: new VirtualClock(), rootDir, maxParallel });
    return this.#puller;
  }

  /** Returns `present`, `pulled` or the waiting reason of a new pod. */
  async start(name: string, { secret = '', policy = 'IfNotPresent' } = {}): Promise<string> {
    const spec = { containers: [], imagePullSecrets: secret === '' ? [] : [{ name: secret }] };
    const pod = { metadata: { name: 'p', namespace: 'default', uid: String(this.#pods++) }, spec };
    const before = this.pulls;
    return await this.#puller
      .ensure(pod as unknown as Stored<Pod>, { name, policy }, () => undefined)
      .then(
        () => (this.pulls === before ? 'present' : 'pulled'),
        (error: unknown) => (error as StartError).reason,
      );
  }
}

function nodeWithSecrets(t: Test): ImageNode {
  const node = new ImageNode(t);
  for (const [name, password] of Object.entries({ own: 'first', copy: 'first', other: 'second', wrong: 'guess' }))
    node.secrets.set(name, password);
  return node;
}

await t.test('an image that was pulled with a Secret can be used only by pods that can pull it', async (t) => {
  const node = nodeWithSecrets(t);
  t.equal(await node.start(PRIVATE, { secret: 'own' }), 'pulled');
  node.restart();
  t.equal(await node.start(PRIVATE), 'ErrImagePull');
  t.equal(await node.start(PRIVATE, { policy: 'Never' }), 'ErrImageNeverPull');
  t.equal(
    await node.start('sha256:private', { policy: 'Never' }),
    'ErrImageNeverPull',
    'the image cannot be used by its ID either',
  );
  t.equal(await node.start(PRIVATE, { secret: 'wrong' }), 'ErrImagePull');
  t.equal(await node.start(PRIVATE, { secret: 'own', policy: 'Never' }), 'present');
  t.equal(
    await node.start(PRIVATE, { secret: 'copy' }),
    'present',
    'another Secret with the same credentials needs no pull',
  );
  t.equal(await node.start(PRIVATE, { secret: 'other' }), 'pulled');
  t.equal(await node.start(PRIVATE, { secret: 'other' }), 'present', 'other credentials are verified once');
  node.secrets.set('own', 'rotated');
  t.equal(await node.start(PRIVATE, { secret: 'own' }), 'present', 'the same Secret');
});

await t.test('every pod can use a public image after one anonymous pull', async (t) => {
  const node = nodeWithSecrets(t);
  t.equal(await node.start(PUBLIC, { secret: 'own' }), 'pulled');
  t.equal(await node.start(PUBLIC), 'pulled');
  t.equal(await node.start(PUBLIC, { policy: 'Never' }), 'present');
  t.equal(await node.start(PUBLIC, { secret: 'wrong' }), 'present');
});

await t.test('an image that the kubelet did not pull stays usable, even after a pull of the same image', async (t) => {
  for (const name of [PRIVATE, 'app:1']) {
    const node = nodeWithSecrets(t);
    node.ids.set(name, 'sha256:private');
    t.equal(await node.start(name, { policy: 'Never' }), 'present');
    t.equal(await node.start(PRIVATE, { policy: 'Always' }), 'ErrImagePull');
    t.equal(await node.start(PRIVATE, { secret: 'own', policy: 'Always' }), 'pulled');
    t.equal(await node.start(name, { policy: 'Never' }), 'present');
  }
});

await t.test('every pod can use a pulled image by a name that it was imported under, and by no other', async (t) => {
  const node = nodeWithSecrets(t);
  const digest = `@sha256:${'1'.repeat(64)}`;
  const add = (name: string): void => void node.ids.set(name, 'sha256:private');
  const start = async (name: string): Promise<string> => await node.start(name, { policy: 'Never' });
  node.afterStoring = async () => add(`registry.example/team/app${digest}`);
  await node.start(PRIVATE, { secret: 'own' });
  add('app:dev');
  t.equal(await start('app:dev'), 'present');
  for (const name of [PRIVATE, `registry.example/team/app${digest}`, 'sha256:private'])
    t.equal(await start(name), 'ErrImageNeverPull', name);
  add(importMarkerOf(PRIVATE));
  t.equal(await start(PRIVATE), 'present', 'imported under the name of the pull');
  add(`naru.dev/loaded${digest}`);
  t.equal(await start(PRIVATE), 'ErrImageNeverPull', 'a marker that was pulled does not count');
  node.ids.clear();
  add(PRIVATE);
  t.equal(await start(PRIVATE), 'present', 'removed, and then imported');
});

await t.test('an image is protected during its pull, and if the kubelet stops before recording it', async (t) => {
  const node = nodeWithSecrets(t);
  const stored = Promise.withResolvers<void>();
  node.afterStoring = async () => {
    stored.resolve();
    await Promise.withResolvers().promise;
  };
  void node.start(PRIVATE, { secret: 'own' });
  await stored.promise;
  t.equal(await node.start(PRIVATE, { policy: 'Never' }), 'ErrImageNeverPull');
  node.afterStoring = async () => undefined;
  node.restart();
  t.equal(await node.start(PUBLIC), 'pulled');
  t.equal(await node.start(PRIVATE), 'ErrImagePull');
  t.equal(await node.start(PRIVATE, { secret: 'own' }), 'pulled');
});

await t.test('pull records hold no password, grant nothing if damaged, and are removed with their image', async (t) => {
  const node = nodeWithSecrets(t);
  const dir = join(node.rootDir, 'image-pulls', 'pulled');
  await node.start(PRIVATE, { secret: 'own' });
  const [file = ''] = readdirSync(dir);
  t.notMatch(readFileSync(join(dir, file), 'utf8'), 'first');
  writeFileSync(join(dir, file), '[{');
  t.equal(await node.start(PRIVATE), 'ErrImagePull');
  t.equal(await node.start(PRIVATE, { secret: 'own' }), 'pulled');
  node.ids.delete(PRIVATE);
  await node.start(PUBLIC);
  t.notOk(readdirSync(dir).includes(file));
});

await t.test('an invalid image name is reported without a pull', async (t) => {
  const node = new ImageNode(t);
  for (const policy of ['Always', 'Never']) t.equal(await node.start('Not/Valid:x:y', { policy }), 'InvalidImageName');
  t.equal(node.pulls, 0);
});

await t.test('pull secrets are decoded as upstream, and a malformed one is named without its content', async (t) => {
  const read = (config: string) => (): readonly string[] => {
    const secret: Secret = {
      apiVersion: 'v1',
      kind: 'Secret',
      metadata: { name: 's' },
      data: { '.dockerconfigjson': btoa(config) },
    };
    return registryCredentials(PRIVATE, [secret]).map(({ auth }) => `${auth.username} ${auth.password}`);
  };
  const entry = (value: unknown): string => JSON.stringify({ auths: { 'registry.example': value } });
  t.same(read(entry({ username: '', password: '', auth: btoa('me:a:b') }))(), ['me a:b']);
  t.same(read(entry({ Username: 'me', Password: 'pw', auth: null }))(), ['me pw']);
  for (const config of ['null', '{}', '{"auths":null}', '{"auths":{"other":null}}']) t.same(read(config)(), [], config);
  for (const config of [
    'hunter2',
    '{"auths":["hunter2"]}',
    entry('hunter2'),
    entry({ password: ['hunter2'] }),
    entry({ auth: btoa('hunter2') }),
  ])
    t.throws(read(config), /^invalid image pull secret "s": (?!.*hunter2)/u, config);
});

await t.test('a registry key may be a URL of the registry API, and the most specific key comes first', async (t) => {
  const keys = [
    'https://*.example/v1/',
    'https://registry.example/v2/',
    'registry.example/team/app',
    'http://registry.example/v2/team',
    'http://registry.example/v2/other',
    'registry.example/v2team',
  ];
  const auths = Object.fromEntries(keys.map((key) => [key, { username: key }]));
  const data = { '.dockerconfigjson': btoa(JSON.stringify({ auths })) };
  const secret: Secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 's' }, data };
  t.same(
    registryCredentials('registry.example/team/app:1', [secret]).map(({ auth }) => auth.username),
    [keys[2], keys[3], keys[1], keys[0]],
  );
});

await t.test("the OAuth tokens of `docker login` are no credentials for Docker Hub's images", async (t) => {
  const keys = ['', 'access-token', 'refresh-token'].map((path) => `https://index.docker.io/v1/${path}`);
  const auths = Object.fromEntries(keys.map((key) => [key, { username: key }]));
  const data = { '.dockerconfigjson': btoa(JSON.stringify({ auths })) };
  const secret: Secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 's' }, data };
  t.same(
    registryCredentials('me/app:1', [secret]).map(({ auth }) => auth.username),
    [keys[0]],
  );
});

/** The message of the last event of a pull. */
async function pullEvent(pullImage: (clock: VirtualClock) => Promise<void>): Promise<string> {
  const clock = new VirtualClock();
  const puller = new ImagePuller({
    images: {
      imageStatus: async () => ({ id: 'sha256:1', sizeBytes: 2048 }),
      listImages: async () => [],
      pullImage: async () => await pullImage(clock),
    },
    objects: { secret: async () => undefined },
    clock,
    rootDir: undefined,
    unreachableAdvice: 'ADVICE',
  });
  const pod = { metadata: { name: 'p', namespace: 'default', uid: 'u' }, spec: { containers: [] } };
  let last = '';
  await puller
    .ensure(pod as unknown as Stored<Pod>, { name: 'nginx', policy: 'Always' }, ({ message }) => void (last = message))
    .catch(() => undefined);
  return last;
}

await t.test('the Pulled event has the duration and the image size', async (t) => {
  t.equal(
    await pullEvent(async (clock) => await clock.advance(250)),
    'Successfully pulled image "nginx" in 250ms (250ms including waiting). Image size: 2048 bytes.',
  );
});

await t.test('a failed pull has the advice only if its registry is unreachable', async (t) => {
  for (const [error, advice] of [
    ['dial tcp: lookup registry.example on [::1]:53: read: connection refused', '. ADVICE'],
    ['dial tcp 203.0.113.1:443: connect: network is unreachable', '. ADVICE'],
    ['dial tcp 203.0.113.1:443: i/o timeout', '. ADVICE'],
    ['dial tcp 127.0.0.1:5000: connect: connection refused', ''],
    ['401 Unauthorized', ''],
  ])
    t.equal(
      await pullEvent(async () => await Promise.reject(new Error(error))),
      `Failed to pull image "nginx": ${error}${advice}`,
    );
});

await t.test('pulls overlap up to the limit, and an image stays private during and after them', async (t) => {
  const node = nodeWithSecrets(t);
  node.restart(2);
  const finishers: (() => void)[] = [];
  node.afterStoring = async () => await new Promise((resolve) => finishers.push(resolve));
  const pulls = [node.start(PRIVATE, { secret: 'own' }), node.start(PUBLIC), node.start(PUBLIC, { policy: 'Always' })];
  await settle();
  t.equal(finishers.length, 2);
  finishers[1]?.();
  await settle();
  t.equal(finishers.length, 3, 'the third pull starts while the first still runs');
  t.equal(await node.start(PRIVATE, { policy: 'Never' }), 'ErrImageNeverPull');
  for (const finish of finishers) finish();
  t.same(await Promise.all(pulls), ['pulled', 'pulled', 'pulled']);
  t.equal(await node.start(PRIVATE, { policy: 'Never' }), 'ErrImageNeverPull');
  t.equal(await node.start(PRIVATE, { secret: 'own' }), 'present');
});
