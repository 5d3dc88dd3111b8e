import { homedir } from 'node:os';
import { isAbsolute, join } from 'node:path';

/** naru's directory in the user's cache. */
export function userCache(env: NodeJS.ProcessEnv): string {
  return join(env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'naru');
}

/** The V8 compile cache directory. It defaults to the user's cache, because the package directory may not be writable. */
export function compileCache(env: NodeJS.ProcessEnv): string {
  return env['NODE_COMPILE_CACHE'] ?? join(userCache(env), 'compile');
}

/** Where this process keeps its own code cache; undefined if it keeps none. */
export function codeCacheDir(env: NodeJS.ProcessEnv): string | undefined {
  if (env['NODE_DISABLE_COMPILE_CACHE'] !== undefined) return undefined;
  try {
    const dir = compileCache(env);
    // An empty HOME would put the cache into the working directory.
    return isAbsolute(dir) || env['NODE_COMPILE_CACHE'] ? dir : undefined;
  } catch {
    // The user has no home directory.
    return undefined;
  }
}
