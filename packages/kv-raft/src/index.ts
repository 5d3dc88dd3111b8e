export { start, type KvRaftOptions, type RunningKvRaft } from './server.ts';
export { startInMemory } from './in-memory.ts';
export type { Version } from './mvcc/version.ts';
