/** The compose service `restore`, which has the volumes of all store members. */
import { createWriteStream, existsSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { UsageError } from '@naru/component';
import { KEPT, restoreMembers } from '../commands/backup.ts';
import type { CommandContext } from '../commands/command.ts';
import { RefusedError } from '../errors.ts';
import { takesConnections } from '../supervisor/health.ts';
import type { Topology } from '../topology.ts';

const volumeOf = (member: string): string => join('/members', member);
const stagingOf = (member: string): string => join(volumeOf(member), 'restoring');

/** Restores the backup on stdin. The members' data is replaced only after every member has been restored beside it. */
export async function runRestore(topology: Topology, context: CommandContext): Promise<number> {
  if (context.argv.length > 0 || (context.stdin as { readonly isTTY?: boolean }).isTTY === true)
    throw new UsageError('usage: docker compose run --rm -T restore < FILE');
  for (const { name, clientUrl } of topology.members)
    if (await takesConnections({ host: name, port: Number(new URL(clientUrl).port) }))
      throw new RefusedError(`${name} is running; stop the cluster with \`docker compose down\` first`);
  const file = join(tmpdir(), 'backup.db');
  await pipeline(context.stdin, createWriteStream(file, { mode: 0o600 }));
  const names = topology.members.map(({ name }) => name);
  const removeStaging = async (): Promise<void> => {
    for (const name of names) await rm(stagingOf(name), { recursive: true, force: true });
  };
  await removeStaging();
  try {
    await restoreMembers(file, topology, ({ name }) => stagingOf(name), context);
    for (const name of names) {
      const data = join(volumeOf(name), 'member');
      if (existsSync(data)) {
        await rm(`${data}.${KEPT}`, { recursive: true, force: true });
        await rename(data, `${data}.${KEPT}`);
      }
      await rename(join(stagingOf(name), 'member'), data);
    }
  } finally {
    await removeStaging();
  }
  context.print(`restored; each member's volume keeps its previous data in member.${KEPT}. Run \`docker compose up\`.`);
  return 0;
}
