import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { shellWord, writeDurablySync } from '@naru/component';
import { parseProcessStat } from '@naru/node/processes';
import type { ContainerConfig, PodSandboxConfig } from '../../runtime-service.ts';
import type { ProcessIdentity } from './proc-stat.ts';

/** A sandbox on disk: `sandboxes/ID.json`. */
export interface SandboxRecord {
  readonly id: string;
  readonly config: PodSandboxConfig;
  readonly createdAt: number;
  readonly ip: string;
  readonly stopped: boolean;
  /** The `pidNamespaceId` at creation. If the current one differs, none of the sandbox's processes are left. */
  readonly bootId?: string;
}

/** A container on disk: `containers/ID/container.json`. Its pid, exit status and output are separate files in that directory. */
export interface ContainerRecord {
  readonly id: string;
  readonly podSandboxId: string;
  readonly config: ContainerConfig;
  readonly createdAt: number;
  readonly logPath: string;
  /** The environment of the main process, which exec also uses. */
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string;
  readonly podUid: string;
  /** The `pidNamespaceId` in which the recorded pid is valid. Set before the shim is started. */
  readonly bootId?: string;
  /** Set if the container failed to start. */
  readonly failure?: { readonly message: string; readonly at: number };
  /** When the container was found to have exited without leaving an exit status. */
  readonly lostAt?: number;
}

/**
 * Writes a record without fsync, to keep container starts fast. A power loss also kills the containers, and damaged records are
 * dropped.
 */
export function writeJson(path: string, value: unknown): void {
  writeDurablySync(path, JSON.stringify(value), { mode: 0o600, fsync: false, createDirectory: false });
}

export function readJson(path: string): unknown {
  return JSON.parse(readFileSync(path, 'utf8'));
}

/** Reads a one-line file written by the shim, with its mtime; undefined until the line is complete. */
function readLine(path: string): { readonly line: string; readonly timeMs: number } | undefined {
  try {
    const text = readFileSync(path, 'latin1');
    return text.endsWith('\n') ? { line: text.trimEnd(), timeMs: statSync(path).mtimeMs } : undefined;
  } catch {
    return undefined;
  }
}

export function readStarted(dir: string): { readonly identity: ProcessIdentity; readonly at: number } | undefined {
  const read = readLine(join(dir, 'pid'));
  const stat = read === undefined ? undefined : parseProcessStat(read.line);
  return read === undefined || stat === undefined
    ? undefined
    : { identity: { pid: stat.pid, startTicks: stat.startTicks }, at: read.timeMs };
}

export function readExit(dir: string): { readonly exitCode: number; readonly at: number } | undefined {
  const read = readLine(join(dir, 'exit'));
  return read === undefined || !/^\d+$/u.test(read.line) ? undefined : { exitCode: Number(read.line), at: read.timeMs };
}

/**
 * Generates the script that becomes the container's main process. It writes its pid file, changes to the working directory, and
 * execs the program with exactly the container's environment. `env` treats arguments that contain `=` as variables, up to the
 * program's name.
 */
export function runScript(record: Pick<ContainerRecord, 'env' | 'cwd' | 'config'>, argv: readonly string[]): string {
  const env = Object.entries(record.env).map(([key, value]) => shellWord(`${key}=${value}`));
  return [
    'umask 022',
    'read -r stat </proc/$$/stat',
    String.raw`printf '%s\n' "$stat" >pid`,
    ...(record.config.tty === true ? ['tty >tty', 'stty sane 2>/dev/null'] : []),
    `cd ${shellWord(record.cwd)} || exit 128`,
    `exec /usr/bin/env -i ${[...env, ...argv.map(shellWord)].join(' ')}`,
    '',
  ].join('\n');
}
