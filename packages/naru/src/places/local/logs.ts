import { open, stat, type FileHandle } from 'node:fs/promises';
import { UsageError } from '@naru/component';
import { pause } from '@naru/component/poll';
import type { CommandContext } from '../../base/terminal.ts';
import { logFileOf } from '../../state/log-files.ts';

const FOLLOW_POLL_MS = 200;
const CHUNK_BYTES = 64 * 1024;

/** Prints the complete lines from `offset` to the end of the file. @returns the new offset */
async function printFrom(file: FileHandle, offset: number, print: (line: string) => void): Promise<number> {
  const buffer = Buffer.alloc(CHUNK_BYTES);
  let rest = '';
  let at = offset;
  for (;;) {
    const { bytesRead } = await file.read(buffer, 0, CHUNK_BYTES, at);
    if (bytesRead === 0) break;
    at += bytesRead;
    const lines = (rest + buffer.toString('utf8', 0, bytesRead)).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) print(line);
  }
  return at - Buffer.byteLength(rest);
}

export async function logs(
  name: string,
  { follows }: { readonly follows: boolean },
  context: CommandContext,
): Promise<void> {
  const { dataDir } = context;
  const path = logFileOf(dataDir, name);
  await using file = await open(path).catch(() => {
    throw new UsageError(`no log found for ${name} in ${dataDir}; \`naru status\` lists the process names`);
  });
  let offset = await printFrom(file, 0, context.print);
  if (!follows) return;
  while (!context.signal.aborted) {
    await pause(FOLLOW_POLL_MS, context.signal);
    // The supervisor truncates a log that grew too long.
    if ((await stat(path)).size < offset) offset = 0;
    offset = await printFrom(file, offset, context.print);
  }
}
