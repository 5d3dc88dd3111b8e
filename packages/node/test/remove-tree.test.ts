import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { unprivileged } from '@naru/testkit';
import { removeTree } from '../src/remove-tree.ts';

await t.test('read-only directories are removed, and the targets of symlinks are untouched', async (t) => {
  using _user = unprivileged();
  const scratch = mkdtempSync(join(tmpdir(), 'remove-tree-'));
  const [tree, outside] = [join(scratch, 'tree'), join(scratch, 'outside')];
  for (const directory of [join(tree, 'a', 'b'), outside]) mkdirSync(directory, { recursive: true });
  for (const directory of [join(tree, 'a', 'b'), outside]) writeFileSync(join(directory, 'file'), '');
  for (const link of [join(tree, 'a', 'link'), join(scratch, 'link')]) symlinkSync(outside, link);
  chmodSync(join(tree, 'a', 'b'), 0);
  for (const directory of [join(tree, 'a'), tree, outside]) chmodSync(directory, 0o555);
  for (const path of [tree, tree, join(scratch, 'link'), join(scratch, 'no', 'such')]) await removeTree(path);
  t.strictSame(readdirSync(scratch), ['outside']);
  t.strictSame([readdirSync(outside), statSync(outside).mode & 0o777], [['file'], 0o555]);
  await removeTree(scratch);
});

await t.test('a tree deeper than PATH_MAX is removed', async (t) => {
  const tree = mkdtempSync(join(tmpdir(), 'remove-tree-'));
  const script = `for (let i = 0; i < 100; i++) { fs.mkdirSync('d'.repeat(100)); process.chdir('d'.repeat(100)); }`;
  execFileSync(process.execPath, ['-e', script], { cwd: tree });
  await removeTree(tree);
  t.notOk(existsSync(tree));
});
