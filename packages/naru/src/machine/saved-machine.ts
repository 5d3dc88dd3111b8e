/** Reads the machine of a data directory, and saves it. */
import { join } from 'node:path';
import { files } from '../spec/data-dir-layout.ts';
import { defaultOptions } from '../spec/options.ts';
import { kindOf } from '../state/data-dir.ts';
import { writeOptionsFile } from '../state/options-file.ts';
import { describeCluster, describeWorker, savedOptionsOf } from './describe-machine.ts';
import type { Machine, ControlPlane, Worker } from './machine.ts';
import { lastGoodJoinOptions, lastGoodOptions, readJoinOptions, resolveOptions, saveOptions } from './saved-options.ts';

/** The cluster that `naru up` has saved, or else the default one. @throws UsageError if its options cannot be resolved */
export const savedCluster = async (dataDir: string): Promise<ControlPlane> =>
  describeCluster(await resolveOptions(dataDir, {}));

/** Undefined if the directory holds no worker. @throws UsageError if its options are damaged */
export async function savedWorker(dataDir: string): Promise<Worker | undefined> {
  const options = await readJoinOptions(dataDir);
  return options && describeWorker(options);
}

export const savedMachine = async (dataDir: string): Promise<Machine> =>
  (await savedWorker(dataDir)) ?? (await savedCluster(dataDir));

/** Falls back to the last good copy of the options, as `down` and `reset` must. Undefined if neither is usable. */
export async function lastGoodCluster(dataDir: string): Promise<ControlPlane | undefined> {
  const options = await lastGoodOptions(dataDir);
  return options && describeCluster(options);
}

/** The machine of a data directory, even if its options are damaged; undefined if it has none. */
export async function lastGoodMachine(dataDir: string): Promise<Machine | undefined> {
  const joined = await lastGoodJoinOptions(dataDir);
  const known = joined ? describeWorker(joined) : await lastGoodCluster(dataDir);
  // Without options, only the process table identifies the processes.
  return known ?? (kindOf(dataDir) && { ...describeCluster({ ...defaultOptions, dataDir }), processes: [] });
}

export async function saveMachine(machine: Machine): Promise<void> {
  if (machine.hasControlPlane) await saveOptions(savedOptionsOf(machine));
  else await writeOptionsFile(join(machine.options.dataDir, files.joinedNode), machine.options);
}
