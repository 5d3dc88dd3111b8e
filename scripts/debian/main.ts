// `npm run deb`: builds the Debian package in the checkout, and prints its name.
import { join, relative } from 'node:path';
import { onPath } from '../programs.ts';
import { buildDebianPackage } from './package.ts';

const root = join(import.meta.dirname, '..', '..');

try {
  if ((await onPath('dpkg-deb')) === undefined)
    throw new Error('dpkg-deb is missing; build the package on Debian or Ubuntu');
  process.stdout.write(`${relative(root, await buildDebianPackage(root))}\n`);
} catch (error) {
  process.stderr.write(`naru: ${(error as Error).message}\n`);
  process.exitCode = 1;
}
