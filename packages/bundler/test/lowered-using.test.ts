import { runInThisContext } from 'node:vm';
import t from '@naru/testkit/tap';
import { stop, transform } from 'esbuild';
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

await t.test('a disposal in another form fails the build', async (t) => {
  t.throws(() => fixLoweredUsing('__callDispose2(stack, error, hasError)'), /unknown form: __callDispose2\(stack,/u);
});
