// Windows' Node under Wine packs a fresh clone of HEAD, installs the package, and runs the guides' first examples and the portable checks.
import assert from 'node:assert/strict';
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { runProgram } from '@naru/testkit';
import manifest from '../../package.json' with { type: 'json' };
import { ensureConda, ensureWine } from '../../scripts/programs.ts';
import { stepsOf } from '../e2e/manual.ts';
import { buildGoOperator, skip as withoutGo } from '../interop/go-operator/build.ts';
import { root, testFiles, writeProject } from './project.ts';
import { ALL_PASSED, isolated, runSlowly } from './slow-program.ts';

/** Arguments: Wine's files, and a command. Node cannot write to a Unix pipe under Wine. The server saves the registry when it stops. */
const WINE_SCRIPT = `mount -t overlay overlay -o "lowerdir=$1/usr:/usr" /usr; shift
mount -t tmpfs none /run; mkdir -p /run/user/0
trap '/usr/lib/wine/wineserver64 -k || :' EXIT
: >"$HOME/output"
/usr/lib/wine/wine64 "$@" >>"$HOME/output" 2>&1 &
tail -n +1 -f --pid=$! "$HOME/output"
wait $!`;
const FOR_WINDOWS = ['--os=win32', '--cpu=x64', '--ignore-scripts'];

const [wineFiles = '', node = ''] =
  process.arch === 'x64'
    ? await Promise.all([ensureWine(), ensureConda(['nodejs=22.22.2'], { platform: 'win-64' })])
    : [];
const skip = (wineFiles === '' || node === '') && "Wine and Windows' Node need x64, apt and micromamba";

/** Under Wine, loading the hundreds of files of client-node takes over 10 CPU seconds, at each start of the operator. */
async function bundleOperator(project: string): Promise<void> {
  const banner = "const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);";
  const flags = [
    '--bundle',
    '--platform=node',
    '--format=esm',
    `--banner:js=${banner}`,
    `--outfile=${project}/src/bundle.js`,
  ];
  await runSlowly(['node_modules/.bin/esbuild', 'examples/operator/src/main.ts', ...flags], { cwd: root });
  await writeFile(join(project, 'src', 'main.ts'), "import './bundle.js';");
  await writeFile(join(project, 'package.json'), JSON.stringify({ name: 'project', type: 'module' }));
}

await t.test('the package works under Wine', { skip }, async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'naru-wine-'));
  t.teardown(async () => await rm(directory, { recursive: true, force: true }));
  const drive = join(directory, 'prefix', 'drive_c');
  const env = {
    // Debian's Wine crashes if this is set.
    TMPDIR: undefined,
    XDG_RUNTIME_DIR: directory,
    HOME: directory,
    LC_ALL: 'C.UTF-8',
    WINEPREFIX: join(directory, 'prefix'),
    WINEPATH: String.raw`C:\Program Files\nodejs;C:\my project\node_modules\.bin`,
    WINEDEBUG: '-all',
    WINEDLLOVERRIDES: 'mscoree,mshtml,winemenubuilder.exe,winedbg.exe=',
  };
  /** Types a line into cmd.exe. */
  const wine: (line: string, options: Parameters<typeof runSlowly>[1]) => Promise<string> = async (line, options) =>
    await runSlowly([...isolated(WINE_SCRIPT), wineFiles, 'cmd', '/c', '%LINE%'], {
      ...options,
      env: { ...env, ...options.env, LINE: line },
    });

  await wine('wineboot', { cwd: directory });
  await cp(node, join(drive, 'Program Files', 'nodejs'), { recursive: true });
  const cwd = await writeProject(drive);
  await bundleOperator(cwd);
  t.equal(await wine('node -p process.platform', { cwd }), 'win32\n');
  const tarball = `naru-${manifest.version}.tgz`;

  await t.test("npm packs a clone with Git for Windows' line ends, and installs the package", async (t) => {
    const clone = join(drive, 'my clone');
    await runSlowly(['git', 'clone', '--quiet', '--config=core.autocrlf=true', root, clone], { cwd });
    // Wine cannot link the workspaces.
    await runSlowly(['npm', 'ci', ...FOR_WINDOWS], { cwd: clone });
    const NODE_OPTIONS = '--import=file:///C:/my%20clone/test/platforms/wine-links.ts';
    t.match(await wine('npm pack --pack-destination ..', { cwd: clone, env: { NODE_OPTIONS } }), containing(tarball));

    // Wine has no network here, so an installation into another project fills its cache.
    const elsewhere = [`--prefix=${directory}/other`, `--cache=${drive}/cache`];
    await runSlowly(['npm', 'install', ...FOR_WINDOWS, ...elsewhere, join(drive, tarball)], { cwd });
    const registry = (await runProgram('npm', ['config', 'get', 'registry'], { cwd })).stdout.trim();
    const flags = `--offline --cache C:/cache --registry ${registry}`;
    t.match(await wine(`npm install ${flags} --save-dev ../${tarball}`, { cwd }), /^added \d+ packages/mu);
    const types = await readFile(join(cwd, 'node_modules/naru/dist/types/naru/src/index.d.ts'), 'utf8');
    t.match(types, containing("'../../testing/src/index.ts'"));
  });

  for (const file of Object.values(testFiles))
    await t.test(`${file} passes`, async (t) => {
      t.match(await wine(`node --test --test-reporter=tap ${file}`, { cwd }), ALL_PASSED);
    });

  await t.test(
    "the explore guide's commands pass the Go operator, and find and replay its bug",
    { skip: withoutGo },
    async (t) => {
      const source = join(root, 'test', 'interop', 'go-operator');
      await buildGoOperator(join(cwd, 'bin', 'manager.exe'), { GOOS: 'windows' });
      await cp(join(source, 'recreate'), join(cwd, 'tests', 'recreate'), { recursive: true });
      await cp(join(source, 'samples'), join(cwd, 'config', 'samples'), { recursive: true });
      const install = join(cwd, 'dist', 'install.yaml');
      await cp(join(source, 'install.yaml'), install);
      // Without this flag of its own, the operator prefers KUBECONFIG, as controller-runtime does.
      await writeFile(install, (await readFile(install, 'utf8')).replace('- --in-cluster', ''));
      // The last assert is a script, and Wine has neither sh nor kubectl.
      const asserts = join(cwd, 'tests', 'recreate', '03-assert.yaml');
      await writeFile(asserts, (await readFile(asserts, 'utf8')).split('---\n').slice(0, -1).join('---\n'));

      const [correct, faulty = assert.fail()] = await stepsOf('docs/guides/explore.md');
      const shorter = correct.script.trim().replace('--budget 10m', '--budget trials=20');
      t.match(await wine(shorter, { cwd }), /^0 of \d{2,} trials failed\.$.*^PASS samples /msu);
      const kuttl = shorter.replace('config/samples', 'tests/recreate');
      t.match(await wine(kuttl, { cwd }), /^0 of \d{2,} trials failed\.$.*^PASS recreate /msu);
      const found = await wine(faulty.script.trim(), { cwd, status: 1 });
      const [, replay = assert.fail(found)] = /^ +replay: (.*)$/mu.exec(found) ?? [];
      t.match(await wine(replay, { cwd, status: 1 }), /<- the damage$.*^1 of 1 trials failed\.$/msu);
    },
  );
});
