/** naru as a package: installed from its tarball and from its git URL into empty directories, far from any checkout. */
import { chmod, mkdir, mkdtemp, readFile, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { commitOf } from '@naru/bundler';
import { naruVersion } from '@naru/component';
import { reservePortBase, runProgram } from '@naru/testkit';
import { testInstalledLibrary } from './installed-library.ts';
import { nodePortOf } from './node-port.ts';
import { env, pack } from './tarball.ts';

const root = join(import.meta.dirname, '..', '..');
const { portBase } = await reservePortBase();
const PACKED_BYTES_MAX = 12e6;
const INSTALL_TIMEOUT_MS = 600_000;

const dir = await mkdtemp(join(tmpdir(), 'naru-package-'));
t.teardown(async () => await rm(dir, { recursive: true, force: true }));

async function run(cwd: string, program: string, ...args: readonly string[]): Promise<string> {
  return (await runProgram(program, args, { cwd, env, timeoutMs: INSTALL_TIMEOUT_MS })).stdout;
}

async function emptyDir(name: string): Promise<string> {
  const path = join(dir, name);
  await mkdir(path);
  return path;
}

/** A new user's first steps; `naru` is the command and its first arguments. */
async function useCluster(
  t: Test,
  cwd: string,
  examples: string,
  ...naru: readonly [string, ...string[]]
): Promise<void> {
  const [program, ...args] = naru;
  const kubectl = async (...rest: readonly string[]): Promise<string> =>
    await run(cwd, 'kubectl', '--kubeconfig=.naru/admin.kubeconfig', ...rest);
  try {
    const shape = program === 'npx' ? ['--compact'] : ['--kv=1', '--apiservers=1'];
    const flags = [...shape, '--nodes=1', `--port-base=${portBase}`];
    const banner = await run(cwd, program, ...args, 'up', '--detach', ...flags);
    t.match(banner, /^ready in /mu);
    t.equal(banner.includes('npx'), program === 'npx', 'npx is suggested only in a project that has naru');
    t.match(banner, /^To run images, .*: (?:npx )?\S*naru\S* up --runtime (?:docker|containerd)/mu);
    const hello = await readFile(resolve(cwd, examples, 'hello.yaml'), 'utf8');
    await writeFile(join(cwd, 'hello.yaml'), hello.replaceAll('30080', String(nodePortOf(portBase))));
    await kubectl('apply', '-f', 'hello.yaml');
    await kubectl('rollout', 'status', 'deployment/hello', '--timeout=60s');
    for (const each of ['pod', 'deployment', 'ingress', 'volume'])
      await kubectl('apply', '-f', join(examples, `${each}.yaml`));
    await kubectl('wait', '--for=condition=Available', 'deployments', '--all', '--timeout=60s');
    await kubectl('wait', '--for=condition=Ready', 'pods', '--all', '--timeout=60s');
    t.equal(await kubectl('exec', 'deployment/hello', '--', 'echo', 'from inside'), 'from inside\n');
    // A YAML body of this size is parsed by a worker thread, which is a bundle of its own.
    await writeFile(join(cwd, 'large.yaml'), `metadata: { name: large }\ndata: { text: ${'x'.repeat(20_000)} }\n`);
    const post = ['--cacert', '.naru/admin.pem', '--cert', '.naru/admin.pem', '-H', 'content-type: application/yaml'];
    const url = `https://127.0.0.1:${portBase + 3}/api/v1/namespaces/default/configmaps`;
    t.match(await run(cwd, 'curl', '-s', ...post, '--data-binary', '@large.yaml', url), /"text": ?"x{20000}"/u);
    const [, dashboard = '', token = ''] = /^dashboard: (\S+)#token=(\S+)$/mu.exec(banner) ?? [];
    t.match(await run(cwd, 'curl', '-sf', `${dashboard}page.mjs`), /Kill the leader/u);
    await run(cwd, 'curl', '-sf', '--oauth2-bearer', token, '--json', '{}', `${dashboard}api/example/deploy`);
    await kubectl('rollout', 'status', '-n', 'naru-demo', 'deployment/hello', '--timeout=60s');
    t.match(await run(cwd, program, ...args, 'down'), /stopped/u);
  } finally {
    await run(cwd, program, ...args, 'reset');
  }
}

const commit = (await commitOf(root)).replace(/(?<=^\w{8})\w+/u, '');
const tarball = await pack(dir);

await t.test('the tarball, installed globally, runs a cluster', async (t) => {
  t.ok((await stat(tarball)).size < PACKED_BYTES_MAX, 'the tarball is within its size limit');
  const prefix = await emptyDir('global');
  await run(prefix, 'npm', 'install', '--global', `--prefix=${prefix}`, '--prefer-offline', tarball);
  const installed = join(prefix, 'lib', 'node_modules', 'naru');
  for (const entry of await readdir(installed, { recursive: true, withFileTypes: true }))
    if (entry.isFile() && (await readFile(join(entry.parentPath, entry.name))).includes(root))
      t.fail(`${entry.name} contains the path of the build directory`);
  t.equal(await run(prefix, join(prefix, 'bin', 'naru'), '--version'), `naru ${naruVersion} (${commit})\n`);
  const assets = (await run(prefix, join(prefix, 'bin', 'naru'), 'envtest', '--controllers', '--bin-dir=.')).trim();
  t.match(await run(prefix, join(assets, 'kube-apiserver'), '--help'), /hollow nodes/u);
  const notices = await readFile(join(installed, 'dist', 'THIRD-PARTY-NOTICES.txt'), 'utf8');
  for (const name of ['fastify', 'pino', 'undici', 'protobufjs', 'preact'])
    t.match(
      notices,
      new RegExp(`^${name} \\d.*\\n\\n[^]{0,300}Copyright`, 'mu'),
      `the notices include the license of ${name}`,
    );
  await useCluster(t, await emptyDir('anywhere'), join(installed, 'examples'), join(prefix, 'bin', 'naru'));

  const pretend = async (property: string, value: string): Promise<unknown> => {
    const preload = `Object.defineProperty(process, '${property}', { value: ${value} })`;
    const node = ['--import', `data:text/javascript,${preload}`];
    const args = [...node, join(prefix, 'bin', 'naru'), 'up'];
    const { code, stdout, stderr } = await runProgram(process.execPath, args, { cwd: dir, env, allowFailure: true });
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

await t.test('the tarball, installed into a project without root, tests an operator', async (t) => {
  await chmod(dir, 0o711);
  await testInstalledLibrary(t, await emptyDir('user'), tarball);
});

await t.test('the git URL, installed into a project, runs a cluster and has types', async (t) => {
  const repository = join(dir, 'naru.git');
  await run(dir, 'git', 'clone', '--quiet', '--bare', root, repository);
  const project = await emptyDir('project');
  await writeFile(join(project, 'package.json'), JSON.stringify({ type: 'module' }));
  await run(project, 'npm', 'install', '--prefer-offline', `git+file://${repository}`);
  await useCluster(t, project, join('node_modules', 'naru', 'examples'), 'npx', '--offline', 'naru');

  const source = `import { defaultOptions, describeCluster, type Topology } from 'naru';
const { server }: Topology = describeCluster({ ...defaultOptions, dataDir: '/data' });
export const port: number = server;
`;
  await writeFile(join(project, 'port.ts'), source);
  const tsc = join(root, 'node_modules', '.bin', 'tsc');
  const flags = ['--noEmit', '--strict', '--module', 'nodenext', 'port.ts'];
  const { stdout } = await runProgram(tsc, flags, {
    cwd: project,
    env,
    allowFailure: true,
  });
  t.match(stdout, /^port\.ts\(3,14\): error TS2322: Type 'string' is not assignable to type 'number'\.\n$/u);
});
