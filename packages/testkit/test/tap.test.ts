import { execFile } from 'node:child_process';
import { inspect, promisify } from 'node:util';
import t, { containing } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { differences, mismatches } from '../src/mismatches.ts';

await t.test('a pattern may omit fields, but not items or parts of strings', async (t) => {
  const table: readonly (readonly [found: unknown, pattern: unknown, isMatch: boolean])[] = [
    [{ a: 1, b: 2 }, { a: 1 }, true],
    [{ items: [{ a: 1, b: 2 }] }, { items: [{ a: 1 }] }, true],
    [{ items: [1] }, { items: [] }, false],
    [[1, 2], [1], false],
    [[], [undefined], false],
    ['NotReady', 'Ready', false],
    ['NotReady', /Ready/u, true],
    [undefined, /undefined/u, false],
    ['a (b)\nc', containing('c', '(b)'), true],
    ['a b', containing('a', '(b)'), false],
    ['1', 1, false],
    [0, false, false],
    [{ a: null }, { a: undefined }, false],
    [{ b: 1 }, { a: undefined }, true],
    [{ a: 1 }, {}, false],
    [{ a: 1 }, Object, true],
    [[], {}, false],
    [undefined, { a: undefined }, false],
    ['a', String, true],
    [Number.NaN, Number, false],
    [new RangeError('too long'), RangeError, true],
    [new Error('too long'), RangeError, false],
    [new Error('too long'), { message: 'long' }, false],
    [new Error('too long'), new Error('long'), false],
    [Buffer.from('ab'), Buffer.from('a'), false],
    [new Set([1, 2]), new Set([1]), false],
  ];
  for (const [found, pattern, isMatch] of table)
    t.equal(mismatches(found, pattern).length === 0, isMatch, `${inspect(found)} against ${inspect(pattern)}`);
  t.strictSame(mismatches({ items: [{ a: 'x' }] }, { items: [{ a: 'y' }] }), [
    "value.items[0].a: expected 'y', found 'x'",
  ]);
});

await t.test('equivalent values have the same fields and types', async (t) => {
  t.strictSame(differences({ a: [1], b: undefined }, Object.assign(Object.create(null), { a: [1] })), []);
  t.strictSame(differences({ a: 1, b: 2 }, { a: 1 }), ['value.b: expected undefined, found 2']);
  t.strictSame(differences([0], ['']), ["value[0]: expected '', found 0"]);
  t.strictSame(differences('a', /a/u), ["value: expected /a/u, found 'a'"]);
});

await t.test('the assertions of the root and of nested tests are strict', async (t) => {
  const script = `import t from '${new URL('../src/tap.ts', import.meta.url).href}';
    t.match([1], [], 'root');
    await t.test('outer', (t) => t.test('inner', async (t) => {
      t.match('NotReady', 'Ready', 'match');
      t.same('1', 1, 'same');
      t.throws(() => { throw new Error('too long'); }, { message: 'long' }, 'throws');
      await t.rejects(Promise.reject(new Error('too long')), { message: 'long' }, 'rejects');
    }));`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script]).catch(
    (error: unknown) => error as { readonly stdout: string },
  );
  const failed = stdout.match(/(?<=not ok \d+ - )\w+/gu);
  t.strictSame(failed, ['root', 'match', 'same', 'throws', 'rejects', 'inner', 'outer']);
});

await t.test(
  'an uncaught error or an unhandled rejection fails the running test, and later tests still run',
  slow,
  async (t) => {
    const script = `import t from '${new URL('../src/tap.ts', import.meta.url).href}';
    const never = new Promise(() => {});
    await t.test('throws', async () => { setImmediate(() => { throw new Error('thrown'); }); await never; });
    await t.test('rejects', async () => { Promise.reject(new Error('rejected')); await never; });
    await t.test('passes', async (t) => t.pass('runs'));`;
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script]).catch(
      (error: unknown) => error as { readonly stdout: string },
    );
    t.strictSame(stdout.match(/(?<=not ok \d+ - )\w+/gu), ['thrown', 'throws', 'rejected', 'rejects']);
    t.match(stdout, /^ok 3 - passes/mu);
  },
);

await t.test("tap's async hook is off, so promises are not tracked", slow, async (t) => {
  // Node gives a promise an async ID only while a hook is enabled.
  const script = `import { executionAsyncId } from 'node:async_hooks';
    import t from '${new URL('../src/tap.ts', import.meta.url).href}';
    await t.test('waits', async (t) => { await Promise.resolve(); t.pass('async ID ' + executionAsyncId()); });`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script]);
  t.match(stdout, /ok 1 - async ID 0$/mu);
});
