import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { compileBundle, type CompiledBundle } from '@naru/component/code-cache';
import t from '@naru/testkit/tap';

const root = t.testdir({
  internal: { 'mark.cjs': '(function (require, importMeta) { importMeta.ran = /µs/.source; })' },
  file: '',
});

function compile(dir: string): CompiledBundle & { readonly meta: object } {
  const meta = { dirname: root, url: pathToFileURL(join(root, 'mark.mjs')).href } as ImportMeta;
  return { ...compileBundle({ name: 'mark', digest: 'a'.repeat(16), meta }, { dir, isPrivate: true }), meta };
}

await t.test('a private cache is created for its owner alone, and is replaced if damaged', async (t) => {
  const dir = join(root, 'new', 'cache');
  compile(dir).save?.();
  const files = readdirSync(dir).map((name) => join(dir, name));
  t.same(
    [dir, ...files].map((path) => statSync(path).mode & 0o777),
    [0o700, 0o600],
  );
  t.equal(compile(dir).save, undefined, 'an intact cache is used');
  const [file = ''] = files;
  const intact = readFileSync(file);
  for (const damaged of [Buffer.alloc(0), intact.subarray(0, -1), Buffer.from(intact).fill(0xff, intact.length - 40)]) {
    writeFileSync(file, damaged);
    const { run, save, meta } = compile(dir);
    run();
    t.match(meta, { ran: 'µs' });
    t.type(save, 'function');
    save?.();
    t.equal(compile(dir).save, undefined);
  }
});

await t.test('a cache that cannot be written is ignored', async (t) => {
  const { save } = compile(join(root, 'file', 'cache'));
  t.type(save, 'function');
  t.doesNotThrow(() => save?.());
});

await t.test('a regular expression keeps its non-ASCII characters, which esbuild does not escape', async (t) => {
  const { run, meta } = compile(join(root, 'file', 'cache'));
  run();
  t.match(meta, { ran: 'µs' });
});
