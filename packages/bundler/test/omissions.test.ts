import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { build, stop } from 'esbuild';
import { omissions } from '../src/omissions.ts';

await t.test('a source that needs omitted code fails the build', slow, async (t) => {
  t.teardown(stop);
  const entry = join(t.testdir(), 'entry.ts');
  const bundle = async (source: string): Promise<unknown> => {
    writeFileSync(entry, source);
    const nodePaths = [join(import.meta.dirname, '..', '..', '..', 'node_modules')];
    const options = { entryPoints: [entry], nodePaths, bundle: true, write: false };
    return await build({ ...omissions, ...options, platform: 'node', logLevel: 'silent' });
  };
  await t.resolves(bundle(`import { interceptors } from 'undici'; interceptors.redirect();`));
  await t.resolves(bundle(`import { fastify } from 'fastify'; fastify({ schemaController: withoutSchemas });`));
  for (const [source, message] of [
    [`import { fetch } from 'undici'; fetch();`, /No matching export in "omissions.ts:undici" for import "fetch"/u],
    [`import undici from 'undici'; undici.fetch();`, /No matching export .* "default"/u],
    [`import * as undici from 'undici'; new undici.MockAgent();`, /"MockAgent" will always be undefined/u],
    [`import('undici');`, /needs a static import/u],
    [`require('undici');`, /needs a static import/u],
    [`import { fastify } from 'fastify'; fastify();`, /lack schema compilers/u],
  ] as const)
    await t.rejects(bundle(source), { message }, source);
});
