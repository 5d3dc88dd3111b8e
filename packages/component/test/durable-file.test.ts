import { mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { writeDurably, writeDurablySync } from '../src/durable-file.ts';

const writeSync: typeof writeDurably = async (...args) => await Promise.resolve(writeDurablySync(...args));

for (const [name, write] of Object.entries({ writeDurably, writeDurablySync: writeSync }))
  await t.test(`${name} replaces a file, and leaves no temporary one when it fails`, async (t) => {
    const dir = join(t.testdir(), 'new');
    const path = join(dir, 'file');
    await t.rejects(write(path, 'a', { createDirectory: false }), { code: 'ENOENT' });
    await write(path, 'a');
    await write(path, 'b', { mode: 0o600 });
    t.strictSame(
      [readFileSync(path, 'utf8'), statSync(path).mode & 0o777, statSync(dir).mode & 0o777],
      ['b', 0o600, 0o700],
    );
    mkdirSync(join(dir, 'taken'));
    await t.rejects(write(join(dir, 'taken'), 'c'), { code: 'EISDIR' });
    t.strictSame(readdirSync(dir), ['file', 'taken']);
  });
