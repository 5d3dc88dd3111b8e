import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runInThisContext } from 'node:vm';
import t from '@naru/testkit/tap';
import { stop, transform } from 'esbuild';
import { makeBundles } from '../src/index.ts';
import { fixLoweredUsing } from '../src/lowered-using.ts';

const retryLoop = (keyword: string): string => `(async () => {
  const log = [];
  using outer = null;
  for (const attempt of [1, 2, 3, 4])
    try {
      ${keyword} resource = { [Symbol.dispose]: () => log.push('disposed') };
      if (attempt % 2 === 1) throw new Error('attempt ' + attempt);
    } catch ({ message }) {
      log.push(message);
    }
  return log;
})()`;

await t.test('a retry loop with a lowered `using` behaves as the native one', async (t) => {
  t.teardown(stop);
  for (const source of ['using', 'await using'].map(retryLoop))
    for (const layout of [{}, { minifyWhitespace: true, lineLimit: 10 }]) {
      const { code } = await transform(source, { target: 'node22.19', ...layout });
      const native: unknown = await runInThisContext(source);
      t.same(await runInThisContext(fixLoweredUsing(code)), native);
      t.notSame(await runInThisContext(code), native, 'esbuild still needs the fix');
    }
});

await t.test('every disposal in a bundle has the fix', async (t) => {
  const root = join(import.meta.dirname, '..', '..', '..');
  await makeBundles(root);
  const calls = readFileSync(join(root, 'dist', 'internal', 'naru.cjs'), 'utf8').match(/__callDispose\([^()]*\)/gu);
  t.same(
    calls?.filter((each) => !each.endsWith('=false)')),
    [],
  );
});
