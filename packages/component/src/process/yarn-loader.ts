import { spawnSync } from 'node:child_process';

/** Removes the options that Yarn Plug'n'Play adds to NODE_OPTIONS. Yarn quotes a path that has spaces. */
function withoutLoader(options: string): string {
  const words: readonly string[] = options.match(/"[^"]*"|\S+/gu) ?? [];
  const isLoader = (word = ''): boolean => /^[^-].*\.pnp\.(?:cjs|loader\.mjs)"?$/u.test(word);
  return words.filter((word, i) => !isLoader(word) && !isLoader(words[i + 1])).join(' ');
}

/**
 * Under Yarn Plug'n'Play, starts this program again without Yarn's loader, and does not return. The loader replaces `node:fs`
 * with a version whose file handles cannot be synced or disposed of, and a bundle does not need it.
 */
export function restartWithoutYarnLoader(own: NodeJS.ProcessEnv): void {
  if (process.versions['pnp'] === undefined) return;
  const options = own['NODE_OPTIONS'] ?? '';
  const env = { ...own, NODE_OPTIONS: withoutLoader(options) };
  if (env.NODE_OPTIONS === options) return;
  const args = [...process.execArgv, ...process.argv.slice(1)];
  if (process.platform !== 'win32') process.execve?.(process.execPath, [process.execPath, ...args], env);
  // Windows cannot replace a process. Its console sends Ctrl-C to the child too.
  process.on('SIGINT', () => undefined);
  process.exit(spawnSync(process.execPath, args, { env, stdio: 'inherit' }).status ?? 1);
}
