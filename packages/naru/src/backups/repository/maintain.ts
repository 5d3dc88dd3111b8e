/** The upkeep of a repository after a backup. restic does the work; it touches only the snapshots of this data directory. */
import { messageOf } from '@naru/component';
import { runRestic, type Repository } from '@naru/node/backups';
import { RefusedError } from '../../base/errors.ts';
import { formatTime, listSnapshots, readCatalog } from './catalog.ts';
import type { Upload } from './upload.ts';

/** A random part of the data, which each check downloads and verifies. */
const READ_BACK = '500M';

async function run({ repositories }: Upload, repository: Repository, args: readonly string[]): Promise<void> {
  await runRestic(repository, args, repositories.tools).catch((cause: unknown) => {
    throw new RefusedError(`restic ${args[0]} failed on ${repository.location}: ${messageOf(cause)}`, { cause });
  });
}

/** @throws RefusedError if a repository is damaged */
export async function checkRepositories(upload: Upload): Promise<void> {
  const { cluster, volumes } = upload.repositories;
  for (const each of [cluster, volumes])
    await run(upload, each, ['check', `--read-data-subset=${READ_BACK}`]).catch(async (error: Error) => {
      // restic refuses to read from a repository that has no data yet.
      if (!error.message.includes('having size 0')) throw error;
      await run(upload, each, ['check']);
    });
}

/** Complete and incomplete backups are counted apart, so that failures never displace a complete one. */
export async function forgetOldBackups(upload: Upload, retention: number): Promise<void> {
  const { cluster, volumes, tools } = upload.repositories;
  const own = `schedule=${upload.schedule}`;
  let { backups, isWhole } = await readCatalog(cluster, tools);
  const [complete = [], incomplete = []] = [true, false].map((state) =>
    backups.filter(({ schedule, isComplete }) => schedule === upload.schedule && isComplete === state),
  );
  const oldestKept = complete.at(-retention)?.started ?? '';
  const outdated = incomplete.filter(({ started }) => started < oldestKept).map(({ id }) => id);
  // After the clock was set back, this backup is not the last one.
  const keep = [`--keep-last=${retention}`, `--keep-tag=started=${formatTime(upload.timeMs)}`];
  const keepLast = (state: string) => [`--tag=naru,${own},${state}`, '--group-by=', ...keep];
  const policies = [
    ...(outdated.length > 0 ? [outdated] : []),
    ...(complete.length > retention ? [keepLast('complete')] : []),
    ...(incomplete.length > retention ? [keepLast('incomplete')] : []),
  ];
  for (const policy of policies) await run(upload, cluster, ['forget', ...policy]);
  if (policies.length > 0) ({ backups, isWhole } = await readCatalog(cluster, tools));
  // A backup that restic could not read may need any snapshot.
  if (!isWhole) return;
  const used = new Set(backups.flatMap((each) => each.volumes.map(({ snapshot }) => snapshot?.id)));
  const { snapshots } = await listSnapshots(volumes, ['naru', own], tools);
  const unused = snapshots.map(({ short_id: id }) => id).filter((id) => !used.has(id));
  if (unused.length > 0) await run(upload, volumes, ['forget', ...unused]);
}

/** Frees the space of forgotten snapshots and of interrupted uploads. */
export async function pruneRepositories(upload: Upload): Promise<void> {
  const { cluster, volumes } = upload.repositories;
  for (const each of [volumes, cluster]) await run(upload, each, ['prune']);
}
