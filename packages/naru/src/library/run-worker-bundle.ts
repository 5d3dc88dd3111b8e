import { subscribe } from 'node:diagnostics_channel';
import { isAbsolute } from 'node:path';
import { compileBundle, type CodeCacheOptions } from '@naru/component/code-cache';
import { compileCache } from '../base/user-cache.ts';

/** The diagnostics channel on which the worker tells its launcher that an embedded cluster has started. */
export const STARTED_CHANNEL = 'naru:cluster:started';

function cacheOptions(): CodeCacheOptions | undefined {
  if (process.env['NODE_DISABLE_COMPILE_CACHE'] !== undefined) return undefined;
  try {
    const dir = compileCache(process.env);
    // An empty HOME would put the cache into the working directory.
    return isAbsolute(dir) || process.env['NODE_COMPILE_CACHE'] ? { dir, isPrivate: true } : undefined;
  } catch {
    // The user has no home directory.
    return undefined;
  }
}

/** Runs the worker's bundle. Unlike a program's, it sets no V8 flags, and saves its code cache as soon as a cluster has started. */
export function runBundle(name: string, digest: string, meta: ImportMeta): void {
  const { run, save } = compileBundle({ name, digest, meta }, cacheOptions());
  if (save !== undefined) subscribe(STARTED_CHANNEL, () => void setImmediate(save));
  run();
}
