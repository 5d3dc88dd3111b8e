/** Takes a backup that is only the store's snapshot. */
import { createReadStream } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import type { CommandContext } from '../base/terminal.ts';
import { replaceFile, takeSnapshot, withTemporaryFile, type BackupTarget } from '../store/take-backup.ts';
import { describeLackingClaims, inspectSnapshot } from './snapshot-contents.ts';

/** @throws RefusedError */
export async function takePlainBackup(options: BackupTarget, context: CommandContext): Promise<void> {
  const take = async (file: string): Promise<readonly string[]> => {
    await takeSnapshot({ ...options, file }, context);
    return describeLackingClaims(await inspectSnapshot(file, options.controlPlane), []);
  };
  const lacking = await (options.file === undefined
    ? withTemporaryFile(context, async (file) => {
        const lines = await take(file);
        await pipeline(createReadStream(file), context.stdout, { end: false });
        return lines;
      })
    : replaceFile(options.file, take));
  for (const line of lacking) context.remark(line);
}
