import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { writePlainly } from '../src/volume/plain-writer.ts';

await t.test(
  'a volume without symbolic links follows updates, and refuses a Windows path that leaves it',
  async (t) => {
    const volume = join(t.testdir(), 'volume');
    const write = (text: string, ...paths: string[]): void =>
      writePlainly(volume, new Map(paths.map((path) => [path, { data: Buffer.from(text), mode: 0o400 }])));
    write('old', 'a/b', 'c');
    write('new', 'a/b');
    t.throws(() => write('bad', String.raw`a\..\..\d`), { message: /^invalid path/u });
    t.strictSame(readdirSync(volume, { recursive: true }), ['a', 'a/b']);
    t.equal(readFileSync(join(volume, 'a', 'b'), 'utf8'), 'new');
  },
);
