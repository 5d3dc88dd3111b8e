import type { MachineFollower } from '../membership/control-plane/machine-follower.ts';
import { prepareMember } from '../store/member-launch.ts';
import type { StoreAdmin } from '../store/store-admin.ts';
import type { StoreCommands } from '../store/store-advice.ts';
import { StoreKeeper } from '../store/store-keeper.ts';
import { StoreRecord } from '../store/store-record.ts';
import type { SupervisedStore } from './supervise.ts';

/** Connects the supervisor to this machine's store members, as the list of machines changes; undefined if it has none. */
export function supervisedStore(
  follower: MachineFollower,
  admin: StoreAdmin,
  commands: StoreCommands,
): SupervisedStore | undefined {
  const { topology } = follower;
  if (topology.members.length === 0) return undefined;
  const record = new StoreRecord(topology);
  return {
    hasRemoteMembers: topology.allMembers.length > topology.members.length,
    prepare: (spec) =>
      spec.role === 'kv' ? async (options) => await prepareMember(follower.current(spec), record, options) : undefined,
    keeper(ports) {
      follower.manage(ports);
      return new StoreKeeper({
        ...ports,
        get members() {
          return follower.topology.members;
        },
        get remoteMembers() {
          return follower.topology.remoteMembers;
        },
        mayJoin: (name) => follower.isListed(name),
        record,
        admin,
        commands,
      });
    },
  };
}
