// Builds releases and other commits from the repository's history, for the tests of upgrades and for benchmarks.
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { releases, type Version } from './releases.ts';

const run = promisify(execFile);
const root = join(import.meta.dirname, '..');
const cache = join(root, '.cache', 'commits');

const git = async (cwd: string, ...args: readonly string[]): Promise<string> =>
  (await run('git', args, { cwd })).stdout.trim();

/** Writes the files of a commit to `dir`. A shallow clone lacks the commit, which is then fetched from its origin. */
async function checkOut(commit: string, dir: string): Promise<void> {
  const source = await git(root, 'cat-file', '-e', commit).then(
    () => root,
    async () => await git(root, 'remote', 'get-url', 'origin'),
  );
  await git(dir, 'init', '--quiet');
  await git(dir, 'fetch', '--quiet', '--depth=1', source, commit);
  await git(dir, 'checkout', '--quiet', commit);
}

/**
 * Installs and bundles another commit in the cache, unless it is there. The first call needs the npm registry.
 *
 * @param name a release's version, a git revision, or the path of an installed checkout
 * @returns the root directory of the checkout
 */
export async function checkoutOf(name: string): Promise<string> {
  if (existsSync(join(name, 'node_modules'))) return resolve(name);
  const commit =
    releases.find(({ version }) => version === name)?.commit ??
    (await git(root, 'rev-parse', '--verify', `${name}^{commit}`));
  const target = join(cache, `naru-${commit}`);
  if (existsSync(target)) return target;
  process.stderr.write(`building ${name}…\n`);
  await mkdir(cache, { recursive: true });
  const dir = await mkdtemp(`${target}-`);
  try {
    await checkOut(commit, dir);
    await run(process.execPath, ['scripts/bootstrap.mjs', 'scripts/bundle.ts'], { cwd: dir });
    await rename(dir, target).catch((error: unknown) => {
      // Another process may have built it meanwhile.
      if (!existsSync(target)) throw error;
    });
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
  return target;
}

/** @returns the entry point of a release's `naru` command, for `node` */
export async function ensureRelease(version: Version): Promise<string> {
  return join(await checkoutOf(version), 'packages', 'naru', 'src', 'main.ts');
}
