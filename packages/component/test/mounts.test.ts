import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { mountsBelow, unmountBelow } from '../src/mounts.ts';
import { removeFolder } from '../src/remove-tree.ts';

const skip = process.getuid?.() !== 0 && 'only root can mount';

void t.test('what is mounted in a folder stays when the folder is deleted', { skip }, (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'mounts-'));
  const [kept, made, link] = ['kept', 'made', 'link'].map((name) => join(folder, name)) as [string, string, string];
  t.teardown(() => {
    unmountBelow(folder);
    rmSync(folder, { recursive: true, force: true });
  });
  mkdirSync(kept);
  writeFileSync(join(kept, 'file'), 'x');
  const target = join(made, 'a b', 'inner');
  mkdirSync(target, { recursive: true });
  symlinkSync(made, link);
  execFileSync('mount', ['--bind', kept, target]);
  t.same(mountsBelow(made), [target]);
  t.same(mountsBelow(link), [join(link, 'a b', 'inner')], 'also by another way');
  removeFolder(made);
  t.notOk(existsSync(made));
  t.same(readdirSync(kept), ['file']);
  removeFolder(made);
  t.end();
});
