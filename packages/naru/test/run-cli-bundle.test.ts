import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { runProgram } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';

const source = join(import.meta.dirname, '..', 'src', 'run-cli-bundle.ts');

await t.test("a short command saves its code cache in the user's cache, unless that is disabled", slow, async (t) => {
  const dir = t.testdir({
    home: {},
    internal: { 'say.cjs': `(function () { console.log('said'); })` },
    'say.mjs': `import { runBundle } from '${source}';\nrunBundle('say', 'digest', import.meta);`,
  });
  const HOME = join(dir, 'home');
  const say = async (env: NodeJS.ProcessEnv): Promise<string> =>
    (await runProgram(process.execPath, ['say.mjs'], { cwd: dir, env })).stdout;
  t.equal(await say({ HOME, NODE_DISABLE_COMPILE_CACHE: '1' }), 'said\n');
  t.same(readdirSync(HOME), []);
  t.equal(await say({ HOME }), 'said\n');
  t.match(readdirSync(join(HOME, '.cache', 'naru', 'compile')), [/^say-v.*\.code$/u]);
});
