import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { root } from '../src/base/installation.ts';
import { adviseOtherRuntime, findImageRuntime, type ImageRuntime } from '../src/nodes/image-advice.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import type { SavedOptions } from '../src/machine/saved-options.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { flagValue } from '../src/spec/process-spec.ts';

const naru = join(root, 'bin', 'naru.mjs');
const context = { cwd: root, dataDir: join(root, '.naru'), env: {} };

await t.test(
  'a cluster without images is given one command that sets up the host and replaces the cluster',
  async (t) => {
    const advice = async (
      found: ImageRuntime | undefined,
      dataDir = context.dataDir,
      portBase = 6440,
    ): Promise<string> =>
      (await adviseOtherRuntime(portBase, { ...context, dataDir }, async () => found)).replace(
        /^To run images, .*?: /u,
        '',
      );
    t.equal(
      await advice({ flags: '--runtime containerd --egress', setup: ['a', 'b'], dataDir: join(root, '.naru-images') }),
      `a && b && ${naru} down; ${naru} up --runtime containerd --egress --data-dir .naru-images`,
    );
    t.equal(
      await advice({ flags: '--runtime docker', setup: [], dataDir: '/my data/a-images' }, '/my data/a', 7000),
      `${naru} down --data-dir '/my data/a'; ${naru} up --runtime docker --port-base 7000 --data-dir '/my data/a-images'`,
    );
    t.equal(await advice(undefined), `${naru} doctor`);
  },
);

await t.test('where no command sets up containerd, Docker is named only if a local engine answers', async (t) => {
  const env = { PATH: t.testdir() };
  const withDocker = async (script: string): Promise<string | undefined> => {
    await writeFile(join(env.PATH, 'docker'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    return (await findImageRuntime({ ...context, env }))?.flags;
  };
  // An old containerd also hides one in the system's directories.
  await writeFile(join(env.PATH, 'containerd'), '#!/bin/sh\necho containerd v1.4.0\n', { mode: 0o755 });
  t.equal(await withDocker('echo Cannot connect to the Docker daemon >&2; exit 1'), undefined);
  t.equal(await withDocker(`[ $1 = context ] && echo ssh://builder.example || echo '{"OSType":"linux"}'`), undefined);
  t.equal(await withDocker(`echo '{"OSType":"linux"}'`), '--runtime docker');
});

await t.test('container nodes get advice only without egress', async (t) => {
  const adviceFor = (more: Partial<SavedOptions>): unknown =>
    describeCluster({ ...defaultOptions, dataDir: '/a', runtime: 'containerd', ...more }).nodes.adviseOnImages?.({
      ...context,
      dataDir: '/a',
    });
  t.match(adviceFor({}), /no egress.* run: \S+\/bin\/naru\.mjs up --egress --data-dir \/a$/u);
  t.equal(adviceFor({ egress: true }), undefined);
  t.equal(adviceFor({ runtime: 'remote' }), undefined);
  const machine = { name: 'b', address: '192.0.2.11', labels: [] };
  t.equal(adviceFor({ machine, nodes: 1, egress: false }), undefined, 'a joined control-plane machine pulls images');
});

await t.test('the advice is passed to the components that show it', async (t) => {
  const advised = (runtime: 'process' | 'containerd' | 'hollow'): readonly string[] =>
    describeCluster({ ...defaultOptions, apiservers: 1, nodes: 1, dataDir: '/a', runtime, imageAdvice: 'ADVICE' })
      .processes.filter(({ args }) => flagValue(args, 'image-advice') === 'ADVICE')
      .map(({ role }) => role);
  t.same(advised('process'), ['apiserver', 'kubelet']);
  t.same(advised('containerd'), ['kubelet']);
  t.same(advised('hollow'), []);
});
