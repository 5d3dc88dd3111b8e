import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { commitOf, expireBundlesOfOtherCommit } from '../src/index.ts';

/** A git repository with one commit of the file `tracked`. `commit` adds another, and returns its ID. */
async function repository(t: Test): Promise<{ root: string; commit: () => string }> {
  const root = await mkdtemp(join(tmpdir(), 'naru-commit-'));
  t.teardown(async () => await rm(root, { recursive: true }));
  const git = (...args: readonly string[]): string =>
    execFileSync('git', ['-c', 'user.name=Ann', '-c', 'user.email=ann@example.com', ...args], {
      cwd: root,
      env: { PATH: process.env['PATH'] },
      encoding: 'utf8',
      stdio: 'pipe',
    }).trim();
  const commit = (): string => {
    git('commit', '--allow-empty', '--message=change');
    return git('rev-parse', 'HEAD');
  };
  git('init');
  await writeFile(join(root, 'tracked'), 'one');
  git('add', 'tracked');
  commit();
  return { root, commit };
}

await t.test('the commit of a checkout is dirty once a tracked file is modified', async (t) => {
  const { root, commit } = await repository(t);
  const head = commit();
  await writeFile(join(root, 'untracked'), '');
  t.equal(await commitOf(root), head);
  await writeFile(join(root, 'tracked'), 'changed');
  t.equal(await commitOf(root), `${head}-dirty`);
});

await t.test('sources inside another repository have no commit', async (t) => {
  const sources = join((await repository(t)).root, 'vendor', 'naru');
  await mkdir(sources, { recursive: true });
  t.equal(await commitOf(sources), '');
  await mkdir(join(sources, '.git'));
  t.equal(await commitOf(sources), '', 'an empty .git directory gives no commit either');
});

await t.test('bundles are outdated for packing once they name another commit', async (t) => {
  const { root, commit } = await repository(t);
  const inputs = join(root, 'dist', 'inputs.json');
  await mkdir(join(root, 'dist'));
  await writeFile(inputs, '{}');
  await writeFile(join(root, 'dist', 'commit.txt'), commit());
  await expireBundlesOfOtherCommit(root);
  t.ok(existsSync(inputs));
  commit();
  await expireBundlesOfOtherCommit(root);
  t.notOk(existsSync(inputs));
});
