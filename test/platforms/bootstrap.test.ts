// Which Node a checkout runs on, with real Node releases and real downloads. The checkout's programs only print their Node.
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readdir, realpath, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { runProgram, type Result } from '@naru/testkit';
import t, { containing, type Test } from '@naru/testkit/tap';
import manifest from '../../package.json' with { type: 'json' };
import { ensureConda, onPath } from '../../scripts/programs.ts';
import { env } from '../e2e/tarball.ts';

const root = join(import.meta.dirname, '..', '..');
const [prefix20, prefix22] = [await ensureConda(['nodejs=20']), await ensureConda(['nodejs=22'])];
if (prefix20 === undefined || prefix22 === undefined) {
  t.plan(0, 'Node 20 and 22 cannot be fetched; that needs micromamba');
  process.exit(0);
}
const [node20, node22] = [join(prefix20, 'bin', 'node'), join(prefix22, 'bin', 'node')];

const PRINT = 'console.log(process.execPath as string);';
const { name, type, bin, engines, scripts } = manifest;
const files = {
  'package.json': JSON.stringify({ name, type, bin, engines, scripts, workspaces: ['packages/api'] }),
  'package-lock.json': JSON.stringify({
    lockfileVersion: 3,
    packages: { 'node_modules/api': { resolved: 'packages/api', link: true }, 'packages/api': {} },
  }),
  'packages/api/package.json': '{}',
  'packages/api/data/facts.json': '',
  'packages/api/generated/schemas.json': '',
  'packages/component/generated/.digest': '',
  'packages/naru/src/main.ts': PRINT,
  'scripts/generate.ts': '',
  'scripts/bundle.ts': PRINT,
  'scripts/test.ts': PRINT,
};

interface Checkout {
  readonly dir: string;
  readonly run: (command: string) => Promise<Result>;
  /** Hides a program behind a shell script. */
  readonly replace: (program: string, script: string) => Promise<void>;
  /** The output of a program that ran on the downloaded Node. */
  readonly downloaded: () => Promise<string>;
}

/** The PATH has only `node` with its npm, the programs that a download needs, and `more`. */
async function checkoutWith(t: Test, node: string, ...more: readonly string[]): Promise<Checkout> {
  const dir = await mkdtemp(join(tmpdir(), 'naru bootstrap-'));
  t.teardown(async () => await rm(dir, { recursive: true }));
  for (const each of ['bin', 'scripts/bootstrap', 'scripts/bootstrap.mjs'])
    await cp(join(root, each), join(dir, each), { recursive: true });
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(dir, path)), { recursive: true });
    await writeFile(join(dir, path), text);
  }
  for (const each of ['mocks', 'tools']) await mkdir(join(dir, each));
  for (const each of ['sh', 'tar', 'gzip', ...more])
    await symlink((await onPath(each)) ?? '', join(dir, 'tools', each));
  const PATH = [join(dir, 'mocks'), dirname(node), join(dir, 'tools')].join(delimiter);
  const options = { cwd: dir, env: { ...env, PATH, npm_config_cache: join(dir, 'npm') }, timeoutMs: 600_000 };
  return {
    dir,
    run: async (command) => await runProgram('sh', ['-c', command], { ...options, allowFailure: true }),
    replace: async (program, script) =>
      await writeFile(join(dir, 'mocks', program), `#!/bin/sh\n${script}\n`, { mode: 0o755 }),
    downloaded: async () => `${await realpath(join(dir, '.cache', 'node-24', 'bin', 'node'))}\n`,
  };
}

await t.test('Node 22 builds and runs the CLI, and Node 24 runs the tests, without a download', async (t) => {
  const { dir, run } = await checkoutWith(t, node22, 'micromamba');
  for (const command of ['npm run -s prepare', 'npm start -s'])
    t.match(await run(command), { code: 0, stdout: `${await realpath(node22)}\n` }, command);
  t.match(await run(`'${process.execPath}' scripts/bootstrap.mjs scripts/test.ts`), {
    stdout: `${process.execPath}\n`,
  });
  t.notOk(existsSync(join(dir, '.cache')));
});

await t.test("after interrupted downloads, concurrent bootstraps fetch conda-forge's Node once", async (t) => {
  const { dir, run, replace, downloaded } = await checkoutWith(t, node22, 'micromamba', 'mkdir', 'sleep');
  for (const [signal, code] of Object.entries({ TERM: 143, KILL: 137 })) {
    const partial = 'until [ "$1" = --prefix ]; do shift; done; mkdir -p "$2/bin"; : > "$2/bin/node"';
    await replace('micromamba', `[ "$1" = create ] || exit 0; ${partial}; kill -${signal} $PPID; exec sleep 2`);
    t.match(await run('node scripts/bootstrap.mjs scripts/test.ts; exit $?'), { code, stdout: '' }, signal);
  }
  await rm(join(dir, 'mocks', 'micromamba'));
  const { stdout, stderr } = await run('for i in 1 2 3 4; do node scripts/bootstrap.mjs scripts/test.ts & done; wait');
  t.equal(stdout, (await downloaded()).repeat(4));
  t.strictSame(stderr.match(/(?<=^naru: )(?:downloading \S+|installing|generating)/gmu), [
    "downloading conda-forge's",
    'installing',
    'generating',
  ]);
  t.equal((await readdir(join(dir, '.cache', 'node-24'))).length, 2, 'the partial download is gone');
  t.notMatch((await readdir(dir)).join(), /\.lock/u);
});

await t.test('without micromamba, npx naru on Node 20 takes the npm copy, and names its publisher', async (t) => {
  const { run, downloaded } = await checkoutWith(t, node20);
  t.match(await run('npx naru'), { stderr: containing('published by a third party'), stdout: await downloaded() });
  t.match(await run('node bin/naru.mjs'), { stderr: '', stdout: await downloaded() });
});

await t.test('if micromamba fails and the npm copy has another hash, nothing is kept or run', async (t) => {
  const { dir, run, replace } = await checkoutWith(t, node20);
  await replace('micromamba', '[ "$1" != create ]');
  await replace('npm', 'echo other > "${2%@*}-${2#*@}.tgz"');
  t.match(await run('node bin/naru.mjs'), {
    code: 1,
    stderr: /micromamba create failed[^]*does not match its pinned hash\n.*install Node 24 or later/u,
  });
  t.strictSame(await readdir(join(dir, '.cache', 'node-24')), []);
});
