/** What `naru up` checks of the store before it starts or changes anything. */
import { RefusedError } from '../errors.ts';
import { hasLog } from '../store/member-launch.ts';
import { describeLostQuorum } from '../store/store-advice.ts';
import { StoreRecord } from '../store/store-record.ts';
import { quorumOf } from '../store/store-status.ts';
import type { ProcessSpec, Topology } from '../topology.ts';
import type { CommandContext } from './command.ts';
import { storeCommands } from './store-commands.ts';

const membersOf = ({ processes }: Topology): readonly ProcessSpec[] => processes.filter(({ role }) => role === 'kv');

/** Creates the record of a new cluster, or of one from a release that kept none. */
export async function openStoreRecord(topology: Topology): Promise<void> {
  if (topology.etcd === undefined)
    await new StoreRecord(topology).initialize({ isNew: !membersOf(topology).some(hasLog) });
}

/** @throws RefusedError if the store cannot serve */
export async function checkStore(topology: Topology, context: CommandContext): Promise<void> {
  const members = membersOf(topology);
  const record = new StoreRecord(topology);
  const isExisting = record.exists() ? (await record.state()) === 'existing' : members.some(hasLog);
  if (members.length === 0 || !isExisting) return;
  const empty: string[] = [];
  // A member that is being replaced may no longer count for the quorum.
  for (const member of members)
    if (!hasLog(member) && (await record.replacement(member.name)) === undefined) empty.push(member.name);
  if (members.length - empty.length < quorumOf(members.length))
    throw new RefusedError(describeLostQuorum(empty, members.length, storeCommands(topology, context)));
}
