// startCluster() in the processes that host it: with their flags, fake timers and platforms, and when they end without stopping it.
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { runProgram, type Result } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { bundleOf, makeBundles } from '@naru/bundler';
import { pretendPlatform } from './other-platform.ts';

const root = join(import.meta.dirname, '..', '..');
await makeBundles(root);
const library = bundleOf(root, 'index');
const importLine = `import { startCluster } from '${pathToFileURL(library).href}';`;

/** Runs Node with its own temporary directory, and asserts that it leaves nothing there. */
async function runNode(t: Test, args: (dir: string) => Promise<string[]> | string[], env = {}): Promise<Result> {
  const dir = t.testdir();
  const TMPDIR = join(dir, 'tmp');
  await mkdir(TMPDIR);
  const result = await runProgram(process.execPath, await args(dir), { env: { ...process.env, TMPDIR, ...env } });
  t.strictSame(await readdir(TMPDIR), []);
  return result;
}

await t.test('a cluster that is never stopped is quiet, lets the process exit, and leaves no file', async (t) => {
  const source = `${importLine}
    const cluster = await startCluster();
    console.log(cluster.kubeconfigPath.startsWith(process.env.TMPDIR), (await cluster.list('Node')).length);`;
  const failInWorker = 'data:text/javascript,if(!process.getBuiltinModule(`worker_threads`).isMainThread)throw(1)';
  const env = { NODE_OPTIONS: `--import=${failInWorker}` };
  const { stdout, stderr } = await runNode(t, () => ['--input-type=module', '--eval', source], env);
  t.strictSame([stdout, stderr], ['true 1\n', '']);
});

await t.test("a CommonJS test under node:test's fake timers sees a real timeout, and logs on stderr", async (t) => {
  const source = `
    const { startCluster } = require(${JSON.stringify(library)});
    require('node:test').test('times out', async (t) => {
      t.mock.timers.enable();
      const cluster = await startCluster({ log: 'info' });
      await t.assert.rejects(cluster.waitFor('Pod/none', () => true, { timeout: 10 }), /timed out after 10 ms/);
      await cluster.stop();
    });`;
  const { stdout, stderr } = await runNode(t, async (dir) => {
    await writeFile(join(dir, 'a.test.cjs'), source);
    return ['--test', '--test-isolation=none', '--test-reporter=tap', join(dir, 'a.test.cjs')];
  });
  t.match(stdout, /^# pass 1$/mu);
  t.notMatch(stdout, /"level"/u);
  t.match(stderr, /^\{"level":30,/mu);
});

/** Source that passes each new Worker's options through `adapt`, and stores the Worker in `globalThis.worker`. */
const interceptWorker = (adapt = '(options) => options'): string => `
  const threads = process.getBuiltinModule('node:worker_threads');
  threads.Worker = class extends threads.Worker {
    constructor(file, options) {
      super(file, (${adapt})(options));
      globalThis.worker = this;
    }
  };
  process.getBuiltinModule('node:module').syncBuiltinESMExports();`;

for (const platform of ['darwin', 'win32'] as const)
  await t.test(`on ${platform} a pod runs, and only separate processes are refused`, async (t) => {
    const flags = pretendPlatform(platform);
    const source = `${importLine}
      ${interceptWorker(`(options) => ({ ...options, execArgv: ${JSON.stringify(flags)} })`)}
      await using cluster = await startCluster();
      await cluster.apply('{ apiVersion: v1, kind: Pod, metadata: { name: a }, spec: { containers: [{ name: a, image: a }] } }');
      console.log((await cluster.waitFor('Pod/a', (pod) => pod.status.phase === 'Running')).spec.nodeName);
      await startCluster({ processes: true }).catch((error) => console.log(error.message));`;
    const { stdout, stderr } = await runNode(t, () => [...flags, '--input-type=module', '--eval', source]);
    t.equal(stdout, `node-1\nthe option "processes" requires Linux, but this host runs ${platform}\n`);
    t.equal(stderr, '');
  });

await t.test('calls reject when the worker dies', async (t) => {
  const source = `${importLine} ${interceptWorker()}
    const cluster = await startCluster({ nodes: 0 });
    const pending = cluster.waitFor('Pod/none').catch((error) => console.log(error.message));
    await Promise.all([pending, worker.terminate()]);
    await cluster.list('Pod').catch((error) => console.log(error.message));
    await cluster.stop();`;
  const { stdout } = await runNode(t, () => ['--input-type=module', '--eval', source]);
  t.equal(stdout, 'the cluster has failed: its thread exited with code 1\n'.repeat(2));
});
