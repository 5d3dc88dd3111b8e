/** `startCluster()` as its users get it: the tarball, installed by a user without root into a copy of examples/operator. */
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { containing, type Test } from '@naru/testkit/tap';
import { codeOf } from '../e2e/manual.ts';
import { pretendPlatform } from '../e2e/other-platform.ts';
import { isRoot, TIMEOUT_MS, UserProject } from '../e2e/user-project.ts';
import { testInstalledExplore } from './installed-explore.ts';

/** A hundred trials on an overloaded machine. */
const EXPLORE_TIMEOUT_MS = 1_800_000;
/** Runs its arguments with empty /proc and /sys, and with 127.0.0.1 as the only address. */
const ISOLATE = `mount -t tmpfs none /proc; mount -t tmpfs none /sys
ip link set lo up; ip address flush dev lo; ip address add 127.0.0.1/32 dev lo
# Without /proc, the loader cannot find the libraries beside a dynamically linked Node.
export LD_LIBRARY_PATH="$PWD/../lib"
exec "$@"`;

/** Each is installed into a CommonJS project of its own, below the operator's. */
const JEST_VERSIONS = ['29.7.0', '30.5.2'];
const TYPES_CHECKER = '@arethetypeswrong/cli@0.18.5';

/** Writes the README's example as a test for each runner, and a project for each version of Jest. */
async function writeRunnerFiles(project: string): Promise<void> {
  const script = await codeOf('README.md', 'js');
  const [load, ...lines] = script.split('\n');
  // The manual avoids `await using`, which Node 22 cannot parse. The tests use it, so that every runner disposes of a cluster.
  const body = lines.filter((line) => !/cluster\.stop|console\.log/u.test(line)).join('\n');
  const example = `'the example', async () => {${body.replace('const cluster', 'await using cluster')}}`;
  const files = {
    'readme.node.mjs': `${load} import { test } from 'node:test'; test(${example});`,
    'readme.vitest.test.ts': `${load} import { test } from 'vitest'; test(${example}, ${TIMEOUT_MS});`,
    'jest/readme.test.js': `const { startCluster } = require('naru'); test(${example}, ${TIMEOUT_MS});`,
  };
  for (const [name, text] of Object.entries(files)) await writeFile(join(project, name), text);
  for (const jest of JEST_VERSIONS) {
    const directory = join(project, `jest-${jest}`);
    await cp(join(project, 'jest'), directory, { recursive: true });
    await writeFile(join(directory, 'package.json'), JSON.stringify({ devDependencies: { jest } }));
  }
}

/** The examples of `explore` and `runOperator`, each as a test. They explore two trials, since each starts a process. */
async function exploreExamples(): Promise<string> {
  const guide = 'docs/guides/explore.md';
  const inTest = (code: string): string => `test('example', async (t) => {
    const cluster = await startCluster();
    t.after(() => cluster.stop());
    ${code}});`;
  return [
    // The guide's first example is a whole file, whose imports the second uses.
    await codeOf(guide, 'js'),
    inTest(`await cluster.apply('crds/'); ${await codeOf(guide, 'js', 1)}`),
  ]
    .join('\n')
    .replaceAll('explore({', '$& budget: { trials: 2 },');
}

async function addFiles(user: UserProject): Promise<void> {
  await cp(join(import.meta.dirname, 'installed-library'), user.path('project'), { recursive: true });
  await writeFile(user.path('project', 'explore.node.mjs'), await exploreExamples());
  await writeRunnerFiles(user.path('project'));
}

async function install(directory: string, tarball: string): Promise<UserProject> {
  const user = await UserProject.create(directory, tarball, addFiles);
  await user.run(['tar', '-xzf', '../naru.tgz', '--strip-components=3', 'package/examples/operator']);
  const installs = [
    ['--save-dev', '../naru.tgz', TYPES_CHECKER],
    ...JEST_VERSIONS.map((each) => [`--prefix=jest-${each}`]),
  ];
  await Promise.all(installs.map(async (args) => await user.npmInstall(args)));
  return user;
}

