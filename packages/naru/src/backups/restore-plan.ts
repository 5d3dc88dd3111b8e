/** Plans the restore of a full backup into a data directory, apart from the store. */
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { syncDirectory } from '@naru/component';
import { validate } from '@naru/component/configuration';
import { RefusedError } from '../base/errors.ts';
import { networksOf } from '../host/host-addresses.ts';
import { parses } from '../pki/pem-files.ts';
import { files } from '../spec/data-dir-layout.ts';
import { defaultOptions, type ClusterOptions } from '../spec/options.ts';
import { ANY_ADDRESS } from '../spec/ports.ts';
import { compactConflict } from '../spec/validate-options.ts';
import { hasKeptVolumes } from '../state/data-dir.ts';
import { clusterFileSchema } from '../state/options-file-schema.ts';
import { relocate } from '../state/options-file.ts';
import { resolveOptions } from '../state/saved-options.ts';
import { diskVolumesOf, volumesIn } from '../state/volume-directories.ts';
import { unusedSuffix } from '../store/restore-members.ts';
import { copyPathOf, type Configuration, type NamedFile } from './backup-archive.ts';
import { differingKeys, installKeys, otherClusterError, readKeys } from './cluster-keys.ts';
import { readOptionFiles, withCopies } from './option-files.ts';

export interface RestorePlan {
  /** The cluster's options after the restore. */
  readonly options: ClusterOptions;
  /** Whether the options come from the backup, rather than from the data directory. */
  readonly adoptsOptions: boolean;
  /** The address of the machine that took the backup, if this host does not have it. */
  readonly formerAddress?: string | undefined;
  /** Messages for the user after the restore. */
  readonly notes: readonly string[];
  /** Writes the keys and the files, but not the options. It is safe to repeat. */
  readonly install: () => Promise<void>;
}

function parseOptions(text: string | undefined, dataDir: string): ClusterOptions {
  if (text === undefined)
    throw new RefusedError(
      'the backup is from a Compose cluster; restore it with `docker compose run --rm -T restore < FILE`',
    );
  const source = `${files.cluster} in the backup`;
  if (!parses(() => JSON.parse(text))) throw new RefusedError(`${source} is not valid JSON`);
  const saved = validate(clusterFileSchema, JSON.parse(text), { source });
  return { ...defaultOptions, dataDir, ...saved };
}

const isOwnAddress = (address: string): boolean =>
  address === ANY_ADDRESS || address.startsWith('127.') || networksOf(address).length > 0;

/** The backup's options for the first machine of a cluster on this host. */
function onThisHost(saved: ClusterOptions): ClusterOptions {
  const isRootless = saved.runtime === 'containerd' && saved.hostNode !== true && process.getuid?.() !== 0;
  const keepsListen = saved.listen !== undefined && !isRootless && isOwnAddress(saved.listen);
  return {
    ...saved,
    // Volumes are bound to the node's name. `naru up` finds its address.
    machine: saved.hostNode === true ? saved.machine : undefined,
    listen: keepsListen ? saved.listen : undefined,
    // `naru up` chooses the cgroups anew.
    rootless: isRootless ? { cgroups: 'none' } : undefined,
  };
}

/** Volumes are bound to the name of their node. A joined control-plane machine keeps its name only as a host node. */
async function keepingNodeName(saved: ClusterOptions, { volumes = [] }: Configuration): Promise<ClusterOptions> {
  const hasVolumes =
    volumes.length + volumesIn(diskVolumesOf(saved)).length > 0 || (await hasKeptVolumes(saved.dataDir));
  if (saved.machine === undefined || !hasVolumes) return saved;
  const { nodeGateway: _, ...machine } = saved.machine;
  return { ...saved, hostNode: true, egress: undefined, machine };
}

