import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '@naru/component';
import { findLostRange, onlyRanges, rangesOf } from '../spec/address-ranges.ts';
import type { MachineSpec } from '../spec/cluster-spec.ts';
import { files, optionsFiles, type DataDirKind } from '../spec/data-dir-layout.ts';
import { mergeExtraConfig } from '../spec/extra-config.ts';
import { describeJoinedNode, type JoinOptions } from '../spec/joined-node.ts';
import type { MachineList } from '../spec/machines.ts';
import { withoutDefaults } from '../spec/option-rows.ts';
import { defaultOptions, optionTable, type ChosenOptions, type ClusterOptions } from '../spec/options.ts';
import { describeCluster, type ControlPlane } from '../spec/topology.ts';
import { canChangeFamily } from '../spec/validate-options.ts';
import { clusterFileSchema, machinesFileSchema, nodeFileSchema } from './options-file-schema.ts';
import { lastGoodOf, readLastGood, readOptionsFile, writeOptionsFile } from './options-file.ts';

const REMEDY = 'delete it and run `naru up` with the flags that the cluster was created with';

/**
 * Resolves a cluster's options from, in order of precedence, the given flags, cluster.json and the defaults.
 * @throws UsageError if cluster.json is invalid, the directory holds a joined node, or a flag changes an option that is fixed
 * when the cluster is created
 */
export async function resolveOptions(dataDir: string, chosen: ChosenOptions): Promise<ClusterOptions> {
  if (existsSync(join(dataDir, files.joinedNode)))
    throw new UsageError(
      `--data-dir: ${dataDir} belongs to a node that joined a cluster on another host; run this command on the control-plane host`,
    );
  const made: ChosenOptions | undefined = await readOptionsFile(
    join(dataDir, files.cluster),
    clusterFileSchema,
    REMEDY,
  );
  const options = merge(dataDir, chosen, made);
  for (const { flag, option, isFixed } of optionTable) {
    if (isFixed && made !== undefined && made[option] !== options[option])
      throw fixedOptionError(dataDir, flag, made[option] as string);
  }
  const before = made && merge(dataDir, {}, made);
  if (before !== undefined && !canChangeFamily(before, options))
    throw fixedOptionError(dataDir, 'ip-family', before.ipFamily ?? 'ipv4');
  if (before !== undefined && before.cni !== options.cni)
    throw fixedOptionError(dataDir, 'cni', before.cni ?? 'bridge');
  if (before !== undefined && (before.hostNode === true) !== (options.hostNode === true))
    throw fixedOptionError(dataDir, 'host-node', before.hostNode === true);
  return { ...options, machines: await readMachineList(dataDir) };
}

/**
 * Reads the options for `down` and `reset`, falling back to the last good copy if cluster.json is damaged. Undefined if neither
 * is usable.
 */
export async function lastGoodOptions(dataDir: string): Promise<ClusterOptions | undefined> {
  const made = await readLastGood(join(dataDir, files.cluster), clusterFileSchema);
  return made === undefined ? undefined : { ...merge(dataDir, {}, made), machines: await lastGoodMachineList(dataDir) };
}

export function fixedOptionError(dataDir: string, flag: string, value: string | number | boolean): UsageError {
  const how = typeof value === 'boolean' ? `${value ? 'with' : 'without'} it` : `with --${flag} ${value}`;
  return new UsageError(
    `--${flag} cannot be changed: the cluster in ${dataDir} was created ${how}; choose another --data-dir, or delete the cluster with \`naru reset\``,
  );
}

/**
 * Pods, Services and Nodes keep their addresses, so a cluster can only gain the ranges of a second family.
 * @throws UsageError if `options` change a range of `before`
 */
export function withFixedRanges(before: ClusterOptions, options: ClusterOptions): ClusterOptions {
  const [old, now] = [rangesOf(before), rangesOf(options)];
  const lost = findLostRange(old, now);
  if (lost !== undefined) throw fixedOptionError(options.dataDir, lost.flag, old[lost.option] ?? '');
  // The saved spelling stays, so that control-plane machines agree.
  return findLostRange(now, old) === undefined ? { ...options, ...onlyRanges(before) } : options;
}

