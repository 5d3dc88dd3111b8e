import {
  equalJson,
  type Namespace,
  type Node,
  type PersistentVolumeClaim,
  type ResourceClaim,
  type Stored,
} from '@naru/api';
import type { PodInfo } from './pod-info.ts';

/** A cluster change that may make unschedulable pods schedulable. */
export type ClusterEvent =
  | { readonly kind: 'AssignedPodAdd'; readonly pod: PodInfo }
  | { readonly kind: 'AssignedPodUpdate'; readonly pod: PodInfo; readonly old: PodInfo }
  /** Also sent when an assumed or nominated pod releases its node. */
  | { readonly kind: 'AssignedPodDelete'; readonly pod: PodInfo }
  | { readonly kind: 'NodeAdd'; readonly node: Stored<Node> }
  | { readonly kind: 'NodeUpdate'; readonly node: Stored<Node>; readonly old: Stored<Node> }
  | { readonly kind: 'NodeDelete'; readonly node: Stored<Node> }
  /** The pending pod itself was updated. */
  | { readonly kind: 'PodUpdate'; readonly pod: PodInfo; readonly old: PodInfo }
  | { readonly kind: 'NamespaceUpdate'; readonly namespace: Namespace }
  /** The `…Change` events cover creation, update and deletion. */
  | { readonly kind: 'PersistentVolumeClaimChange'; readonly claim: PersistentVolumeClaim }
  | { readonly kind: 'ResourceClaimChange'; readonly claim: ResourceClaim; readonly freesDevices: boolean }
  | { readonly kind: StorageEventKind | 'ResourceSliceChange' | 'DeviceClassChange' };

export type StorageEventKind =
  | 'PersistentVolumeChange'
  | 'StorageClassChange'
  | 'CSINodeChange'
  | 'CSIDriverChange'
  | 'CSIStorageCapacityChange'
  | 'VolumeAttachmentDelete';

export type EventKind = ClusterEvent['kind'];

/** The changes to nodes, to assigned pods and to the pending pod itself. */
export const topologyEventKinds: readonly EventKind[] = [
  'AssignedPodAdd',
  'AssignedPodUpdate',
  'AssignedPodDelete',
  'NodeAdd',
  'NodeUpdate',
  'NodeDelete',
  'PodUpdate',
];

export const eventKinds: readonly EventKind[] = [
  ...topologyEventKinds,
  'NamespaceUpdate',
  'PersistentVolumeClaimChange',
  'PersistentVolumeChange',
  'StorageClassChange',
  'CSINodeChange',
  'CSIDriverChange',
  'CSIStorageCapacityChange',
  'VolumeAttachmentDelete',
  'ResourceClaimChange',
  'ResourceSliceChange',
  'DeviceClassChange',
];

/** Whether the event is a change to the pending pod's own tolerations. */
export function changesTolerations(event: ClusterEvent): boolean {
  return event.kind === 'PodUpdate' && !equalJson(event.pod.pod.spec?.tolerations, event.old.pod.spec?.tolerations);
}
