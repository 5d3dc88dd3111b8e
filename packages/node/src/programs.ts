/** Finds the host's programs. */
import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import { succeeds } from '@naru/api/attempt';

/** Searches `path`, a PATH-style directory list. */
export function findProgram(name: string, path: string): string | undefined {
  return path
    .split(delimiter)
    .map((dir) => join(dir, name))
    .find((file) => {
      return succeeds(() => accessSync(file, constants.X_OK));
    });
}

export const hasProgram = (name: string, path: string): boolean => findProgram(name, path) !== undefined;

/** Adds the directories of nft, iptables, sysctl and runc, which Debian puts only on root's PATH. */
export function withSystemPath(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const dirs = [...(env['PATH'] ?? '').split(delimiter), '/usr/local/sbin', '/usr/sbin', '/sbin'];
  return { ...env, PATH: [...new Set(dirs)].filter((each) => each !== '').join(delimiter) };
}
