export {
  ConsensusError,
  type Consensus,
  type ConsensusErrorCode,
  type ConsensusStatus,
  type MemberInfo,
} from './consensus.ts';
export { start, type KvRaftOptions, type RunningKvRaft } from './server.ts';
export { Server, type ListenAddress, type ServerOptions } from './store-server.ts';
export { startInMemory } from './in-memory.ts';
export type { Version } from './mvcc/version.ts';
export { flags } from './flags.ts';
export type { AutoCompaction } from './server/auto-compactor.ts';
export { KvStateMachine, type CommandResult } from './state-machine/state-machine.ts';
