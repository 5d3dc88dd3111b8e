/**
 * The backups in a repository. A backup is a snapshot of `cluster.tar`, which is saved last. Its tags describe it:
 *
 *   naru, complete | incomplete
 *   started=TIME                 RFC 3339
 *   cluster=ID, schedule=ID      of the cluster's CA, and of the data directory that took the backup
 *   volume=CLAIM:VOLUME[:SNAPSHOT:BYTES[:inconsistent]]
 *                                for each volume; one without a snapshot has opted out
 */
import { messageOf } from '@naru/component';
import { runRestic, type Repository, type Tools } from '@naru/node/backups';
import { RefusedError } from '../../base/errors.ts';
import { formatBytes, formatTable } from '../../base/terminal.ts';
import { VOLUME_NAME } from '../../spec/data-dir-layout.ts';

export const ARCHIVE_NAME = 'cluster.tar';

export interface SavedVolume {
  /** As NAMESPACE/NAME. A retained volume without a claim has its own name here. */
  readonly claim: string;
  readonly volume: string;
  readonly snapshot?: { readonly id: string; readonly bytes: number; readonly isConsistent: boolean } | undefined;
}

export interface Backup {
  readonly id: string;
  readonly host: string;
  readonly started: string;
  readonly cluster: string;
  readonly schedule: string;
  readonly isComplete: boolean;
  readonly volumes: readonly SavedVolume[];
}

export const formatTime = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+/u, '');

export const stateOf = ({ isComplete }: Pick<Backup, 'isComplete'>): string => (isComplete ? 'complete' : 'incomplete');

export function tagsOf(backup: Omit<Backup, 'id' | 'host'>): readonly string[] {
  const volumes = backup.volumes.map(({ claim, volume, snapshot }) => {
    const data = snapshot ? [snapshot.id, snapshot.bytes, ...(snapshot.isConsistent ? [] : ['inconsistent'])] : [];
    return `volume=${[claim, volume, ...data].join(':')}`;
  });
  const fields = (['started', 'cluster', 'schedule'] as const).map((name) => `${name}=${backup[name]}`);
  return ['naru', stateOf(backup), ...fields, ...volumes];
}

interface Snapshot {
  readonly short_id: string;
  readonly hostname: string;
  readonly tags: readonly string[];
}

/** @returns also whether restic could read all snapshots @throws RefusedError */
export async function listSnapshots(repository: Repository, tags: readonly string[], tools: Tools) {
  const args = ['snapshots', '--no-lock', '--json', `--tag=${tags.join()}`];
  const { stdout, stderr } = await runRestic(repository, args, tools).catch((cause: unknown) => {
    throw new RefusedError(`the repository ${repository.location}: ${messageOf(cause)}`, { cause });
  });
  return { snapshots: (JSON.parse(stdout) as readonly Snapshot[] | null) ?? [], isWhole: !/ignoring/iu.test(stderr) };
}

// Safe regex: the colons end each repetition.
const VOLUME_TAG = new RegExp(`^volume=([^:]+):(${VOLUME_NAME})(?::([\\da-f]+):(\\d+)(:inconsistent)?)?$`, 'u');

function backupOf({ short_id: id, hostname: host, tags }: Snapshot): Backup {
  const field = (name: string): string =>
    tags.find((each) => each.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';
  const volumes = tags.flatMap((tag): SavedVolume | [] => {
    const [, claim, volume = '', snapshot, bytes, flaw] = VOLUME_TAG.exec(tag) ?? [];
    if (claim === undefined) return [];
    if (snapshot === undefined) return { claim, volume };
    return { claim, volume, snapshot: { id: snapshot, bytes: Number(bytes), isConsistent: flaw === undefined } };
  });
  const [started, cluster, schedule] = [field('started'), field('cluster'), field('schedule')];
  return { id, host, started, cluster, schedule, isComplete: tags.includes('complete'), volumes };
}

/** Oldest first. */
export async function readCatalog(repository: Repository, tools: Tools) {
  const { snapshots, isWhole } = await listSnapshots(repository, ['naru'], tools);
  return { backups: snapshots.map(backupOf).toSorted((a, b) => a.started.localeCompare(b.started, 'en')), isWhole };
}

export function formatCatalog(backups: readonly Backup[]): readonly string[] {
  const rows = backups.map((backup) => {
    const snapshots = backup.volumes.flatMap(({ claim, snapshot }) => (snapshot ? { claim, ...snapshot } : []));
    const size = formatBytes(snapshots.reduce((sum, { bytes }) => sum + bytes, 0));
    const flawed = snapshots.flatMap(({ claim, isConsistent }) => (isConsistent ? [] : claim)).join();
    const { id, started, host, cluster } = backup;
    return [id, started, stateOf(backup), host, cluster, String(snapshots.length), size, flawed];
  });
  return formatTable([['ID', 'TIME', 'STATE', 'MACHINE', 'CLUSTER', 'VOLUMES', 'SIZE', 'NOT CONSISTENT'], ...rows]);
}

/**
 * The backup with the ID `at`, or else the newest usable one that had started by the time `at`.
 * @param wanted describes a usable backup
 * @throws RefusedError
 */
export function chooseBackup(
  backups: readonly Backup[],
  at: string | undefined,
  { isUsable, wanted }: { readonly isUsable: (backup: Backup) => boolean; readonly wanted: string },
): Backup {
  const advice = '`naru backup --list` shows the backups';
  if (at !== undefined && /^[\da-f]{8}$/u.test(at)) {
    const found = backups.find(({ id }) => id === at);
    if (found === undefined) throw new RefusedError(`the repository has no backup ${at}; ${advice}`);
    return found;
  }
  const untilMs = at === undefined ? Infinity : Date.parse(at);
  const usable = backups.filter((each) => isUsable(each) && Date.parse(each.started) <= untilMs);
  const newest = usable.at(-1);
  if (newest === undefined)
    throw new RefusedError(
      `the repository has no ${wanted}${at === undefined ? '' : ` from ${at} or earlier`}; ${advice}`,
    );
  if (usable.some(({ cluster }) => cluster !== newest.cluster))
    throw new RefusedError(
      ['the repository has the backups of several clusters; choose one with --at ID:', ...formatCatalog(usable)].join(
        '\n',
      ),
    );
  return newest;
}
