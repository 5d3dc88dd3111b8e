import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { naruVersion } from '../src/index.ts';

const root = join(import.meta.dirname, '..', '..', '..');

await t.test('every package.json has the version that naru reports', async (t) => {
  for (const file of ['package.json', ...globSync('packages/*/package.json', { cwd: root })]) {
    const { version } = JSON.parse(readFileSync(join(root, file), 'utf8')) as { readonly version: string };
    t.equal(version, naruVersion, file);
  }
});
