// Makes dist/: a file per component and one for the command, which images and the npm package run, and the package's types,
// licence notices and SBOM. `naru up` makes its own bundles when sources have changed.
import { execFileSync } from 'node:child_process';
import { existsSync, globSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join, relative, sep } from 'node:path';
import { expireBundlesOfOtherCommit, makeBundles, restoreOwner } from '@naru/bundler';
import { bundledPackages, packageIn } from './bundled-packages.ts';
import { licenceNotices } from './licence-notices.ts';
import { sbomOf } from './sbom.ts';

const root = join(import.meta.dirname, '..');
const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc');

/** Emits the declarations of `naru` and the testing library. An installed package has no workspaces, so they are linked by relative paths. */
async function makeTypes(): Promise<void> {
  const types = join(root, 'dist', 'types');
  await rm(types, { recursive: true, force: true });
  execFileSync(process.execPath, [tsc, '-p', join(root, 'scripts', 'tsconfig.types.json')], { stdio: 'inherit' });
  for (const name of globSync('**/*.d.ts', { cwd: types })) {
    const file = join(types, name);
    const link = (_: string, target: string): string =>
      `'${relative(dirname(file), join(types, target, 'src', 'index.ts')).replaceAll(sep, '/')}'`;
    await writeFile(file, (await readFile(file, 'utf8')).replaceAll(/'@naru\/(testing(?:-core)?)'/gu, link));
  }
  // Like the code, the declarations are CommonJS, which both kinds of module can import.
  await writeFile(join(types, 'package.json'), '{ "type": "commonjs" }\n');
  for (const entry of ['index.d.cts', 'index.d.mts'])
    await writeFile(join(root, 'dist', entry), "export * from './types/naru/src/index.js';\n");
}

await expireBundlesOfOtherCommit(root);
await makeBundles(root);
const bundled = await bundledPackages(root);
await writeFile(join(root, 'dist', 'THIRD-PARTY-NOTICES.txt'), await licenceNotices(bundled));
await writeFile(join(root, 'dist', 'sbom.cdx.json'), sbomOf(await packageIn(root), bundled));
// An installation for production has no compiler, and needs no types. Nor does `npx naru`, and tsc does not fit in 512 MiB.
if (existsSync(tsc) && process.env['npm_command'] !== 'exec') await makeTypes();
await restoreOwner(root);
