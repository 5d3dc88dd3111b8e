import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '@naru/testkit';

const root = join(import.meta.dirname, '..', '..');

/**
 * Makes a fresh checkout in a home directory, with this one's dependencies, and gives the directory to `owner`.
 * @returns the checkout's path
 */
export async function cloneInto(home: string, owner: number | undefined): Promise<string> {
  const checkout = join(home, 'naru');
  const { stdout } = await runProgram('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
    cwd: root,
  });
  const files = stdout.split('\0').filter((file) => file !== '' && existsSync(join(root, file)));
  await mkdir(checkout, { recursive: true });
  await runProgram('cp', ['--parents', '--no-dereference', '-t', checkout, ...files], { cwd: root });
  if (owner !== undefined) await runProgram('chown', ['-hR', `${owner}:${owner}`, home]);
  // After the chown, which would change the owner of the originals through hard links.
  const copy = async (flags: string): Promise<unknown> =>
    await runProgram('cp', [flags, join(root, 'node_modules'), join(checkout, 'node_modules')], { timeoutMs: 300_000 });
  await copy('-alT').catch(async () => await copy('-aT'));
  return checkout;
}