/** The backup's options for a directory that has its own fixed ones. @throws RefusedError if the stored addresses would not fit */
function inExistingDirectory(saved: ClusterOptions, current: ClusterOptions): ClusterOptions {
  if (saved.portBase !== current.portBase || saved.runtime !== current.runtime || saved.cni !== current.cni)
    throw new RefusedError(
      `the backup needs --port-base ${saved.portBase}, --runtime ${saved.runtime} and --cni ${saved.cni ?? 'bridge'}, which are fixed in ${current.dataDir}; restore it into an empty --data-dir`,
    );
  if ((saved.hostNode === true) !== (current.hostNode === true))
    throw new RefusedError(
      `only one of the backup and the cluster in ${current.dataDir} has --host-node; restore it into an empty --data-dir`,
    );
  const { kv, listen, rootless, hostRuntime, machine, nodes } = current;
  const options = { ...saved, kv, listen, rootless, hostRuntime, machine, ...(machine === undefined ? {} : { nodes }) };
  return compactConflict(options) === undefined ? options : { ...options, compact: undefined };
}

async function writeCopy(file: string, data: Buffer): Promise<void> {
  await mkdir(dirname(file), { recursive: true, mode: 0o700 });
  await writeFile(file, data, { mode: 0o600, flush: true });
  await syncDirectory(dirname(file));
}

/**
 * A directory of the same cluster keeps its options, and gets only the keys that it has lost. An empty one, or any with
 * `replacesKeys`, becomes the backup's cluster.
 * @throws RefusedError if the directory has another cluster's keys
 */
export async function planRestore(
  backup: Configuration,
  { dataDir, replacesKeys }: { readonly dataDir: string; readonly replacesKeys: boolean },
): Promise<RestorePlan> {
  const pki = join(dataDir, files.pki);
  const [current, present] = await Promise.all([resolveOptions(dataDir, {}), readKeys(pki)]);
  const differing = differingKeys(present, backup.keys);
  if (differing.length > 0 && !replacesKeys)
    throw otherClusterError(
      pki,
      differing,
      "Restore it into an empty --data-dir, or pass --replace-keys to replace this cluster's keys and options too.",
    );
  // Files never return to their old paths, which may be anywhere on this host. Copies of earlier restores may be in use.
  const copyDir = join(dataDir, 'restored-files', new Date().toISOString().replaceAll(/\W/gu, ''));
  const copies = backup.files.map((file, i) => ({ ...file, copy: join(copyDir, copyPathOf(file.path, i)) }));
  const installWith = (needed: readonly (NamedFile & { readonly copy: string })[]) => async (): Promise<void> => {
    for (const { copy, data } of needed) await writeCopy(copy, data);
    await installKeys(pki, backup.keys);
  };

  const hasOptions = existsSync(join(dataDir, files.cluster));
  if (hasOptions && present.size > 0 && !replacesKeys) {
    const inUse = await readOptionFiles(current, () => undefined);
    const changed = copies.filter(({ data }) => !inUse.some((each) => each.data.equals(data)));
    const notes = changed.map(
      ({ path, copy }) => `warning: ${path} has changed since the backup, or is no longer used; its backup is ${copy}`,
    );
    return { options: current, adoptsOptions: false, notes, install: installWith(changed) };
  }

  const saved = parseOptions(backup.options, dataDir);
  const move = <T>(value: T): T => relocate(value, { from: saved.dataDir, to: dataDir });
  const moved = withCopies(move(saved), new Map(copies.map(({ path, copy }) => [move(path), copy])));
  const options = hasOptions ? inExistingDirectory(moved, current) : onThisHost(await keepingNodeName(moved, backup));
  const notes = copies.map(({ path, copy }) => `${path} is now ${copy}`);
  if (saved.listen !== undefined && options.listen === undefined)
    notes.push(
      `--listen ${saved.listen} does not apply here; to serve other hosts, pass --listen ADDRESS to \`naru up\``,
    );
  const address = saved.machine?.address ?? saved.listen;
  const formerAddress = address === undefined || isOwnAddress(address) ? undefined : address;
  const install = async (): Promise<void> => {
    // The store that the restore sets aside needs its options.
    const file = join(dataDir, files.cluster);
    if (hasOptions) await writeCopy(`${file}.${unusedSuffix([file])}`, await readFile(file));
    await installWith(copies)();
  };
  return { options, adoptsOptions: true, formerAddress, notes, install };
}
