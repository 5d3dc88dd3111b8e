// The CLI entry point in a checkout. Runs the bundle if it is up to date, and the sources otherwise. Loading the hundreds of
// source files takes longer than most commands.
import { enableCompileCache } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { bundleOf, hasFreshBundles, isSourceRequested, makeBundles } from '@naru/bundler';

const root = join(import.meta.dirname, '..', '..', '..');
process.env['NODE_COMPILE_CACHE'] ??= join(root, '.cache', 'compile');
enableCompileCache(process.env['NODE_COMPILE_CACHE']);
// Before Node 24, only the bundles run, because the sources have `using` declarations.
const needsBundles = !('AsyncDisposableStack' in globalThis);
if (needsBundles) await makeBundles(root, () => process.stderr.write('naru: bundling the components…\n'));
const isBundled = !isSourceRequested() && (needsBundles || hasFreshBundles(root));
await import(isBundled ? pathToFileURL(bundleOf(root, 'naru')).href : './cli.ts');
