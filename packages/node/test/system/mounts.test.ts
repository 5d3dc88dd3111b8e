import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { isMountPoint, mountsBelow, unmountBelow, unmountTree } from '../../src/mounts.ts';
import { removeTree } from '../../src/remove-tree.ts';

const skip = process.getuid?.() !== 0 && 'only root can mount';

await t.test('deleting a directory keeps the contents of its mounts', { skip }, async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'mounts-'));
  const [kept, made, link] = ['kept', 'made', 'link'].map((name) => join(dir, name)) as [string, string, string];
  t.teardown(() => {
    unmountBelow(dir);
    rmSync(dir, { recursive: true, force: true });
  });
  mkdirSync(kept);
  writeFileSync(join(kept, 'file'), 'x');
  const target = join(made, 'a b', 'inner');
  mkdirSync(target, { recursive: true });
  symlinkSync(made, link);
  execFileSync('mount', ['--bind', kept, target]);
  t.same(mountsBelow(made), [target]);
  t.same(mountsBelow(link), [join(link, 'a b', 'inner')], 'mounts are also found through a symlink');
  unmountBelow(made);
  await removeTree(made);
  t.notOk(existsSync(made));
  t.same(readdirSync(kept), ['file']);
});

await t.test('a tree with a mount is not deleted, and unmounting it spares the host', { skip }, async (t) => {
  const scratch = mkdtempSync(join(tmpdir(), 'mounts-'));
  t.teardown(async () => {
    await unmountTree(scratch);
    await removeTree(scratch);
  });
  const [host, tree] = [join(scratch, 'host'), join(scratch, 'tree')];
  const [media, usb, target] = [join(host, 'media'), join(host, 'media', 'usb'), join(tree, 'target')];
  for (const directory of [usb, target]) mkdirSync(directory, { recursive: true });
  writeFileSync(join(tree, 'own'), '');
  execFileSync('mount', ['--bind', '--make-shared', host, host]);
  execFileSync('mount', ['--bind', media, target]);
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', usb]);
  t.same(mountsBelow(tree), [join(target, 'usb'), target]);
  for (const path of [tree, target]) await t.rejects(removeTree(path), /is still mounted/u);
  t.same(readdirSync(tree), ['own', 'target']);
  await unmountTree(tree);
  t.same([mountsBelow(tree), mountsBelow(host)], [[], [usb]]);

  // A mount on the source itself covers the bind mount, whose propagation can then no longer be changed.
  execFileSync('mount', ['--bind', media, target]);
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', media]);
  await t.rejects(unmountTree(tree), /would also be unmounted at its source/u);
  t.ok(isMountPoint(media));
  execFileSync('umount', [media]);
  await unmountTree(tree);
});
