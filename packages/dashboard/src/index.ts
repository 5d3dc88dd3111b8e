export type { ControlPlane, MemberSample, StoreListener, WriteSample } from './control-plane.ts';
export { FIELD_MANAGER } from './example.ts';
export type { MemoryUse, ProcessAction, ProcessState, ProcessView } from './protocol.ts';
export { startDashboard } from './server.ts';
