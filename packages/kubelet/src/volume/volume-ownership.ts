import { chmodSync, lchownSync, lstatSync, readdirSync } from 'node:fs';
import { join } from 'node:path';

/** What a pod's fsGroup may do with a file besides what its mode says, as upstream. */
export const groupModes = { readOnly: 0o440, readWrite: 0o660 } as const;
/** New files in a folder belong to its group, which may enter it. */
const FOLDER_MODE = 0o2110;

/** Makes a volume's files the group's: its fsGroup. Links stay as they are; what they lead to is not of the volume. */
export function giveToGroup(path: string, gid: number, { readOnly }: { readonly readOnly: boolean }): void {
  const stat = lstatSync(path);
  lchownSync(path, stat.uid, gid);
  if (stat.isSymbolicLink()) return;
  const mode = readOnly ? groupModes.readOnly : groupModes.readWrite;
  chmodSync(path, (stat.mode & 0o7777) | mode | (stat.isDirectory() ? FOLDER_MODE : 0));
  if (stat.isDirectory()) for (const entry of readdirSync(path)) giveToGroup(join(path, entry), gid, { readOnly });
}

/** Whether the top of a volume is the group's already, which then stands for all of it (fsGroupChangePolicy OnRootMismatch). */
export function belongsToGroup(path: string, gid: number): boolean {
  const { gid: present, mode } = lstatSync(path);
  const wanted = groupModes.readWrite | FOLDER_MODE;
  return present === gid && (mode & wanted) === wanted;
}
