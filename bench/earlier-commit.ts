import { execFile } from 'node:child_process';
import { existsSync, globSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { componentCommand } from '../packages/naru/src/process/component-command.ts';
import { print } from './machine.ts';

const run = promisify(execFile);
const root = join(import.meta.dirname, '..');

/** Checks out and builds another commit in the cache, unless `commit` is the path of an installed checkout. @returns its root directory */
export async function checkoutOf(commit: string): Promise<string> {
  if (existsSync(join(commit, 'node_modules'))) return resolve(commit);
  const hash = (await run('git', ['rev-parse', '--verify', `${commit}^{commit}`], { cwd: root })).stdout.trim();
  const cwd = join(root, '.cache', 'commits', hash);
  const marker = join(cwd, '.built');
  if (!existsSync(marker)) {
    print(`building ${commit}`);
    await rm(cwd, { recursive: true, force: true });
    await mkdir(cwd, { recursive: true });
    const archive = join(cwd, 'sources.tar');
    await run('git', ['archive', `--output=${archive}`, hash], { cwd: root });
    await run('tar', ['-xf', archive], { cwd });
    await run('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd });
    await run(process.execPath, [join('scripts', 'generate.ts')], { cwd });
    await writeFile(marker, '');
  }
  return cwd;
}

/** As `checkoutOf`, with up-to-date bundles in its `dist`. */
export async function bundledCheckoutOf(commit: string): Promise<string> {
  const cwd = await checkoutOf(commit);
  const script = `await (await import('@naru/bundler')).makeBundles(process.cwd());`;
  await run(process.execPath, ['--input-type=module', '--eval', script], { cwd });
  return cwd;
}

/** The command that runs a component from its bundle. Without `commit`, that is this checkout's. */
export async function commandAtCommit(
  commit: string | undefined,
  component: 'kv-raft' | 'apiserver' | 'ingress',
): Promise<readonly [string, ...string[]]> {
  if (commit === undefined) return (await componentCommand(console.error))(component);
  const cwd = await checkoutOf(commit);
  const [file] = globSync('packages/naru/src/*/component-command.ts', { cwd });
  const script = `
    const { componentCommand } = await import('./${file}');
    console.log(JSON.stringify((await componentCommand(console.error))(process.argv[1])));`;
  const { stdout } = await run(process.execPath, ['--input-type=module', '--eval', script, component], { cwd });
  return JSON.parse(stdout) as [string, ...string[]];
}
