/** The Compose services `backup` and `restore`, which mount the volumes of all store members. */
import { createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { isArchive, readArchive, type Configuration } from '../../backups/backup-archive.ts';
import { differingKeys, installKeys, otherClusterError, readKeys } from '../../backups/cluster-keys.ts';
import { takeFullBackup } from '../../backups/full-backup.ts';
import { takePlainBackup } from '../../backups/plain-backup.ts';
import { RefusedError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import { acceptsConnections } from '../../health/health-probe.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { restoreMembers, type MemberPaths } from '../../store/restore-members.ts';
import { withTemporaryFile } from '../../store/take-backup.ts';
import type { BackupRequest, RestoreRequest } from '../backend.ts';

const volumeOf = ({ name }: { readonly name: string }): string => join('/members', name);

function pathsOf(member: { readonly name: string }): MemberPaths {
  const staging = join(volumeOf(member), 'restoring');
  return { current: join(volumeOf(member), 'member'), staging, staged: join(staging, 'member') };
}

/** Writes a backup of the running or stopped cluster to stdout. */
export async function runBackup(
  controlPlane: ControlPlane,
  { isFull, forEtcd }: BackupRequest,
  context: CommandContext,
): Promise<number> {
  const stopped = { dataDirs: controlPlane.members.map(volumeOf) };
  await (isFull ? takeFullBackup : takePlainBackup)({ controlPlane, file: undefined, stopped, forEtcd }, context);
  return 0;
}

/** @throws RefusedError if the volume has another cluster's keys */
async function checkKeys({ pki }: ControlPlane, { keys }: Configuration): Promise<void> {
  const differing = differingKeys(await readKeys(pki), keys);
  if (differing.length > 0)
    throw otherClusterError(
      'the volume pki',
      differing,
      'Restore it into a new project: set another COMPOSE_PROJECT_NAME in .env, and run `docker compose run --rm preflight` first.',
    );
}

/** Restores the backup on stdin. */
export async function runRestore(
  controlPlane: ControlPlane,
  { disableAuth }: Pick<RestoreRequest, 'disableAuth'>,
  context: CommandContext,
): Promise<number> {
  const flags = [`--disable-auth=${disableAuth}`];
  for (const { name, clientUrl } of controlPlane.members)
    if (await acceptsConnections({ host: name, port: Number(new URL(clientUrl).port) }))
      throw new RefusedError(`${name} is running; stop the cluster with \`docker compose down\` first`);
  const kept = await withTemporaryFile(context, async (snapshot) => {
    const input = `${snapshot}.input`;
    await pipeline(context.stdin(), createWriteStream(input, { mode: 0o600 }));
    if (!(await isArchive(input))) return await restoreMembers({ file: input, controlPlane, pathsOf, flags }, context);
    const backup = await readArchive(input, snapshot);
    await checkKeys(controlPlane, backup);
    const finish = async (): Promise<void> => await installKeys(controlPlane.pki, backup.keys);
    const suffix = await restoreMembers({ file: snapshot, controlPlane, pathsOf, flags, finish }, context);
    if (backup.volumes !== undefined) context.remark("warning: the backup's volumes were not restored");
    if (backup.options !== undefined)
      context.remark(
        "warning: the backup's options and the files that they name were not restored; set them with FLAGS",
      );
    return suffix;
  });
  context.print(
    `restored; the previous data is in member.${kept} in each member's volume. Start the cluster with \`docker compose up\`.`,
  );
  return 0;
}
