// The package in a project of a user without root: from its tarball with each test runner, and from its git URL.
import { chmod, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runProgram } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { testFirstSteps } from '../e2e/package/first-steps.ts';
import { Installation } from '../e2e/package/installation.ts';
import { pack } from '../e2e/tarball.ts';
import { UserProject } from '../e2e/user-project.ts';
import { testInstalledLibrary } from './installed-library.ts';
import { root } from './project.ts';

await using cleanup = new AsyncDisposableStack();
const dir = await mkdtemp(join(tmpdir(), 'naru-package-'));
cleanup.defer(async () => await rm(dir, { recursive: true, force: true }));
await chmod(dir, 0o711);
const tarball = await pack(dir);

await t.test('the tarball, installed into a project, tests an operator', async (t) => {
  await testInstalledLibrary(t, await mkdtemp(join(dir, 'user-')), tarball);
});

await t.test('the git URL, installed into a project, runs a cluster and has types', async (t) => {
  const user = await UserProject.create(await mkdtemp(join(dir, 'user-')), tarball, async (user) => {
    await runProgram('git', ['clone', '--quiet', '--bare', '--no-hardlinks', root, user.path('naru.git')]);
  });
  const project = user.path('project');
  const packageDir = join(project, 'node_modules', 'naru');
  await user.run(['sh', '-c', `echo '{ "type": "module" }' > package.json`]);
  await user.npmInstall([`git+file://${user.path('naru.git')}`]);
  await using installation = await Installation.open(user, { dir: project, packageDir, naru: 'npx --offline naru' });
  await testFirstSteps(t, installation, await installation.up(['--runtime=process', '--compact', '--nodes=1']));

  await installation.write({
    'port.ts': `import { startCluster, type Cluster } from 'naru';
const { kubeconfigPath }: Cluster = await startCluster();
export const port: number = kubeconfigPath;
`,
  });
  const tsc = join(root, 'node_modules', '.bin', 'tsc');
  const flags = ['--noEmit', '--strict', '--module', 'nodenext', 'port.ts'];
  const { stdout } = await runProgram(tsc, flags, { cwd: project, allowFailure: true });
  t.match(stdout, /^port\.ts\(3,14\): error TS2322: Type 'string' is not assignable to type 'number'\.\n$/u);
});
