export {
  announcementFilterName,
  announcementTag,
  listAnnouncedAddresses,
  removeAnnouncedAddresses,
  removeAnnouncementFilter,
  removeAnnouncements,
  type InterfaceAddress,
} from './announced-addresses.ts';
export { canLoadAppArmorProfiles, isAppArmorEnabled } from './apparmor.ts';
export {
  cgroupControllers,
  cgroupExists,
  cgroupsLimitSwap,
  cgroupWorkingSet,
  createCgroup,
  isCgroupV2,
  limitCgroup,
  removeCgroup,
  type CgroupLimits,
} from './cgroups.ts';
export { DiskReserve } from './disk-reserve.ts';
export { fileSystemSize } from './file-system-size.ts';
export { HELLO_IMAGE, importedNames, importMarkerOf, isImportMarker } from './imported-images.ts';
export { listeningSockets, socketInodesOf, type ListeningSocket } from './listening-sockets.ts';
export { ensurePropagation, restorePropagation } from './mount-propagation.ts';
export {
  isMountPoint,
  mountsAt,
  mountsBelow,
  readMounts,
  unmountBelow,
  unmountTree,
  type MountEntry,
} from './mounts.ts';
export { isWithin } from './host-paths.ts';
export { readNetworkPolicyState, writeNetworkPolicyState, type NetworkPolicyState } from './network-policy-state.ts';
export { endGuarded, guardScript, guardTemporary, spawnGuarded } from './parent-guard.ts';
export { allowPortCommand, hasCapability, lowestBindablePort } from './privileges.ts';
export { describeExit } from './describe-exit.ts';
export { defaultRoute } from './default-route.ts';
export { readOrEmpty } from './read-or-empty.ts';
export { removeTree } from './remove-tree.ts';
export { missingRoutes, nextHop, removeRoutes, ROUTE_PROTOCOL, setRoute, type Route } from './routes.ts';
export { readSandboxAddresses, recordSandboxAddress, watchSandboxAddresses } from './sandbox-addresses.ts';
export { ensureSlice, hasSystemd, removeCgroupOrSlice, slicePath } from './slices.ts';
export { attachmentNameOf, uniqueVolumeNameOf } from './volume-attachment.ts';
export { findProxy, nativeProxies, type FoundProxy, type NativeProxyName } from './native-proxies.ts';
export { findProgram, hasProgram, withSystemPath } from './programs.ts';
export { BULK_TIMEOUT_MS, ProgramError, runProgram, streamProgram, tryProgramSync } from './run-program.ts';
export { isInUserNamespace } from './user-namespace.ts';
