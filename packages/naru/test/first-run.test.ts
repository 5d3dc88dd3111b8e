// What a new user is told: the version, the runtime's limits, and commands that work where they are typed.
import { globSync, readFileSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { runProgram } from '@naru/testkit';
import { commandFile, invocation, root } from '../src/base/installation.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { defaultOptions } from '../src/spec/options.ts';

const dir = await mkdtemp(join(tmpdir(), 'naru-first-run-'));
t.teardown(async () => await rm(dir, { recursive: true }));

await t.test('naru --version prints the version of the package as its second word, and the commit', slow, async (t) => {
  const { version } = JSON.parse(await readFile(join(root, 'package.json'), 'utf8')) as { version: string };
  const printed = async (env: NodeJS.ProcessEnv): Promise<string> =>
    (await runProgram(process.execPath, [commandFile, '--version'], { env })).stdout;
  const head = await runProgram('git', ['--git-dir=.git', 'rev-parse', 'HEAD'], { cwd: root, allowFailure: true });
  // The tests also run in a source archive.
  const commit = head.code === 0 ? ` (${head.stdout.slice(0, 8)})` : '';
  t.equal((await printed(process.env)).replace('-dirty', ''), `naru ${version}${commit}\n`);
  t.equal(await printed({ ...process.env, PATH: dir }), `naru ${version}\n`, 'without git');
});

await t.test('messages name this naru by its path unless the PATH has it, and never use npx', async (t) => {
  const script = join(root, 'bin', 'naru.mjs');
  const [bin, npmBin] = [join(dir, 'bin'), join(dir, 'node_modules', '.bin')];
  for (const each of [bin, npmBin]) {
    await mkdir(each, { recursive: true });
    await writeFile(join(each, 'naru'), '', { mode: 0o755 });
  }
  t.equal(invocation({ cwd: root, env: {} }), script);
  t.equal(invocation({ cwd: dir, env: {} }), script);
  t.equal(invocation({ cwd: dir, env: { PATH: bin } }), 'naru');
  t.equal(invocation({ cwd: dir, env: { PATH: npmBin } }), script, 'only npm scripts have that directory on the PATH');
  t.equal(invocation({ cwd: root, env: { SUDO_USER: 'ann' } }), `sudo ${process.execPath} ${script}`);
  t.equal(invocation({ cwd: dir, env: { SUDO_USER: 'ann', PATH: bin } }), 'sudo naru');
  t.equal(invocation({ cwd: root, env: { PATH: bin } }), script, 'the PATH has another naru');
  const links = join(dir, 'links');
  await mkdir(links);
  await symlink(script, join(links, 'naru'));
  t.equal(invocation({ cwd: root, env: { PATH: links } }), 'naru', 'the PATH has a link to this one');
});

await t.test('no message, dashboard page or example tells users to run naru with npx', async (t) => {
  const files = globSync(['packages/{naru,dashboard}/{src,page}/**/*.*', 'examples/**/*.*'], { cwd: root });
  t.ok(files.includes(join('packages', 'dashboard', 'page', 'app.tsx')));
  t.same(
    files.filter((each) => readFileSync(join(root, each), 'utf8').includes('npx naru')),
    [],
  );
});

await t.test('the banner names the runtime, and low ports only where they cannot be bound', (t) => {
  const notice = (runtime: 'process' | 'hollow' | 'containerd', lowestPort: number): string =>
    describeCluster({ ...defaultOptions, dataDir: dir, runtime, imageAdvice: 'run: COMMAND' })
      .nodes.notice(lowestPort)
      .join('\n');
  t.match(notice('process', 1024), /^Runtime: process\..*below 1024 .*port_start=53\n\nrun:\n {2}COMMAND$/su);
  t.match(notice('process', 53), /^[^\n]*\n\nrun:\n {2}COMMAND$/u);
  t.match(notice('hollow', 1024), /^Runtime: hollow\..*run:\n {2}COMMAND$/su);
  t.match(notice('containerd', 0), /^Runtime: containerd\..*naru load/u);
  t.end();
});
