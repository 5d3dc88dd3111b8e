import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { naruVersion } from '../src/index.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const versionOf = (file: string): string | undefined =>
  (JSON.parse(readFileSync(join(root, file), 'utf8')) as { readonly version?: string }).version;

await t.test('the package has the version that naru reports, and its private workspaces have none', async (t) => {
  for (const file of ['package.json', 'package-lock.json']) t.equal(versionOf(file), naruVersion, file);
  for (const file of globSync('packages/*/package.json', { cwd: root })) t.equal(versionOf(file), undefined, file);
});
