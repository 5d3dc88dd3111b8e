import { chownSync, lstatSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { restoreOwner } from '../../src/index.ts';

const OWNER = 65_534;
const skip = process.getuid?.() !== 0 && 'needs root';

await t.test("root gives dist/ back to the checkout's owner, without following links", { skip }, async (t) => {
  const root = t.testdir({ dist: { internal: { 'yaml.cjs': '' } }, outside: { file: '' } });
  symlinkSync('../outside', join(root, 'dist', 'link'));
  chownSync(root, OWNER, OWNER);
  await restoreOwner(root);
  const owners = (...paths: readonly string[]): number[] => paths.map((each) => lstatSync(join(root, each)).uid);
  t.strictSame(owners('dist', 'dist/internal', 'dist/internal/yaml.cjs'), [OWNER, OWNER, OWNER]);
  t.strictSame(owners('outside', 'outside/file'), [0, 0]);
});
