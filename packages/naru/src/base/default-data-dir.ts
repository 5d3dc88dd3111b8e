/** The data directory of a command without --data-dir. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';

export const DATA_DIR_VARIABLE = 'NARU_DATA_DIR';
export const SERVER_DATA_DIR = '/var/lib/naru';
const LOCAL_DATA_DIR = '.naru';

/** These commands delete or replace a cluster's files without confirmation. In a wrong directory, they must not find the server's. */
const destructive: ReadonlySet<string> = new Set(['reset', 'pki']);

/** Whether the machine has a server's data directory, and the working directory has none. */
export const hasOnlyServerDataDir = (cwd: string): boolean =>
  !existsSync(resolve(cwd, LOCAL_DATA_DIR)) && existsSync(SERVER_DATA_DIR);

/** The data directory of `naru COMMAND` if neither a flag nor the environment names one. */
export function defaultDataDir(command: string, cwd: string): string {
  const findsServer = process.geteuid?.() === 0 && !destructive.has(command) && hasOnlyServerDataDir(cwd);
  return command === 'server' || findsServer ? SERVER_DATA_DIR : resolve(cwd, LOCAL_DATA_DIR);
}
