import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '@naru/component';
import { files } from '../spec/data-dir-layout.ts';
import { mergeExtraConfig } from '../spec/extra-config.ts';
import type { JoinOptions } from '../spec/joined-node.ts';
import type { MachineList } from '../spec/machines.ts';
import { defaultOptions, type ClusterOptions } from '../spec/options.ts';
import { clusterFileSchema, machinesFileSchema, nodeFileSchema } from './options-file-schema.ts';
import { lastGoodOf, readLastGood, readOptionsFile, writeOptionsFile } from './options-file.ts';

type Chosen = { readonly [K in keyof Omit<ClusterOptions, 'dataDir'>]?: ClusterOptions[K] | undefined };

const REMEDY = 'delete it and run `naru up` with the flags that the cluster was created with';

/**
 * Resolves a cluster's options from, in order of precedence, the given flags, cluster.json and the defaults.
 * @throws UsageError if cluster.json is invalid, the directory holds a joined node, or a flag changes an option that is fixed
 * when the cluster is created
 */
export async function resolveOptions(dataDir: string, chosen: Chosen): Promise<ClusterOptions> {
  if (existsSync(join(dataDir, files.joinedNode)))
    throw new UsageError(
      `--data-dir: ${dataDir} belongs to a node that joined a cluster on another host; run this command on the control-plane host`,
    );
  const made = await readOptionsFile(join(dataDir, files.cluster), clusterFileSchema, REMEDY);
  const options = merge(dataDir, chosen, made);
  for (const [flag, key] of [
    ['port-base', 'portBase'] as const,
    ['kv', 'kv'] as const,
    ['runtime', 'runtime'] as const,
  ]) {
    if (made !== undefined && made[key] !== options[key])
      throw new UsageError(
        `--${flag} cannot be changed: the cluster in ${dataDir} was created with --${flag} ${made[key]}; choose another --data-dir, or delete the cluster with \`naru reset\``,
      );
  }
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

function merge(dataDir: string, chosen: Chosen, made: Chosen | undefined): ClusterOptions {
  const registries = { ...made?.registries, ...chosen.registries };
  const backups = { ...made?.backups, ...chosen.backups };
  const replicas = chosen.compact === true ? 1 : undefined;
  // An empty value removes an option.
  const listen = (chosen.listen ?? made?.listen) || undefined;
  return {
    // Keeps the options of later releases.
    ...made,
    dataDir,
    portBase: chosen.portBase ?? made?.portBase ?? defaultOptions.portBase,
    kv: chosen.kv ?? made?.kv ?? replicas ?? defaultOptions.kv,
    etcd: chosen.etcd ?? made?.etcd,
    apiservers: chosen.apiservers ?? replicas ?? made?.apiservers ?? defaultOptions.apiservers,
    compact: chosen.compact ?? made?.compact,
    nodes: chosen.nodes ?? made?.nodes ?? (chosen.runtime === 'remote' ? 1 : defaultOptions.nodes),
    runtime: chosen.runtime ?? made?.runtime ?? defaultOptions.runtime,
    listen,
    joinable: listen === undefined ? undefined : (chosen.joinable ?? made?.joinable),
    loadBalancerPool: chosen.loadBalancerPool ?? made?.loadBalancerPool,
    egress: chosen.egress ?? made?.egress,
    registries: Object.keys(registries).length === 0 ? undefined : registries,
    backups: Object.keys(backups).length === 0 ? undefined : backups,
    nodeCapacity: (chosen.nodeCapacity ?? made?.nodeCapacity) || undefined,
    legacyTokens: chosen.legacyTokens ?? made?.legacyTokens,
    certificateValidityMs: chosen.certificateValidityMs ?? made?.certificateValidityMs,
    extraConfig: mergeExtraConfig(made?.extraConfig, chosen.extraConfig),
    launcher: chosen.launcher,
  };
}

export async function saveOptions({ machines: _savedApart, ...options }: ClusterOptions): Promise<void> {
  await writeOptionsFile(join(options.dataDir, files.cluster), options);
}

const NODE_REMEDY =
  'delete it and run `naru join SERVER` again, with a token from `naru token create` and the same flags';

/** Reads node.json; undefined if the directory holds no joined node. @throws UsageError if the file is damaged */
export async function readJoinOptions(dataDir: string): Promise<JoinOptions | undefined> {
  const options = await readOptionsFile(join(dataDir, files.joinedNode), nodeFileSchema, NODE_REMEDY);
  return options === undefined ? undefined : { ...options, dataDir };
}

/**
 * Reads the options for `down` and `reset`, falling back to the last good copy if node.json is damaged. Undefined if neither is
 * usable.
 */
export async function lastGoodJoinOptions(dataDir: string): Promise<JoinOptions | undefined> {
  const options = await readLastGood(join(dataDir, files.joinedNode), nodeFileSchema);
  return options === undefined ? undefined : { ...options, dataDir };
}

export async function saveJoinOptions(options: JoinOptions): Promise<void> {
  await writeOptionsFile(join(options.dataDir, files.joinedNode), options);
}

const MACHINES_REMEDY =
  'remove this machine with `naru member remove NAME --data-dir DIR` on another one, run `naru reset`, and join it again';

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
