// Earlier releases, built from the repository's history, for tests that upgrade a running cluster.
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);
const root = join(import.meta.dirname, '..', '..');
const cache = join(root, '.cache', 'programs');

const commits = {
  '3c4077a': '3c4077af2ee43ce23ffc6a71822224bab2d602e5',
  '022c0b7a': '022c0b7a28d491b4c65f33bb3266a2f7502d63a4',
  '65c707a0': '65c707a0231904016dc1a0a75667d557c6c97dcb',
  eb81d06e: 'eb81d06e77a048feffce7116fd6da25808f947c5',
  '5ccc6b48': '5ccc6b483c0cbff0526855b42bdc1395611eedf1',
} as const;

/** Writes the files of a commit to `dir`. A shallow clone lacks the commit, which is then fetched from its origin. */
async function checkOut(commit: string, dir: string): Promise<void> {
  const git = async (cwd: string, ...args: readonly string[]): Promise<string> =>
    (await run('git', args, { cwd })).stdout.trim();
  const source = await git(root, 'cat-file', '-e', commit).then(
    () => root,
    async () => await git(root, 'remote', 'get-url', 'origin'),
  );
  await git(dir, 'init', '--quiet');
  await git(dir, 'fetch', '--quiet', '--depth=1', source, commit);
  await git(dir, 'checkout', '--quiet', commit);
}

/**
 * Installs a release with its locked dependencies into the cache, unless it is there. The first call needs the npm registry.
 *
 * @returns the entry point of its `naru` command, for `node`
 */
export async function ensureRelease(release: keyof typeof commits): Promise<string> {
  const target = join(cache, `naru-${release}`);
  const main = join(target, 'packages', 'naru', 'src', 'main.ts');
  if (existsSync(main)) return main;
  process.stderr.write(`building release ${release} for the tests…\n`);
  await mkdir(cache, { recursive: true });
  const dir = await mkdtemp(`${target}-`);
  try {
    await checkOut(commits[release], dir);
    await run(process.execPath, ['scripts/bootstrap.mjs', 'scripts/bundle.ts'], { cwd: dir });
    await rename(dir, target).catch((error: unknown) => {
      // Another test may have installed it meanwhile.
      if (!existsSync(main)) throw error;
    });
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
  return main;
}
