/** The part of a backup that runs on the machine of a volume: in the naru command if that is its own, and otherwise in the kubelet. */
export { isLocked, isRepositoryVariable, runRestic, saveSnapshot, type Repository, type Tools } from './restic.ts';
export { watchChanges } from './volume-changes.ts';
export {
  emptyStaging,
  installVolume,
  requireWhole,
  setVolumeAside,
  volumeCalls,
  type Pass,
  type VolumeCalls,
} from './volume-copy.ts';
export type * from './session-protocol.ts';
