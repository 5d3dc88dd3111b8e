/** Preflight checks of the store. `naru up` runs them before it starts or changes anything. */
import { RefusedError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { savedCluster } from '../../machine/saved-machine.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import { checkEtcd } from '../../store/etcd-preflight.ts';
import { hasLog } from '../../store/member-launch.ts';
import { refuseInterruptedRestore } from '../../store/restore-members.ts';
import { describeLostQuorum, storeCommands } from '../../store/store-advice.ts';
import { StoreRecord } from '../../store/store-record.ts';
import { quorumOf } from '../../store/store-status.ts';

const membersOf = ({ processes }: ControlPlane): readonly ProcessSpec[] =>
  processes.filter(({ role }) => role === 'kv');

/** Creates the store record if it is missing. The data directory of an existing cluster may lack it too. */
export async function openStoreRecord(controlPlane: ControlPlane): Promise<void> {
  if (controlPlane.etcd === undefined)
    await new StoreRecord(controlPlane).initialize({ isNew: !membersOf(controlPlane).some(hasLog) });
}

/** Whether the built-in store has been bootstrapped. Without a store record, any Raft log counts. */
async function isBootstrapped(controlPlane: ControlPlane): Promise<boolean> {
  const record = new StoreRecord(controlPlane);
  return record.exists() ? (await record.state()) === 'existing' : membersOf(controlPlane).some(hasLog);
}

/** Must be called before the new options are saved. @throws RefusedError if the store cannot serve */
export async function checkStore(controlPlane: ControlPlane, context: CommandContext): Promise<void> {
  refuseInterruptedRestore(controlPlane);
  const { etcd, options } = controlPlane;
  if (etcd !== undefined) {
    const before = await savedCluster(options.dataDir);
    const isMoving =
      before.etcd === undefined ? await isBootstrapped(before) : before.etcd.servers.join() !== etcd.servers.join();
    return await checkEtcd(controlPlane, etcd, { isMoving, print: context.print });
  }
  if (!(await isBootstrapped(controlPlane))) return;
  const members = membersOf(controlPlane);
  const record = new StoreRecord(controlPlane);
  const empty: string[] = [];
  // A member that is being replaced may already have left the membership, so it is not counted as lost.
  for (const member of members)
    if (!hasLog(member) && (await record.replacement(member.name)) === undefined) empty.push(member.name);
  // Members on other machines may have the data.
  if (members.length - empty.length < quorumOf(members.length) && controlPlane.allMembers.length === members.length)
    throw new RefusedError(describeLostQuorum(empty, members.length, storeCommands(controlPlane, context)));
}