/** Keeps the options of later releases too. */
function merge(dataDir: string, chosen: ChosenOptions, made: ChosenOptions = {}): ClusterOptions {
  const combine = <T extends object>(saved?: T, given?: T): T | undefined =>
    Object.keys({ ...saved, ...given }).length === 0 ? undefined : ({ ...saved, ...given } as T);
  const given = Object.entries(chosen).filter(([, value]) => value !== undefined);
  const options = {
    // Unchanged options keep their order, so that the file needs no write, which could fail on a full disk.
    ...Object.fromEntries(['dataDir', ...Object.keys(made)].map((name) => [name, undefined])),
    ...defaultOptions,
    ...(process.platform === 'darwin' && { portable: true, runtime: 'hollow', apiservers: 1 }),
    ...(chosen.runtime === 'remote' ? { nodes: 1 } : {}),
    ...(chosen.hostNode === true ? { nodes: 1, runtime: 'containerd' } : {}),
    ...(chosen.nodeGroups && chosen.runtime !== 'containerd' ? { nodes: 0 } : {}),
    ...made,
    ...(chosen.compact === true ? { kv: made.kv ?? 1, apiservers: 1 } : {}),
    ...Object.fromEntries(given.map(([name, value]) => [name, value === '' ? undefined : value])),
    dataDir,
    registries: combine(made.registries, chosen.registries),
    backups: combine(made.backups, chosen.backups),
    extraConfig: mergeExtraConfig(made.extraConfig, chosen.extraConfig),
    launcher: chosen.launcher,
  } as ClusterOptions;
  const named = withoutDefaults(options);
  return named.listen ? named : { ...named, listen: undefined, joinable: undefined };
}

/** The controlPlane of the cluster that `naru up` has saved. @throws UsageError if its options cannot be resolved */
export const savedCluster = async (dataDir: string): Promise<ControlPlane> =>
  describeCluster(await resolveOptions(dataDir, {}));

/** The MachineSpec of a data directory, even if its options are damaged; undefined if it has none. */
export async function lastGoodMachine(dataDir: string): Promise<MachineSpec | undefined> {
  const joined = await lastGoodJoinOptions(dataDir);
  if (joined !== undefined) return describeJoinedNode(joined);
  const options = await lastGoodOptions(dataDir);
  if (options !== undefined) return describeCluster(options);
  // Only the process table identifies the processes then.
  return kindOf(dataDir) && { options: { dataDir }, nodes: { kind: 'process' }, processes: [] };
}

/** The kind of a data directory, judging by the name of its options file. */
export const kindOf = (dataDir: string): DataDirKind | undefined =>
  (['joined-node', 'cluster'] as const).find((kind) => existsSync(join(dataDir, optionsFiles[kind])));

export async function saveOptions({
  machines: _savedApart,
  portable: _detected,
  imageAdvice: _derived,
  ...options
}: ClusterOptions): Promise<void> {
  await writeOptionsFile(join(options.dataDir, files.cluster), options);
}

const NODE_REMEDY =
  'delete it and run `naru join SERVER` again, with a token from `naru token create` and the same flags';

/** Reads node.json; undefined if the directory holds no joined node. @throws UsageError if the file is damaged */
export async function readJoinOptions(dataDir: string): Promise<JoinOptions | undefined> {
  const options = await readOptionsFile(join(dataDir, files.joinedNode), nodeFileSchema, NODE_REMEDY);
  return options === undefined ? undefined : { ...options, dataDir };
}

/** Like `readJoinOptions`, but falls back to the last good copy. */
export async function lastGoodJoinOptions(dataDir: string): Promise<JoinOptions | undefined> {
  const options = await readLastGood(join(dataDir, files.joinedNode), nodeFileSchema);
  return options === undefined ? undefined : { ...options, dataDir };
}

export async function saveJoinOptions(options: JoinOptions): Promise<void> {
  await writeOptionsFile(join(options.dataDir, files.joinedNode), options);
}

const MACHINES_REMEDY =
  'remove this machine with `naru member remove NAME --data-dir DIR` on another one, and join it again with a new token';

/** Undefined if no control-plane token was ever created. @throws UsageError if the file is damaged */
export async function readMachineList(dataDir: string): Promise<MachineList | undefined> {
  const saved = await readOptionsFile(join(dataDir, files.machines), machinesFileSchema, MACHINES_REMEDY);
  return saved && { self: saved.self, others: saved.others };
}

/** Like `readMachineList`, but falls back to the last good copy. */
async function lastGoodMachineList(dataDir: string): Promise<MachineList | undefined> {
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
