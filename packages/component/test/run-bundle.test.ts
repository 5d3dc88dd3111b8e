import { execFile } from 'node:child_process';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';

const run = promisify(execFile);
const source = join(import.meta.dirname, '..', 'src', 'process', 'run-bundle.ts');

await t.test('the code cache is saved for the next run, and used only for the same bundle', slow, async (t) => {
  const dir = t.testdir({ internal: {}, cache: {} });
  const program = async (text: string, digest: string, workMs: number): Promise<string> => {
    const body = `const say = () => console.log('${text}', typeof require, importMeta.filename.endsWith('say.mjs'));`;
    writeFileSync(join(dir, 'internal', 'say.cjs'), `(function (require, importMeta) { ${body} say(); })`);
    const launcher = `import { runBundle } from '${source}';
      performance.now = () => 0;
      runBundle('say', '${digest}', import.meta);
      performance.now = () => ${workMs};`;
    writeFileSync(join(dir, 'say.mjs'), launcher);
    const env = { ...process.env, NODE_COMPILE_CACHE: join(dir, 'cache') };
    return (await run(process.execPath, [join(dir, 'say.mjs')], { env })).stdout.trim();
  };
  const kept = (): readonly string[] => readdirSync(join(dir, 'cache')).filter((each) => each.endsWith('.code'));
  t.equal(await program('one', 'a'.repeat(16), 0), 'one function true');
  t.same(kept(), [], 'a process that exits at once saves no cache');
  t.equal(await program('one', 'a'.repeat(16), 1100), 'one function true');
  t.match(kept(), [/^say-v/u]);
  t.equal(await program('one', 'a'.repeat(16), 0), 'one function true');
  t.equal(await program('two', 'b'.repeat(16), 0), 'two function true', 'another bundle of the same length');
});
