/**
 * Runs a command under a guard, which kills it and its descendants when a pipe from this process closes. That also happens when
 * this process is killed, and it ends the children of a wrapper such as `go run`.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { spawnGuarded } from '@naru/node';
import { windowsCommand, type Environment } from './windows-command.ts';

/**
 * Reads a `WindowsCommand` from stdin, which is also the pipe. Windows has no process groups to kill, and taskkill finds
 * descendants only through living parents, so the guard exits with the command. Its own exit statuses are those of a shell.
 */
const WINDOWS_GUARD = `
const { spawn, spawnSync } = require('node:child_process');
const fail = (message, status) => process.stderr.write(message + '\\n', () => process.exit(status));
process.on('uncaughtException', ({ message }) => fail(message, 126));
require('node:readline').createInterface({ input: process.stdin }).once('line', (line) => {
  const { error, file, args, ...options } = JSON.parse(line);
  if (error) return fail(error, 127);
  const child = spawn(file, args, { ...options, stdio: ['ignore', 1, 2], windowsHide: true });
  child.on('exit', (code) => process.exit(code ?? 1));
  process.stdin.on('close', () => {
    const taskkill = process.env.SystemRoot + '/System32/taskkill.exe';
    spawnSync(taskkill, ['/F', '/T', '/PID', child.pid], { stdio: 'ignore', windowsHide: true });
    child.kill('SIGKILL');
  });
});`;

interface TreeOptions {
  readonly cwd: string | undefined;
  readonly env: Environment;
}

/** The result has the command's output and exit status. */
export function spawnTree(command: readonly string[], { cwd, env }: TreeOptions): ChildProcess {
  if (process.platform !== 'win32') return spawnGuarded(command, { cwd, env, ending: 'kill-group' });
  // Unless it is detached, Windows kills the guard together with this process.
  const guard = spawn(process.execPath, ['-e', WINDOWS_GUARD], {
    cwd,
    env: { ...process.env, NODE_OPTIONS: undefined },
    detached: true,
    windowsHide: true,
  });
  // A guard that has failed reports that by its own events.
  guard.stdin.on('error', () => undefined).write(`${JSON.stringify(windowsCommand(command, cwd ?? '.', env))}\n`);
  return guard;
}

/** Also closes the output, which a daemon that has left the tree would keep open. */
export function killTree(tree: ChildProcess): void {
  for (const stream of tree.stdio) stream?.destroy();
}
