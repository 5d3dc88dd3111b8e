// Copies of a volume with the real restic.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { installVolume, runRestic, volumeCalls } from '@naru/node/backups';
import { runProgram } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ensurePython, ensureRestic } from '../../scripts/programs.ts';

await ensureRestic();
const dir = t.testdir({ bin: {} });
const repository = { location: join(dir, 'repository'), variables: { RESTIC_PASSWORD: 'test' } };
const path = `${join(dir, 'bin')}:${process.env['PATH']}`;
const tools = { path, cacheDir: join(dir, 'cache'), signal: new AbortController().signal };
const calls = volumeCalls(async (volume) => await Promise.resolve(join(dir, volume)), tools);
await runRestic(repository, ['init'], tools);

/** Runs these steps instead of restic. */
const wrapper = (steps: string): void =>
  writeFileSync(join(dir, 'bin', 'restic'), `#!/bin/sh\nPATH=\${PATH#*:}\n${steps}\n`, { mode: 0o755 });
const copy = async (name: string, isPaused = false) =>
  await calls.copy({ repository, volumes: [{ name, tags: ['test'] }], host: 'node', isPaused });
async function restore({ snapshots: [snapshot] }: Awaited<ReturnType<typeof copy>>, volume: string): Promise<string> {
  await calls.stage({ repository, volume, snapshot: snapshot! });
  await installVolume(join(dir, volume), tools);
  return join(dir, volume);
}

await t.test('a volume comes back under another name with its modes, links and odd names', async (t) => {
  const volume = join(dir, 'pvc-a');
  mkdirSync(volume);
  writeFileSync(join(volume, '-a b\n*'), 'data', { mode: 0o640 });
  linkSync(join(volume, '-a b\n*'), join(volume, 'same'));
  symlinkSync('/etc', join(volume, 'link'));
  chmodSync(volume, 0o2750);
  const restored = await restore(await copy('pvc-a'), 'pvc-b');
  t.same(readdirSync(restored), readdirSync(volume));
  t.match([statSync(restored), statSync(join(restored, 'same'))], [{ mode: 0o42750 }, { mode: 0o100640, nlink: 2 }]);
  const snapshot = { id: '00000000', bytes: 1 };
  await t.rejects(calls.stage({ repository, volume: 'pvc-b', snapshot }), /no matching ID/u);
  await t.rejects(
    calls.stage({ repository, volume: 'pvc-b', snapshot: { ...snapshot, bytes: 2 ** 60 } }),
    /bytes free/u,
  );
  t.notOk(readdirSync(dir).some((name) => name.startsWith('.restoring')));
});

await t.test('the last pass has the writes to a mapped file, although they left its times alone', async (t) => {
  const [volume, fifo] = [join(dir, 'pvc-mapped'), join(dir, 'fifo')];
  mkdirSync(volume);
  writeFileSync(join(volume, 'file'), '0');
  await runProgram('mkfifo', [fifo, `${fifo}.done`]);
  const script = `import mmap, sys
file = open(sys.argv[1], 'r+b')
page = mmap.mmap(file.fileno(), 0)
print(flush=True)
while True:
    page[:] = open(sys.argv[2], 'rb').read()
    open(sys.argv[2] + '.done', 'w').close()`;
  const database = spawn(await ensurePython(), ['-c', script, join(volume, 'file'), fifo]);
  t.teardown(() => void database.kill());
  await once(database.stdout, 'data');
  const write = (text: string): string => `printf ${text} > ${fifo}; cat ${fifo}.done`;
  wrapper(`${write('1')}; restic "$@"; ${write('2')}`);
  t.match(await copy('pvc-mapped'), { hasChanged: true });
  wrapper('exec restic "$@"');
  const last = await copy('pvc-mapped', true);
  t.notOk(last.hasChanged);
  t.equal(readFileSync(join(await restore(last, 'pvc-copy'), 'file'), 'utf8'), '2');
});

await t.test('a file that restic could not read counts only if it still exists', async (t) => {
  mkdirSync(join(dir, 'pvc-busy'));
  writeFileSync(join(dir, 'pvc-busy', 'unreadable'), '');
  const unreadAfter = async (...names: readonly string[]): Promise<string | undefined> => {
    const errors = names.map((name) => JSON.stringify({ message_type: 'error', error: {}, item: `pvc-busy/${name}` }));
    wrapper(`restic "$@"; echo '${errors.join('\n')}' >&2; exit 3`);
    return (await copy('pvc-busy')).snapshots[0]?.unread;
  };
  t.equal(await unreadAfter('renamed'), undefined);
  t.equal(await unreadAfter('renamed', 'unreadable'), 'pvc-busy/unreadable');
});
