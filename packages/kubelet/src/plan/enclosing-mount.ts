import { dirname } from 'node:path';

/** The innermost of `mounts` that is strictly above `path`. Paths are absolute and normalized. A mount at `/` does not count. */
export function enclosingMount<T>(mounts: ReadonlyMap<string, T>, path: string): readonly [string, T] | undefined {
  for (let parent = dirname(path); parent !== dirname(parent); parent = dirname(parent)) {
    const mount = mounts.get(parent);
    if (mount !== undefined) return [parent, mount];
  }
  return undefined;
}
