/** machines.json: the control plane's machines, as this one last saw them. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { files } from '../spec/data-dir-layout.ts';
import type { MachineList } from '../spec/machines.ts';
import { machinesFileSchema } from './options-file-schema.ts';
import { lastGoodOf, readLastGood, readOptionsFile, writeOptionsFile } from './options-file.ts';

const MACHINES_REMEDY =
  'remove this machine with `naru member remove NAME --data-dir DIR` on another one, and join it again with a new token';

/** Undefined if no control-plane token was ever created. @throws UsageError if the file is damaged */
export async function readMachineList(dataDir: string): Promise<MachineList | undefined> {
  const saved = await readOptionsFile(join(dataDir, files.machines), machinesFileSchema, MACHINES_REMEDY);
  return saved && { self: saved.self, others: saved.others };
}

/** Like `readMachineList`, but falls back to the last good copy. */
export async function lastGoodMachineList(dataDir: string): Promise<MachineList | undefined> {
  const saved = await readLastGood(join(dataDir, files.machines), machinesFileSchema);
  return saved && { self: saved.self, others: saved.others };
}

export async function saveMachineList(dataDir: string, list: MachineList): Promise<void> {
  const saved = { dataDir, ...list };
  await writeOptionsFile(join(dataDir, files.machines), saved);
}

/** Makes this machine the only one of its control plane, as a restored store requires. */
export async function forgetMachines(dataDir: string): Promise<void> {
  for (const name of [files.apiServers, files.storeServers, files.machines, lastGoodOf(files.machines)])
    await rm(join(dataDir, name), { force: true });
}