/** @param directory empty, and reachable by all users */
export async function testInstalledLibrary(t: Test, directory: string, tarball: string): Promise<void> {
  const user = await install(directory, tarball);
  const oldestNode = join(await user.installOldestNode(), 'node');
  const source = await readFile(user.path('project', 'test', 'operator-tests.ts'), 'utf8');
  const count = source.match(/^ {2}test\(/gmu)?.length ?? 0;
  t.ok(count > 0, `the example has ${count} tests`);
  const passes = async (t: Test, file: string, tests: number): Promise<void> => {
    const { stdout } = await user.node(t, ['--test', '--test-reporter=tap', file]);
    t.match(stdout, containing(`# pass ${tests}\n# fail 0\n# cancelled 0\n# skipped 0\n`));
  };

  await t.test("the README's example passes under node:test with empty caches", async (t) => {
    await passes(t, 'readme.node.mjs', 1);
  });

  await t.test("the operator's tests pass under node:test, and a cluster works under its fake timers", async (t) => {
    await passes(t, 'test/node.test.ts', count);
    await passes(t, 'fake-timers.node.mjs', 1);
  });

  for (const pool of ['forks', 'threads'])
    await t.test(`the operator's tests pass under vitest with the ${pool} pool`, async (t) => {
      const { stdout } = await user.run(['npm', 'run', 'test:vitest', '--', `--pool=${pool}`, '.vitest.']);
      t.match(stdout, containing(`Tests  ${count + 3} passed (${count + 3})`));
    });

  await t.test(
    "vitest's vmThreads pool gets values of its own realm, and `await using` works there on Node 22",
    async (t) => {
      const vitest = ['node_modules/.bin/vitest', 'run', '--pool=vmThreads', 'values.vitest', 'readme.vitest'];
      t.match((await user.run([oldestNode, ...vitest])).stdout, containing('Tests  2 passed (2)'));
    },
  );

  for (const version of JEST_VERSIONS)
    await t.test(
      `Jest ${version} needs no configuration, gets values of its own realm, and finds no open handle`,
      async (t) => {
        const jest = ['env', `--chdir=jest-${version}`, 'node_modules/.bin/jest', '--detectOpenHandles', '--json'];
        const { numPassedTests, openHandles } = JSON.parse((await user.run(jest)).stdout) as Record<string, unknown>;
        t.strictSame({ numPassedTests, openHandles }, { numPassedTests: 2, openHandles: [] });
      },
    );

  await t.test("Jest's aliases for a project's own subpath imports do not affect the package", async (t) => {
    const jest = ['env', `--chdir=jest-${JEST_VERSIONS.at(-1)}`, 'node_modules/.bin/jest', 'readme'];
    t.match(
      (await user.run([...jest, '--moduleNameMapper={"^#(.*)":"<rootDir>/src/$1"}'])).stderr,
      /^Tests: +1 passed/mu,
    );
  });

  await t.test('the code and its types resolve in every module mode of TypeScript', async (t) => {
    t.match(
      (await user.run(['node_modules/.bin/attw', '--no-definitely-typed', '../naru.tgz'])).stdout,
      /No problems found/u,
    );
  });

  await t.test('the operator runs as a separate process', async (t) => {
    t.equal((await user.node(t, ['operator-process.mjs'])).stdout, '2 ready\n');
  });

  await t.test("the manual's examples of faults pass on Node 22, with the operator as a command", async (t) => {
    const { stdout } = await user.run([oldestNode, '--test', '--test-reporter=tap', 'explore.node.mjs']);
    t.match(stdout, /^# pass 2\n# fail 0\n# cancelled 0\n# skipped 0$/mu);
  });

  await t.test('explore() passes the example operator, and finds the bugs in its variants', async (t) => {
    await testInstalledExplore(
      t,
      user.path('project'),
      async (cwd, args) =>
        (await user.run(['env', `--chdir=${cwd}`, 'node', ...args], { timeoutMs: EXPLORE_TIMEOUT_MS })).stdout,
    );
  });

  await t.test("the operator's types check, and so do the package's own without @types/node", async (t) => {
    t.notMatch((await user.run(['npm', 'run', 'check'])).stdout, /error/u);
    const compilerOptions = {
      strict: true,
      noEmit: true,
      module: 'nodenext',
      target: 'esnext',
      types: [],
      skipLibCheck: false,
    };
    await writeFile(user.path('project', 'overview.json'), JSON.stringify({ compilerOptions, files: ['overview.ts'] }));
    t.equal((await user.run(['node_modules/.bin/tsc', '-p', 'overview.json'])).stdout, '');
  });

  await t.test('an older Node is refused with the required version', async (t) => {
    const script = `Object.defineProperty(process.versions, 'node', { value: '20.19.0' });
      require('naru').startCluster().catch(({ message }) => console.log(message));`;
    t.match(
      (await user.node(t, ['--eval', script])).stdout,
      containing('requires Node 22.19 or later, but found 20.19.0'),
    );
  });

  for (const platform of ['darwin', 'win32'] as const)
    await t.test(`clusters run where process.platform is ${platform}`, async (t) => {
      t.match(await user.node(t, [...pretendPlatform(platform), 'side-by-side.mjs']), {
        stdout: /^done\n$/u,
        stderr: /^$/u,
      });
    });

  const skip = !isRoot && 'creating namespaces needs root';
  await t.test(
    'clusters need no /proc, /sys or child process, and only free ports of 127.0.0.1',
    { skip },
    async (t) => {
      const log = user.path('strace.log');
      const strace = [
        'strace',
        '-f',
        '--seccomp-bpf',
        '-o',
        log,
        '-e',
        'trace=/^(execve|bind|getsockname|connect|setsockopt|symlink)',
      ];
      const wrapper = [...strace, 'unshare', '--net', '--mount', 'sh', '-ec', ISOLATE, 'sh'];
      t.match(await user.node(t, ['side-by-side.mjs'], wrapper), { stdout: /^done\n$/u, stderr: /^$/u });

      const lines = (await readFile(log, 'utf8')).split('\n');
      const ofNode = lines.slice(lines.findIndex((line) => line.includes(`execve("${user.path('bin', 'node')}"`)) + 1);
      const calls = (pattern: RegExp): string[] => ofNode.filter((line) => pattern.test(line));
      t.strictSame(calls(/ (?:execve|symlink)\w*\(|SO_REUSEPORT/u), []);
      // A kubelet that restarts asks for the port that the kernel gave it before.
      const addressOf = (line: string): string => /sin_port=.*?"\)/u.exec(line)?.[0] ?? line;
      const allowed = new Set(['sin_port=htons(0), sin_addr=inet_addr("127.0.0.1")']);
      for (const line of calls(/ bind\(|getsockname.*"127\.0\.0\.1"/u))
        if (line.includes('getsockname')) allowed.add(addressOf(line));
        else t.ok(allowed.has(addressOf(line)), line);
      t.ok(allowed.size > 1, 'the trace shows the servers');
      t.strictSame(calls(/ connect\((?!.*inet_addr\("127\.0\.0\.1"\))/u), []);
    },
  );
}
