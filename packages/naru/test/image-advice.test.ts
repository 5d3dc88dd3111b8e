import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { root } from '../src/base/installation.ts';
import { adviseOtherRuntime, findImageRuntime } from '../src/nodes/image-advice.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import type { SavedOptions } from '../src/machine/saved-options.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { flagValue } from '../src/spec/process-spec.ts';

const naru = join(root, 'bin', 'naru.mjs');
const context = { cwd: root, dataDir: join(root, '.naru'), env: {} };

await t.test('a cluster without images is given a complete command for a runtime of this host', async (t) => {
  t.equal(
    adviseOtherRuntime(defaultOptions.portBase, context, () => ({ name: 'containerd', isInstalled: true })),
    `To run images, stop this cluster and run: ${naru} up --runtime containerd --egress --data-dir .naru-images`,
  );
  t.equal(
    adviseOtherRuntime(7000, { ...context, dataDir: '/my data/a' }, () => ({
      name: 'docker',
      isInstalled: false,
    })),
    `To run images, set up what \`${naru} doctor --runtime docker\` lists, then stop this cluster and run: ` +
      `${naru} up --runtime docker --port-base 7000 --data-dir '/my data/a-images'`,
  );
});

await t.test('without the programs of container nodes, Docker is chosen if it is installed', async (t) => {
  const env = { PATH: t.testdir() };
  // An old containerd also hides one in the system's directories.
  await writeFile(join(env.PATH, 'containerd'), '#!/bin/sh\necho containerd v1.4.0\n', { mode: 0o755 });
  t.same(findImageRuntime(env), { name: 'containerd', isInstalled: false });
  await writeFile(join(env.PATH, 'docker'), '', { mode: 0o755 });
  t.same(findImageRuntime(env), { name: 'docker', isInstalled: true });
});

await t.test('container nodes get advice only without egress', async (t) => {
  const adviceFor = (more: Partial<SavedOptions>): string | undefined =>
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
