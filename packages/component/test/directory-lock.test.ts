// The lock across network namespaces is tested in /test/interop/etcd-data-dir-lock.test.ts.
import { cp, mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { lockDirectory } from '../src/directory-lock.ts';

const IN_USE = { message: /in use by another process/u };

await t.test('a locked directory with a long path can be copied, and the copy locked', async (t) => {
  const parent = join(t.testdir(), ...Array.from({ length: 8 }, () => 'x'.repeat(200)));
  const [original, copy] = [join(parent, 'original'), join(parent, 'copy')];
  await mkdir(original, { recursive: true });
  await using _lock = await lockDirectory(original);
  await t.rejects(lockDirectory(original), IN_USE);
  t.same(await readdir(original), []);
  await cp(original, copy, { recursive: true });
  await using _other = await lockDirectory(copy);
});

await t.test(
  'without the flock program the lock reports that, and still holds within the network namespace',
  async (t) => {
    const path = t.testdir();
    await using lock = await lockDirectory(path, [join(path, 'flock')]);
    t.equal(lock.limitation, 'the flock program is not installed');
    await t.rejects(lockDirectory(path), IN_USE);
  },
);
