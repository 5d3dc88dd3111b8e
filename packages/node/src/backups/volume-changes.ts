/** Tells whether volumes have changed while they were copied. If not, the copy shows one moment, like the disk after a crash. */
import { BULK_TIMEOUT_MS, runProgram, type ProgramError } from '../run-program.ts';
import type { Tools } from './restic.ts';

/** The kernel's file times lag behind the clock by up to one tick. */
const TICK_MS = 20;

/**
 * Call it before the copy, and the result after it. With `marksFiles`, that also updates the ctime of each changed file, because
 * restic skips a file whose times it has seen, and a write to a dirty page of a mapped file leaves them as they are.
 * @param options.isPaused whether the volumes' pods are paused
 */
export async function watchChanges(
  paths: readonly string[],
  { isPaused, marksFiles = false }: { readonly isPaused: boolean; readonly marksFiles?: boolean },
  { path, launcher = [], signal }: Omit<Tools, 'cacheDir'>,
): Promise<() => Promise<boolean>> {
  const run = async (...words: readonly string[]): Promise<string> => {
    const [program = '', ...args] = [...launcher, ...words];
    return (await runProgram(program, args, { env: { PATH: path }, signal, timeoutMs: BULK_TIMEOUT_MS })).stdout;
  };
  const sinceMs = Date.now() + (isPaused ? 1 : -TICK_MS);
  // Afterwards no page is dirty, so the first write to a mapped file updates its times too. A pause needs that only for the next backup.
  const synced = run('sync', '--file-system', ...paths);
  if (isPaused) void synced.catch(() => undefined);
  else await synced;
  const then = marksFiles ? ['-type', 'f', '-exec', 'touch', '-a', '-c', '-h', '{}', '+'] : ['-quit'];
  return async () =>
    await run('find', ...paths, '-newerct', `@${sinceMs / 1000}`, '-printf', '.', ...then).then(
      (found) => found !== '',
      (error: ProgramError) => {
        // A file has vanished under find.
        if (error.code === 1) return true;
        throw error;
      },
    );
}
