import { runProgram } from '@naru/component/run-bundle';
import { codeCacheDir } from './base/user-cache.ts';

/** Runs the CLI's bundle. Most commands are short, so even the shortest saves the code cache, by default in the user's cache. */
export function runBundle(name: string, digest: string, meta: ImportMeta): void {
  runProgram({ name, digest, meta }, { dir: codeCacheDir(process.env), workedMs: 0 });
}
