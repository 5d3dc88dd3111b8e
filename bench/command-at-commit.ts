import { execFile } from 'node:child_process';
import { globSync } from 'node:fs';
import { promisify } from 'node:util';
import { componentCommand } from '../packages/naru/src/host/processes/component-command.ts';
import { checkoutOf } from '../scripts/earlier-commit.ts';

const run = promisify(execFile);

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
