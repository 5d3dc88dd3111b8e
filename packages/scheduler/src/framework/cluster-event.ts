import type { Namespace, Node, PersistentVolumeClaim, Stored } from '@naru/api';
import type { PodInfo } from './pod-info.ts';

/** Something that happened in the cluster and that may let waiting pods fit. */
export type ClusterEvent =
  | { readonly kind: 'AssignedPodAdd'; readonly pod: PodInfo }
  | { readonly kind: 'AssignedPodUpdate'; readonly pod: PodInfo; readonly old: PodInfo }
  | { readonly kind: 'AssignedPodDelete'; readonly pod: PodInfo }
  | { readonly kind: 'NodeAdd'; readonly node: Stored<Node> }
  | { readonly kind: 'NodeUpdate'; readonly node: Stored<Node>; readonly old: Stored<Node> }
  | { readonly kind: 'NodeDelete'; readonly node: Stored<Node> }
  /** A pod that waits was changed itself. */
  | { readonly kind: 'PodUpdate'; readonly pod: PodInfo; readonly old: PodInfo }
  | { readonly kind: 'NamespaceUpdate'; readonly namespace: Namespace }
  /** Made or changed, as the following. */
  | { readonly kind: 'PersistentVolumeClaimChange'; readonly claim: PersistentVolumeClaim }
  | {
      readonly kind: 'PersistentVolumeChange' | 'StorageClassChange' | 'CSINodeChange' | 'CSIStorageCapacityChange';
    };

export type EventKind = ClusterEvent['kind'];

export const eventKinds: readonly EventKind[] = [
  'AssignedPodAdd',
  'AssignedPodUpdate',
  'AssignedPodDelete',
  'NodeAdd',
  'NodeUpdate',
  'NodeDelete',
  'PodUpdate',
  'NamespaceUpdate',
  'PersistentVolumeClaimChange',
  'PersistentVolumeChange',
  'StorageClassChange',
  'CSINodeChange',
  'CSIStorageCapacityChange',
];
