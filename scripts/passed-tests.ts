// Remembers which test files have passed, for `npm test -- --resume`. A result holds only for the code and the settings of its run.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** The commit at `root`, followed by a digest of the uncommitted changes if there are any; undefined outside a git checkout. */
export function revisionOf(root: string): string | undefined {
  const git = (...args: readonly string[]): string =>
    execFileSync('git', ['--git-dir=.git', '--no-optional-locks', ...args], {
      cwd: root,
      encoding: 'utf8',
      maxBuffer: Infinity,
      stdio: ['ignore', 'pipe', 'ignore'],
    });
  try {
    const commit = git('rev-parse', '--short=12', 'HEAD').trim();
    const changes = git('status', '--porcelain', '-z', '--no-renames', '--untracked-files=all')
      .split('\0')
      .slice(0, -1);
    if (changes.length === 0) return commit;
    const hash = createHash('sha256');
    for (const path of changes.map((line) => line.slice('XY '.length)).toSorted()) {
      const file = join(root, path);
      hash.update(`${path}\0`).update(statSync(file, { throwIfNoEntry: false })?.isFile() ? readFileSync(file) : '\0');
    }
    return `${commit} with changes ${hash.digest('hex').slice(0, 8)}`;
  } catch {
    return undefined;
  }
}

/** A directory with one file for each test file that passed when it last ran. Its content is the key of that run. */
export class PassedTests {
  readonly #dir: string;
  readonly #key: string;

  constructor(dir: string, key: string) {
    this.#dir = dir;
    this.#key = key;
  }

  #markerOf(path: string): string {
    return join(this.#dir, encodeURIComponent(path));
  }

  has(path: string): boolean {
    const marker = this.#markerOf(path);
    return existsSync(marker) && readFileSync(marker, 'utf8') === this.#key;
  }

  add(path: string): void {
    mkdirSync(this.#dir, { recursive: true });
    writeFileSync(this.#markerOf(path), this.#key);
  }

  delete(path: string): void {
    rmSync(this.#markerOf(path), { force: true });
  }
}
