/** Plans the restore of a full backup into a data directory, apart from the store. */
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { succeeds } from '@naru/api';
import { syncDirectory } from '@naru/component';
import { RefusedError } from '../base/errors.ts';
import { reconfigure } from '../machine/describe-machine.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { clusterOfBackup, inExistingDirectory, isOwnAddress, onThisHost } from '../machine/restored-cluster.ts';
import { savedCluster } from '../machine/saved-machine.ts';
import { files } from '../spec/data-dir-layout.ts';
import { hasKeptVolumes } from '../state/data-dir.ts';
import { relocate } from '../state/options-file.ts';
import { diskVolumesOf, volumesIn } from '../state/volume-directories.ts';
import { unusedSuffix } from '../store/restore-members.ts';
import { copyPathOf, type Configuration, type NamedFile } from './backup-archive.ts';
import { differingKeys, installKeys, otherClusterError, readKeys } from './cluster-keys.ts';
import { readOptionFiles, withCopies } from './option-files.ts';

export interface RestorePlan {
  /** The cluster after the restore. */
  readonly controlPlane: ControlPlane;
  /** Whether the options come from the backup, rather than from the data directory. */
  readonly adoptsOptions: boolean;
  /** The address of the machine that took the backup, if this host does not have it. */
  readonly formerAddress?: string | undefined;
  /** Messages for the user after the restore. */
  readonly notes: readonly string[];
  /** Writes the keys and the files, but not the options. It is safe to repeat. */
  readonly install: () => Promise<void>;
}

/** The cluster that took a backup. */
export function parseCluster(text: string | undefined, dataDir: string): ControlPlane {
  if (text === undefined)
    throw new RefusedError(
      'the backup is from a Compose cluster; restore it with `docker compose run --rm -T restore < FILE`',
    );
  if (!succeeds(() => JSON.parse(text))) throw new RefusedError(`${files.cluster} in the backup is not valid JSON`);
  return clusterOfBackup(JSON.parse(text), dataDir);
}

const hasVolumes = async ({ options }: ControlPlane, { volumes = [] }: Configuration): Promise<boolean> =>
  volumes.length + volumesIn(diskVolumesOf(options)).length > 0 || (await hasKeptVolumes(options.dataDir));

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
  const [current, present] = await Promise.all([savedCluster(dataDir), readKeys(pki)]);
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
    const inUse = await readOptionFiles(current.options, () => undefined);
    const changed = copies.filter(({ data }) => !inUse.some((each) => each.data.equals(data)));
    const notes = changed.map(
      ({ path, copy }) => `warning: ${path} has changed since the backup, or is no longer used; its backup is ${copy}`,
    );
    return { controlPlane: current, adoptsOptions: false, notes, install: installWith(changed) };
  }

  const original = parseCluster(backup.options, dataDir);
  const saved = original.options;
  const move = <T>(value: T): T => relocate(value, { from: saved.dataDir, to: dataDir });
  const paths = new Map(copies.map(({ path, copy }) => [move(path), copy]));
  const moved = reconfigure(original, withCopies(move(saved), paths));
  const controlPlane = hasOptions
    ? inExistingDirectory(moved, current)
    : onThisHost(moved, { hasVolumes: await hasVolumes(moved, backup) });
  const notes = copies.map(({ path, copy }) => `${path} is now ${copy}`);
  if (saved.listen !== undefined && controlPlane.options.listen === undefined)
    notes.push(
      `--listen ${saved.listen} does not apply here; to serve other hosts, pass --listen ADDRESS to \`naru up\``,
    );
  const address = original.nodes.identity?.address ?? saved.listen;
  const formerAddress = address === undefined || isOwnAddress(address) ? undefined : address;
  const install = async (): Promise<void> => {
    // The store that the restore sets aside needs its options.
    const file = join(dataDir, files.cluster);
    if (hasOptions) await writeCopy(`${file}.${unusedSuffix([file])}`, await readFile(file));
    await installWith(copies)();
  };
  return { controlPlane, adoptsOptions: true, formerAddress, notes, install };
}
