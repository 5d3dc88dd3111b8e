// Makes dist/: a file per component and one for the command, which images and the npm package run, and the types and licence
// notices of the package. `naru up` makes its own bundles when sources have changed.
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { makeBundles } from '@naru/bundler';
import { licenceNotices } from './licence-notices.ts';

const root = join(import.meta.dirname, '..');
const tsc = join(root, 'node_modules', '.bin', 'tsc');

await makeBundles(root);
await writeFile(join(root, 'dist', 'THIRD-PARTY-NOTICES.txt'), await licenceNotices(root));
// An installation for production has no compiler, and needs no types.
if (existsSync(tsc)) execFileSync(tsc, ['-p', join(root, 'scripts', 'tsconfig.types.json')], { stdio: 'inherit' });
