// The commands of docs/installation.md with current npm, pnpm and Yarn, and the refusal of Bun and Deno. The git URL installs HEAD.
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import * as library from '@naru/naru';
import { runProgram, type Result } from '@naru/testkit';
import t, { containing, type Test } from '@naru/testkit/tap';
import { codeOf } from '../e2e/manual.ts';
import { env as ownEnv, pack } from '../e2e/tarball.ts';
import { serveRepository } from './git-server.ts';

const TIMEOUT_MS = 900_000;
const root = join(import.meta.dirname, '..', '..');
const BUN = `@oven/bun-linux-${process.arch === 'arm64' ? 'aarch64' : process.arch}`;
const DENO = `@deno/linux-${process.arch}-glibc`;
/** Each is published by its makers. */
const TOOLS = ['npm@12.2.3', 'pnpm@12.31.0', '@yarnpkg/cli-dist@4.19.0', `${BUN}@1.5.0`, `${DENO}@2.9.10`];
const managers = {
  npm: { node: 'node', naru: 'npx --offline naru' },
  pnpm: { node: 'node', naru: 'pnpm naru' },
  Yarn: { node: 'yarn node', naru: 'yarn naru' },
};

t.setTimeout(0);
await using cleanup = new AsyncDisposableStack();
const dir = await mkdtemp(join(tmpdir(), 'naru-managers-'));
cleanup.defer(async () => await rm(dir, { recursive: true, force: true }));
const tools = join(dir, 'tools', 'node_modules');
const env = {
  ...ownEnv,
  PATH: [join(tools, '.bin'), ownEnv['PATH']].join(delimiter),
  ...Object.fromEntries(['CACHE', 'DATA', 'STATE'].map((each) => [`XDG_${each}_HOME`, join(dir, 'xdg')])),
  YARN_NPM_REGISTRY_SERVER: (await runProgram('npm', ['config', 'get', 'registry'], { env: ownEnv })).stdout.trim(),
  YARN_ENABLE_TELEMETRY: '0',
  DENO_NO_UPDATE_CHECK: '1',
  DO_NOT_TRACK: '1',
  NO_COLOR: '1',
  npm_config_audit: 'false',
  npm_config_prefer_offline: 'true',
};

const sh = async (cwd: string, script: string, options: { readonly allowFailure?: true } = {}): Promise<Result> =>
  await runProgram('sh', ['-ec', script], { cwd, env, timeoutMs: TIMEOUT_MS, ...options });

/** Runs a script with only a loopback interface. The end of the PID namespace ends its processes. */
async function offline(cwd: string, script: string): Promise<string> {
  const flags = ['--map-root-user', '--net', '--pid', '--kill-child', '--mount-proc'];
  const args = [...flags, 'sh', '-ec', `ip link set lo up; ${script}`];
  return (await runProgram('unshare', args, { cwd, env, timeoutMs: TIMEOUT_MS })).stdout;
}

await Promise.all([pack(dir), sh(dir, `npm install --prefix=tools ${TOOLS.join(' ')}`)]);
await runProgram('git', ['clone', '--quiet', '--bare', root, join(dir, 'naru.git')]);
const { url } = cleanup.use(await serveRepository(join(dir, 'naru.git')));
const page = await readFile(join(root, 'docs', 'installation.md'), 'utf8');

