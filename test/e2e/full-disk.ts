import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '@naru/testkit';

/** Fills the small file system that is mounted at `disk`, until the result is disposed. */
export async function fillDisk(disk: string): Promise<AsyncDisposable> {
  const filler = join(disk, 'filler');
  await runProgram('dd', ['if=/dev/zero', `of=${filler}`, 'bs=1M', 'count=1024'], { allowFailure: true });
  return { [Symbol.asyncDispose]: async () => await rm(filler) };
}
