import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, rename, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { claimMachine, findOtherOwner } from '../src/host/machine-claim.ts';

await t.test('a moved data directory owns the host resources for as long as its processes run', async (t) => {
  const home = t.testdir();
  const [runDir, first, moved] = [join(home, 'run'), join(home, 'first'), join(home, 'moved')];
  const other = { runDir, dataDir: join(home, 'other') };
  for (const dir of [first, other.dataDir]) await mkdir(dir);
  await claimMachine({ runDir, dataDir: first }, async () => await Promise.resolve());
  const child = spawn('sleep', ['600'], { cwd: first });
  t.teardown(() => child.kill('SIGKILL'));
  await once(child, 'spawn');
  await rename(first, moved);
  t.equal(findOtherOwner(other), undefined, 'a process that is not in its table does not count');
  await writeFile(join(moved, 'processes.json'), JSON.stringify([{ name: 'kubelet', pid: child.pid }]));
  t.equal(findOtherOwner(other), moved);
  await utimes(join(runDir, 'owner.json'), new Date(-1000), new Date(-1000));
  t.equal(findOtherOwner(other), undefined, 'a directory that is newer than the record has only inherited the inode');
});
