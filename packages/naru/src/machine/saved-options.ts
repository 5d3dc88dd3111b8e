/** cluster.json and node.json, with the options that select a kind of machine. Only this directory may import this file. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { UsageError } from '@naru/component';
import type { LauncherSettings } from '../base/launcher-settings.ts';
import type { NodeIdentity } from '../nodes/nodes.ts';
import type { CgroupSource } from '../host/delegated-cgroup.ts';
import { files } from '../spec/data-dir-layout.ts';
import { mergeExtraConfig } from '../spec/extra-config.ts';
import type { HostRuntime } from '../spec/host-runtime.ts';
import type { JoinOptions } from '../spec/join-options.ts';
import { withoutDefaults } from '../spec/option-rows.ts';
import {
  defaultOptions,
  optionTable,
  type ChosenOptions,
  type ClusterOptions,
  type Optional,
  type OptionRow,
} from '../spec/options.ts';
import { fixedOptionError, type FixedValue } from '../spec/problems.ts';
import { lastGoodMachineList, readMachineList } from '../state/machine-list-file.ts';
import { clusterFileSchema, nodeFileSchema } from '../state/options-file-schema.ts';
import { readLastGood, readOptionsFile, writeOptionsFile } from '../state/options-file.ts';

export interface SavedOptions extends ClusterOptions {
  readonly runtime: NonNullable<ChosenOptions['runtime']>;
  readonly hostNode?: boolean | undefined;
  /** Set with `hostNode`, and on a machine that `naru join --control-plane` has added. */
  readonly machine?: NodeIdentity | undefined;
  /** Set if `runtime` is `remote`. */
  readonly hostRuntime?: HostRuntime | undefined;
  /** Set if container nodes run without root, in a user namespace. `cgroups` is decided at each start. */
  readonly rootless?: { readonly cgroups: CgroupSource } | undefined;
  /** Set in the container of `naru up --runtime docker`, at each start. */
  readonly launcher?: LauncherSettings | undefined;
  /** Set on macOS, and never saved. */
  readonly portable?: boolean | undefined;
}

export interface SavedJoinOptions extends JoinOptions {
  /** Default: naru starts its own containerd. */
  readonly hostRuntime?: HostRuntime | undefined;
}

type Given = Optional<SavedOptions>;

const REMEDY = 'delete it and run `naru up` with the flags that the cluster was created with';

/**
 * Resolves a cluster's options from, in order of precedence, the given flags, cluster.json and the defaults.
 * @throws UsageError if cluster.json is invalid, the directory holds a joined node, or a flag changes an option that is fixed
 * when the cluster is created
 */
export async function resolveOptions(dataDir: string, chosen: Given): Promise<SavedOptions> {
  if (existsSync(join(dataDir, files.joinedNode)))
    throw new UsageError(
      `--data-dir: ${dataDir} belongs to a node that joined a cluster on another host; run this command on the control-plane host`,
    );
  const made: Given | undefined = await readOptionsFile(join(dataDir, files.cluster), clusterFileSchema, REMEDY);
  const options = merge(dataDir, chosen, made);
  const before = made && merge(dataDir, {}, made);
  const fixed = before && findFixedChange(before, options);
  if (fixed !== undefined) throw fixedOptionError(dataDir, fixed.flag, fixed.value);
  if (before !== undefined && !canChangeFamily(before, options))
    throw fixedOptionError(dataDir, 'ip-family', before.ipFamily ?? 'ipv4');
  return { ...options, machines: await readMachineList(dataDir) };
}

/**
 * Reads the options for `down` and `reset`, falling back to the last good copy if cluster.json is damaged. Undefined if neither
 * is usable.
 */
export async function lastGoodOptions(dataDir: string): Promise<SavedOptions | undefined> {
  const made = await readLastGood(join(dataDir, files.cluster), clusterFileSchema);
  return made === undefined ? undefined : { ...merge(dataDir, {}, made), machines: await lastGoodMachineList(dataDir) };
}

/** The first option that cannot change after a cluster is created, and that `options` change, with its value in `before`. */
export function findFixedChange(before: SavedOptions, options: SavedOptions) {
  const valueOf = ({ option, type, defaultValue }: OptionRow, source: SavedOptions): FixedValue =>
    source[option] ?? (type === 'boolean' ? false : (defaultValue ?? ''));
  const row = optionTable.find((each) => each.isFixed && valueOf(each, before) !== valueOf(each, options));
  return row && { flag: row.flag, value: valueOf(row, before) };
}

/** Services and pods keep their addresses, so a cluster can only gain a secondary family. */
const canChangeFamily = ({ ipFamily: from = 'ipv4' }: SavedOptions, { ipFamily: to = 'ipv4' }: SavedOptions): boolean =>
  from === to || (from === 'ipv4' && to === 'dual');

/** Keeps the options of later releases too. */
function merge(dataDir: string, chosen: Given, made: Given = {}): SavedOptions {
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
  } as SavedOptions;
  const named = withoutDefaults(options);
  return named.listen ? named : { ...named, listen: undefined, joinable: undefined };
}

export async function saveOptions({
  machines: _savedApart,
  portable: _detected,
  imageAdvice: _derived,
  ...options
}: SavedOptions): Promise<void> {
  await writeOptionsFile(join(options.dataDir, files.cluster), options);
}

const NODE_REMEDY =
  'delete it and run `naru join SERVER` again, with a token from `naru token create` and the same flags';

/** Reads node.json; undefined if the directory holds no joined node. @throws UsageError if the file is damaged */
export async function readJoinOptions(dataDir: string): Promise<SavedJoinOptions | undefined> {
  const options = await readOptionsFile(join(dataDir, files.joinedNode), nodeFileSchema, NODE_REMEDY);
  return options === undefined ? undefined : { ...options, dataDir };
}

/** Like `readJoinOptions`, but falls back to the last good copy. */
export async function lastGoodJoinOptions(dataDir: string): Promise<SavedJoinOptions | undefined> {
  const options = await readLastGood(join(dataDir, files.joinedNode), nodeFileSchema);
  return options === undefined ? undefined : { ...options, dataDir };
}
