/** The Compose services `backup` and `restore`, which mount the volumes of all store members. */
import { createWriteStream } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { parseFlags, UsageError } from '@naru/component';
import { disableAuthFlag, formatFlags, parseFormat, refuseTerminal } from '../commands/backup.ts';
import type { CommandContext } from '../commands/command.ts';
import { RefusedError } from '../errors.ts';
import { KEPT, restoreMembers, type MemberPaths } from '../store/restore-members.ts';
import { takeBackup } from '../store/take-backup.ts';
import { acceptsConnections } from '../supervisor/health.ts';
import type { Topology } from '../topology.ts';

const volumeOf = ({ name }: { readonly name: string }): string => join('/members', name);

function pathsOf(member: { readonly name: string }): MemberPaths {
  const staging = join(volumeOf(member), 'restoring');
  return { current: join(volumeOf(member), 'member'), staging, staged: join(staging, 'member') };
}

/** Writes a backup of the running or stopped cluster to stdout. */
export async function runBackup(topology: Topology, context: CommandContext): Promise<number> {
  const forEtcd = parseFormat(parseFlags(formatFlags, context.argv));
  refuseTerminal(context);
  const stopped = { dataDirs: topology.members.map(volumeOf) };
  await takeBackup({ topology, file: undefined, stopped, forEtcd }, context);
  return 0;
}

/** Restores the backup on stdin. */
export async function runRestore(topology: Topology, context: CommandContext): Promise<number> {
  const hasFile = context.argv[0]?.startsWith('-') === false;
  if (hasFile || (context.stdin as { readonly isTTY?: boolean }).isTTY === true)
    throw new UsageError('usage: docker compose run --rm -T restore [--disable-auth] < FILE');
  const flags = [`--disable-auth=${parseFlags(disableAuthFlag, context.argv)['disable-auth']}`];
  for (const { name, clientUrl } of topology.members)
    if (await acceptsConnections({ host: name, port: Number(new URL(clientUrl).port) }))
      throw new RefusedError(`${name} is running; stop the cluster with \`docker compose down\` first`);
  const file = join(tmpdir(), 'backup.db');
  await pipeline(context.stdin, createWriteStream(file, { mode: 0o600 }));
  await restoreMembers({ file, topology, pathsOf, flags }, context);
  context.print(
    `restored; the previous data is in member.${KEPT} in each member's volume. Start the cluster with \`docker compose up\`.`,
  );
  return 0;
}
