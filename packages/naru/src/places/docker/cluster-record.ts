/** The data directory of a cluster in Docker. It holds only docker.json and copies of the admin's credentials. */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readdir, readFile, realpath, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError, writeDurably } from '@naru/component';
import { validate } from '@naru/component/configuration';
import { files } from '../../spec/data-dir-layout.ts';
import type { AddressRanges } from '../../spec/options.ts';
import { removeGitignore, removeIfUnused } from '../../state/data-dir.ts';
import { formatJson } from '../../state/json-file.ts';
import { dockerFileSchema } from '../../state/options-file-schema.ts';

const RECORD_FILE = 'docker.json';
export const credentialFiles = [files.adminKubeconfig, files.adminPem, files.monitoringPem] as const;

/** The options that the launcher needs. The others are saved in the volume. */
export interface LaunchOptions extends AddressRanges {
  readonly portBase: number;
  readonly nodePorts: string;
  readonly egress: boolean;
  readonly listen?: string;
}

export interface ClusterRecord {
  /** The name of the cluster's container, volume and network. */
  readonly name: string;
  /** The real path of the data directory at the last start. It tells a copy of the directory from the original. */
  readonly dataDir: string;
  /** Set once the cluster has been ready or restored, and until it is reset. */
  readonly options?: LaunchOptions;
}

export const hasRecord = (dataDir: string): boolean => existsSync(join(dataDir, RECORD_FILE));

/** @throws UsageError if the file is damaged */
export async function readRecord(dataDir: string): Promise<ClusterRecord> {
  const source = join(dataDir, RECORD_FILE);
  const text = await readFile(source, 'utf8').catch((cause: Error) => {
    throw new UsageError(cause.message, { cause });
  });
  try {
    const record = validate(dockerFileSchema, JSON.parse(text), { source });
    // `naru reset` empties the volume of this name.
    if (!/^naru-[\da-f]{8}$/u.test(record.name)) throw new Error('name: must be naru- and 8 hexadecimal digits');
    return record;
  } catch (cause) {
    throw new UsageError(
      `${cause instanceof UsageError ? '' : `${source}: `}${(cause as Error).message}\n` +
        `Correct the file, or replace it with {"name": "NAME", "dataDir": ${JSON.stringify(dataDir)}}; ` +
        '`docker volume ls --filter label=naru.dev/data-dir` lists the names',
      { cause },
    );
  }
}

export async function saveRecord(dataDir: string, record: ClusterRecord): Promise<void> {
  await writeDurably(join(dataDir, RECORD_FILE), formatJson(record));
}

/** A record for a new cluster; it is not saved yet. @throws UsageError if the directory is in use, or has files in the way */
export function newRecord(dataDir: string): ClusterRecord {
  if ([files.cluster, files.joinedNode, files.composeNodes].some((each) => existsSync(join(dataDir, each))))
    throw new UsageError(
      `--runtime cannot be changed: ${dataDir} belongs to a cluster with another runtime; choose another --data-dir`,
    );
  const inTheWay = credentialFiles.filter((each) => existsSync(join(dataDir, each)));
  if (inTheWay.length > 0)
    throw new UsageError(
      `--data-dir: naru would overwrite ${inTheWay.join(', ')} in ${dataDir}; move those files, or choose another directory`,
    );
  return { name: `naru-${randomBytes(4).toString('hex')}`, dataDir };
}

/** The directory that `dataDir` is a copy of, if that still refers to the same cluster. A moved directory has none. */
export async function findOriginal(dataDir: string, record: ClusterRecord): Promise<string | undefined> {
  const recorded = await readRecord(record.dataDir).catch(() => undefined);
  if (recorded?.name !== record.name) return undefined;
  return (await realpath(record.dataDir)) === (await realpath(dataDir)) ? undefined : record.dataDir;
}

export async function removeCredentials(dataDir: string): Promise<void> {
  for (const name of credentialFiles) await rm(join(dataDir, name), { force: true });
}

/** Deletes the record, and then the directory unless it is a link, the working directory or not empty. @returns the result, in words */
export async function removeRecord(dataDir: string, cwd: string): Promise<string> {
  await removeGitignore(dataDir);
  await rm(join(dataDir, RECORD_FILE), { force: true });
  if ((await readdir(dataDir)).length > 0) return `deleted naru's files in ${dataDir}; kept the others`;
  return await removeIfUnused(dataDir, cwd);
}
