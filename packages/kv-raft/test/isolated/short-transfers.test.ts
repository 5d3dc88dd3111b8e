import fs from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';

type Transfer = (fd: number, bytes: Uint8Array, offset: number, length: number, ...rest: unknown[]) => void;

await t.test('short reads and writes are continued, even if a preloaded module has wrapped fs', async (t) => {
  const path = join(t.testdir({ file: '' }), 'file');
  for (const name of ['read', 'write'] as const) {
    const original = fs[name] as Transfer;
    const short: Transfer = (fd, bytes, offset, length, ...rest) =>
      original(fd, bytes, offset, Math.min(length, 3), ...rest);
    Object.assign(fs, { [name]: short });
    t.teardown(() => void Object.assign(fs, { [name]: original }));
  }
  const { nodeDisk } = await import('../../src/disk/node-disk.ts');
  const file = await nodeDisk.open(path);
  t.teardown(async () => await file.close());
  await file.write(Buffer.from('0123456789'), 0);
  t.equal(fs.readFileSync(path, 'utf8'), '0123456789');
  const target = Buffer.alloc(20);
  t.equal(target.toString('utf8', 0, await file.read(target, 2)), '23456789');
});