/** The commands in a cell of the page's table. */
function documented(manager: string, source: 'tarball' | 'git'): string {
  const row = page.split('\n').find((each) => each.startsWith(`| ${manager} `));
  const cell = row?.split('|')[source === 'tarball' ? 2 : 3] ?? '';
  const commands = Array.from(cell.matchAll(/`([^`]+)`/gu), ([, each]) => each);
  return commands.join('\n').replaceAll('URL', url).replaceAll('CHECKOUT', dir);
}

async function projectAfter(script: string): Promise<string> {
  const project = await mkdtemp(join(dir, 'my project-'));
  const files = {
    'package.json': '{ "name": "project" }',
    'web.test.mjs': await codeOf('docs/guides/testing.md', 'js'),
    'exports.mjs': `import * as naru from 'naru'; console.log(Object.keys(naru).join());`,
    'exports.cjs': `console.log(Object.keys(require('naru')).sort().join());`,
    'processes.mjs': `import { startCluster } from 'naru';
      const cluster = await startCluster({ processes: true });
      console.log((await cluster.list('Node')).length);
      await cluster.stop();`,
  };
  for (const [name, text] of Object.entries(files)) await writeFile(join(project, name), text);
  await sh(project, script);
  return project;
}

async function checkInstalled(t: Test, project: string, { node, naru }: typeof managers.npm): Promise<void> {
  t.match((await sh(project, `${naru} --version`)).stdout, /^naru \d+\.\d+\.\d+/mu);
  for (const file of ['exports.mjs', 'exports.cjs'])
    t.equal((await sh(project, `${node} ${file}`)).stdout, `${Object.keys(library).join()}\n`, file);
  t.match(await offline(project, `${node} --test --test-reporter=tap web.test.mjs`), /^# pass 1\n# fail 0$/mu);
}

await t.test("under Plug'n'Play, child processes run with and without Yarn's loader", async (t) => {
  const project = await projectAfter(documented('Yarn', 'tarball'));
  t.ok(existsSync(join(project, '.pnp.cjs')));
  const put = `"$(yarn naru envtest)/etcd" --data-dir=etcd >&2 &
    curl -sSf --retry 60 --retry-delay 1 --retry-all-errors -d '{"key":"YQ=="}' http://127.0.0.1:2379/v3/kv/put`;
  t.match(await offline(project, put), /"revision":"2"/u, 'naru envtest');
  t.match(await offline(project, `yarn exec env ${put}`), /"revision":"3"/u, 'naru envtest in a script of Yarn');
  t.equal(await offline(project, 'yarn node processes.mjs'), '1\n', 'processes: true');
  const pod = `yarn naru up --detach --runtime=process --compact --nodes=1
    export KUBECONFIG=.naru/admin.kubeconfig KUBECACHEDIR=kubectl
    kubectl create deployment hello --image=naru.dev/hello
    kubectl rollout status deployment/hello --timeout=120s
    yarn naru reset`;
  t.match(await offline(project, pod), /successfully rolled out/u, 'naru up');
  const step = {
    apiVersion: 'kuttl.dev/v1beta1',
    kind: 'TestStep',
    commands: [{ script: 'until [ -s ../../out ]; do sleep 1; done' }],
  };
  const explore = `mkdir -p tests/a; echo '${JSON.stringify(step)}' > tests/a/00-step.yaml
    yarn naru explore tests --faults=none -- sh -c 'node exports.cjs > out; exec kubectl --cache-dir=kubectl get pods --watch' >&2
    cat out`;
  t.match(await offline(project, explore), /startCluster/u, "the operator of naru explore keeps Yarn's loader");
});

await t.test('Bun and Deno are refused in one sentence', async (t) => {
  const project = await projectAfter(documented('npm', 'tarball'));
  const runtimes = { Bun: join(tools, BUN, 'bin', 'bun'), Deno: `${join(tools, DENO, 'deno')} run -A` };
  for (const [name, runtime] of Object.entries(runtimes)) {
    const message = `naru: requires Node >=22.19, and does not run on ${name}\n`;
    const run = async (args: string): Promise<Result> =>
      await sh(project, `${runtime} ${args}`, { allowFailure: true });
    t.match(await run('node_modules/naru/bin/naru.mjs status'), { code: 1, stderr: message });
    for (const file of ['exports.mjs', 'exports.cjs'])
      t.match(await run(file), { code: 1, stderr: containing(message) });
  }
});

for (const source of ['tarball', 'git'] as const)
  for (const [name, manager] of Object.entries(managers))
    await t.test(`${name} installs the command and the library from ${source}`, async (t) => {
      await checkInstalled(t, await projectAfter(documented(name, source)), manager);
    });

await t.test('a git URL that was installed without scripts reports its missing build', async (t) => {
  const project = await projectAfter(`${documented('npm', 'git')} --ignore-scripts`);
  for (const command of ['node processes.mjs', 'node exports.cjs', 'npx --offline naru status'])
    t.match(
      await sh(project, command, { allowFailure: true }),
      { code: 1, stderr: /naru: the package was installed without its build/u },
      command,
    );
});
