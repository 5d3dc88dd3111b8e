import { homedir } from 'node:os';
import { join } from 'node:path';

/** naru's directory in the user's cache. */
export function userCache(env: NodeJS.ProcessEnv): string {
  return join(env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'naru');
}

/** The V8 compile cache directory. It defaults to the user's cache, because the package directory may not be writable. */
export function compileCache(env: NodeJS.ProcessEnv): string {
  return env['NODE_COMPILE_CACHE'] ?? join(userCache(env), 'compile');
}
