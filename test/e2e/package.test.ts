/**
 * The packed tarball, installed by a user without root, far from any checkout. Its features run on the oldest supported Node and on this
 * one. A feature that loads code at first use, starts a worker or calls another server needs a step in `package/`.
 */
import { Resolver } from 'node:dns/promises';
import { chmod, mkdir, mkdtemp, readFile, readdir, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { commitOf } from '@naru/bundler';
import { naruVersion } from '@naru/component';
import { testApi } from './package/api.ts';
import { configurationOf } from './package/configuration.ts';
import { testControllers } from './package/controllers.ts';
import { testData } from './package/data.ts';
import { testFirstSteps } from './package/first-steps.ts';
import { testIngress } from './package/ingress.ts';
import { Installation } from './package/installation.ts';
import { testNodePlugins } from './package/node-plugins.ts';
import { testNodes } from './package/nodes.ts';
import { OUTSIDE_ADDRESS, startOutsideServices } from './package/outside-services.ts';
import { testSecurity } from './package/security.ts';
import { testStoreTokens } from './package/store.ts';
import { testTestingTools } from './package/testing-tools.ts';
import { pack } from './tarball.ts';
import { OLDEST_NODE, UserProject } from './user-project.ts';

const root = join(import.meta.dirname, '..', '..');
const PACKED_BYTES_MAX = 12e6;

await using cleanup = new AsyncDisposableStack();
const dir = await mkdtemp(join(tmpdir(), 'naru-package-'));
cleanup.defer(async () => await rm(dir, { recursive: true, force: true }));
await chmod(dir, 0o711);
await mkdir(join(dir, 'user'));
const commit = (await commitOf(root)).replace(/(?<=^\w{8})\w+/u, '');
const tarball = await pack(dir);
const user = await UserProject.create(join(dir, 'user'), tarball);
const prefix = user.path('home', 'global');
const [oldestNodeBin] = await Promise.all([
  user.installOldestNode(),
  user.npmInstall(['--global', `--prefix=${prefix}`, '../naru.tgz']),
  user.npmInstall(['--prefix=library', '../naru.tgz']),
]);
const [naru, packageDir] = [join(prefix, 'bin', 'naru'), join(prefix, 'lib', 'node_modules', 'naru')];
const services = cleanup.use(await startOutsideServices());

await t.test('the package is small, names its commit, and has no path of the build', async (t) => {
  t.ok((await stat(tarball)).size < PACKED_BYTES_MAX, 'the tarball is within its size limit');
  for (const entry of await readdir(packageDir, { recursive: true, withFileTypes: true }))
    if (entry.isFile() && (await readFile(join(entry.parentPath, entry.name))).includes(root))
      t.fail(`${entry.name} contains the path of the build directory`);
  t.equal((await user.run([naru, '--version'])).stdout, `naru ${naruVersion} (${commit})\n`);
});

await t.test('the notices and the SBOM list the bundled packages', async (t) => {
  const read = async (file: string): Promise<string> => await readFile(join(packageDir, 'dist', file), 'utf8');
  const [notices, sbom] = [await read('THIRD-PARTY-NOTICES.txt'), await read('sbom.cdx.json')];
  for (const name of ['fastify', 'pino', 'undici', 'protobufjs', 'preact']) {
    t.match(notices, new RegExp(`^${name} \\d.*\\n\\n[^]{0,300}Copyright`, 'mu'), `the license of ${name}`);
    t.match(sbom, new RegExp(`"purl": "pkg:npm/${name}@\\d`, 'u'), `the version of ${name}`);
  }
});

await t.test('an older Node and an unsupported platform are refused', async (t) => {
  const pretend = async (property: string, value: string): Promise<unknown> => {
    const preload = `data:text/javascript,Object.defineProperty(process, '${property}', { value: ${value} })`;
    const { code, stdout, stderr } = await user.run(['node', '--import', preload, naru, 'up'], { allowFailure: true });
    return [code, stdout + stderr];
  };
  t.strictSame(await pretend('versions', "{ node: '20.20.2' }"), [
    1,
    'naru: requires Node >=22.19, but found 20.20.2\n',
  ]);
  t.match(await pretend('platform', "'freebsd'"), [
    1,
    /^this host runs freebsd, .* needs Linux or macOS.* up --runtime docker/su,
  ]);
});

async function testFeatures(t: Test, version: string, nodeBin: string): Promise<void> {
  const options = { packageDir, path: [nodeBin, join(prefix, 'bin')] };
  await using installation = await Installation.open(user, { ...options, dir: user.path('home', version) });
  t.equal(await installation.sh('node --version'), `v${version}\n`);
  const { files, flag } = configurationOf(services, installation.portBase);
  await installation.write(files);
  const banner = await installation.up(['--runtime=process', '--kv=1', '--apiservers=1', '--nodes=1', flag]);
  await t.test('first steps', async (t) => await testFirstSteps(t, installation, banner));
  await t.test('security', async (t) => await testSecurity(t, installation, services));
  await t.test('API', async (t) => await testApi(t, installation, services));
  await t.test('nodes', async (t) => await testNodes(t, installation));
  await t.test('a pod gets a CSI volume and a device', async (t) => await testNodePlugins(t, installation));
  await t.test('controllers', async (t) => await testControllers(t, installation));
  await t.test('ingress', async (t) => await testIngress(t, installation));
  await t.test('cluster-dns forwards external names', async (t) => {
    const resolver = new Resolver();
    resolver.setServers([`127.0.0.1:${installation.portBase + 6}`]);
    t.same(await resolver.resolve4('outside.example'), [OUTSIDE_ADDRESS]);
  });
  await t.test('data', async (t) => await testData(t, installation, services));
  await t.test(
    'a store member authenticates etcdctl with signed tokens',
    async (t) => await testStoreTokens(t, installation),
  );
  const project = await Installation.open(user, { ...options, dir: user.path('project', 'library', version) });
  await t.test('testing tools', async (t) => await testTestingTools(t, project));
}

for (const [version, nodeBin] of [
  [OLDEST_NODE, oldestNodeBin],
  [process.versions.node, user.path('bin')],
] as const)
  await t.test(`the features work on Node ${version}`, async (t) => await testFeatures(t, version, nodeBin));
