/** Preflight checks of the store. `naru up` runs them before it starts or changes anything. */
import { RefusedError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import type { Topology } from '../../spec/topology.ts';
import { savedCluster } from '../../state/saved-options.ts';
import { checkEtcd } from '../../store/etcd-preflight.ts';
import { hasLog } from '../../store/member-launch.ts';
import { refuseInterruptedRestore } from '../../store/restore-members.ts';
import { describeLostQuorum, storeCommands } from '../../store/store-advice.ts';
import { StoreRecord } from '../../store/store-record.ts';
import { quorumOf } from '../../store/store-status.ts';

const membersOf = ({ processes }: Topology): readonly ProcessSpec[] => processes.filter(({ role }) => role === 'kv');

/** Creates the store record if it is missing. The data directory of an existing cluster may lack it too. */
export async function openStoreRecord(topology: Topology): Promise<void> {
  if (topology.etcd === undefined)
    await new StoreRecord(topology).initialize({ isNew: !membersOf(topology).some(hasLog) });
}

/** Whether the built-in store has been bootstrapped. Without a store record, any Raft log counts. */
async function isBootstrapped(topology: Topology): Promise<boolean> {
  const record = new StoreRecord(topology);
  return record.exists() ? (await record.state()) === 'existing' : membersOf(topology).some(hasLog);
}

/** Must be called before the new options are saved. @throws RefusedError if the store cannot serve */
export async function checkStore(topology: Topology, context: CommandContext): Promise<void> {
  refuseInterruptedRestore(topology);
  const { etcd, options } = topology;
  if (etcd !== undefined) {
    const before = await savedCluster(options.dataDir);
    const isMoving =
      before.etcd === undefined ? await isBootstrapped(before) : before.etcd.servers.join() !== etcd.servers.join();
    return await checkEtcd(topology, etcd, { isMoving, print: context.print });
  }
  if (!(await isBootstrapped(topology))) return;
  const members = membersOf(topology);
  const record = new StoreRecord(topology);
  const empty: string[] = [];
  // A member that is being replaced may already have left the membership, so it is not counted as lost.
  for (const member of members)
    if (!hasLog(member) && (await record.replacement(member.name)) === undefined) empty.push(member.name);
  // Members on other machines may have the data.
  if (members.length - empty.length < quorumOf(members.length) && topology.allMembers.length === members.length)
    throw new RefusedError(describeLostQuorum(empty, members.length, storeCommands(topology, context)));
}
