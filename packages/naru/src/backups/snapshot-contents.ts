/** Checks a snapshot, and tells what a backup of it lacks. */
import type { SnapshotContents } from '@naru/embedded/stored-data';
import { RefusedError } from '../base/errors.ts';
import { boundClaims } from '../health/claims.ts';
import { apiserverFlag } from '../machine/control-plane-processes.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { ENCRYPTION_FLAG } from '../spec/extra-config.ts';
import type { NamedFile } from './backup-archive.ts';
import { readOptionFiles } from './option-files.ts';

const NAMED_MAX = 3;

/**
 * @param files the files that the cluster's options name. Default: as they are now
 * @throws RefusedError if a restore would refuse the snapshot
 */
export async function inspectSnapshot(
  snapshot: string,
  controlPlane: ControlPlane,
  files?: readonly NamedFile[],
): Promise<SnapshotContents> {
  const { readSnapshotContents } = await import('@naru/embedded/stored-data');
  const named = files ?? (await readOptionFiles(controlPlane.options, () => undefined));
  const config = named.find(({ path }) => path === apiserverFlag(controlPlane, ENCRYPTION_FLAG))?.data.toString();
  const etcdPrefix = apiserverFlag(controlPlane, 'etcd-prefix') ?? '/registry';
  return await readSnapshotContents(snapshot, { config, etcdPrefix }).catch((cause: Error) => {
    throw new RefusedError(`the snapshot failed its verification: ${cause.message}`, { cause });
  });
}

/** Undefined if every object can be decrypted. */
export function describeMissingKeys({ undecryptable: lost }: SnapshotContents): string | undefined {
  if (lost.length === 0) return undefined;
  const objects = `${lost.length} object${lost.length === 1 ? '' : 's'}`;
  return `the backup lacks the encryption key of ${objects}, such as ${lost.slice(0, NAMED_MAX).join(', ')}`;
}

/** @param archived the names of the PersistentVolumes whose data the backup has */
export function describeLackingClaims({ volumes }: SnapshotContents, archived: readonly string[]): readonly string[] {
  const saved = new Set(archived);
  const lacking = boundClaims(volumes).filter(({ volume }) => !saved.has(volume.metadata.name ?? ''));
  if (lacking.length === 0) return [];
  return [
    'the backup lacks the data of these claims:',
    ...lacking.map(({ name, node }) => `  ${name}${node === undefined ? '' : ` (on ${node})`}`),
  ];
}
