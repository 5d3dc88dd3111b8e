import { runProgram } from '@naru/node/run-program';

/** The commit checked out at `root`, with `-dirty` if a tracked file is modified; '' unless `root` is the top of a git checkout. */
export async function commitOf(root: string): Promise<string> {
  // Git must not take another repository from a parent directory or from a hook's environment.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_')));
  // Without optional locks, git does not rewrite the index, which under sudo would then belong to root.
  const args = [
    '--git-dir=.git',
    '--no-optional-locks',
    'status',
    '--porcelain=v2',
    '--branch',
    '--untracked-files=no',
  ];
  const { stdout } = await runProgram('git', args, { cwd: root, env }).catch(() => ({ stdout: '' }));
  const [, commit] = /^# branch\.oid (\w+)$/mu.exec(stdout) ?? [];
  if (commit === undefined) return '';
  return /^[^#\n]/mu.test(stdout) ? `${commit}-dirty` : commit;
}
