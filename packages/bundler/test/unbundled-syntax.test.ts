// `npm pack` runs the generator and the bundler on the user's Node, before any bundle exists.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { build, stop, transform } from 'esbuild';

const root = join(import.meta.dirname, '..', '..', '..');
/** Node 22 has `\p{…}`. esbuild lowers it, because later versions know more Unicode properties. */
const supported = { 'regexp-unicode-property-escapes': true };

async function needsLowering(file: string): Promise<boolean> {
  const source = readFileSync(join(root, file), 'utf8');
  const codeFor = async (target: string): Promise<string> =>
    (await transform(source, { loader: 'ts', target, supported })).code;
  return (await codeFor('node22.19')) !== (await codeFor('esnext'));
}

await t.test('the sources that build the package have only syntax that Node 22 can parse', slow, async (t) => {
  t.teardown(stop);
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: ['scripts/bundle.ts', 'scripts/generate.ts'],
    outdir: 'unused',
    bundle: true,
    write: false,
    metafile: true,
    platform: 'node',
    format: 'esm',
    logLevel: 'silent',
  });
  const sources = Object.keys(metafile.inputs).filter((file) => file.endsWith('.ts'));
  t.ok(sources.includes('packages/node/src/run-program.ts'), 'imports of other workspaces are followed');
  const lowered = await Promise.all(sources.map(needsLowering));
  t.strictSame(
    sources.filter((_, index) => lowered[index]),
    [],
  );
});
