import { subscribe } from 'node:diagnostics_channel';
import { compileBundle } from '@naru/component/code-cache';
import { codeCacheDir } from '../base/user-cache.ts';

/** The diagnostics channel on which the worker tells its launcher that an embedded cluster has started. */
export const STARTED_CHANNEL = 'naru:cluster:started';

/** Runs the worker's bundle. Unlike a program's, it sets no V8 flags, and saves its code cache as soon as a cluster has started. */
export function runBundle(name: string, digest: string, meta: ImportMeta): void {
  const dir = codeCacheDir(process.env);
  const { run, save } = compileBundle({ name, digest, meta }, dir === undefined ? undefined : { dir, isPrivate: true });
  if (save !== undefined) subscribe(STARTED_CHANNEL, () => void setImmediate(save));
  run();
}
