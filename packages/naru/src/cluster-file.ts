import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { UsageError, writeDurably } from '@naru/component';
import { readOptionsFile } from './options-file.ts';
import { clusterFileSchema } from './options-file-schema.ts';
import { defaultOptions, files, type ClusterOptions } from './topology.ts';

type Chosen = { readonly [K in keyof Omit<ClusterOptions, 'dataDir'>]?: ClusterOptions[K] | undefined };

/**
 * The options of a data dir's cluster: what was chosen now, else what it was made with, else the defaults. What the data
 * on disk depends on cannot change any more.
 * @throws UsageError
 */
export async function resolveOptions(dataDir: string, chosen: Chosen): Promise<ClusterOptions> {
  if (existsSync(join(dataDir, files.joinedNode)))
    throw new UsageError(`--data-dir: ${dataDir} holds a node that has joined a cluster on another machine`);
  const made = await readOptionsFile(join(dataDir, files.cluster), clusterFileSchema);
  const options = {
    dataDir,
    portBase: chosen.portBase ?? made?.portBase ?? defaultOptions.portBase,
    kv: chosen.kv ?? made?.kv ?? defaultOptions.kv,
    etcd: chosen.etcd ?? made?.etcd,
    apiservers: chosen.apiservers ?? made?.apiservers ?? defaultOptions.apiservers,
    nodes: chosen.nodes ?? made?.nodes ?? defaultOptions.nodes,
    runtime: chosen.runtime ?? made?.runtime ?? defaultOptions.runtime,
    listen: chosen.listen ?? made?.listen,
    joinable: chosen.joinable ?? made?.joinable,
    egress: chosen.egress ?? made?.egress,
    nodeCapacity: chosen.nodeCapacity ?? made?.nodeCapacity,
    legacyTokens: chosen.legacyTokens ?? made?.legacyTokens,
    certificateValidityMs: chosen.certificateValidityMs ?? made?.certificateValidityMs,
    extraConfig: chosen.extraConfig ?? made?.extraConfig,
  };
  for (const [flag, key] of [
    ['port-base', 'portBase'] as const,
    ['kv', 'kv'] as const,
    ['runtime', 'runtime'] as const,
  ]) {
    if (made !== undefined && made[key] !== options[key])
      throw new UsageError(
        `--${flag}: the cluster in ${dataDir} was made with ${made[key]}; choose another --data-dir, or reset it first`,
      );
  }
  return options;
}

export async function saveOptions({ dataDir, ...options }: ClusterOptions): Promise<void> {
  await writeDurably(join(dataDir, files.cluster), `${JSON.stringify(options, undefined, 2)}\n`);
}

/** From its next start on, a cluster that ran on etcd uses its own members. */
export async function useOwnStore(dataDir: string): Promise<void> {
  await saveOptions({ ...(await resolveOptions(dataDir, {})), etcd: undefined });
}
