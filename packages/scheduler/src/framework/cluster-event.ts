import type { Namespace, Node, PersistentVolumeClaim, Stored } from '@naru/api';
import type { PodInfo } from './pod-info.ts';

/** A cluster change that may make unschedulable pods schedulable. */
export type ClusterEvent =
  | { readonly kind: 'AssignedPodAdd'; readonly pod: PodInfo }
  | { readonly kind: 'AssignedPodUpdate'; readonly pod: PodInfo; readonly old: PodInfo }
  | { readonly kind: 'AssignedPodDelete'; readonly pod: PodInfo }
  | { readonly kind: 'NodeAdd'; readonly node: Stored<Node> }
  | { readonly kind: 'NodeUpdate'; readonly node: Stored<Node>; readonly old: Stored<Node> }
  | { readonly kind: 'NodeDelete'; readonly node: Stored<Node> }
  /** The pending pod itself was updated. */
  | { readonly kind: 'PodUpdate'; readonly pod: PodInfo; readonly old: PodInfo }
  | { readonly kind: 'NamespaceUpdate'; readonly namespace: Namespace }
  /** The `…Change` events cover both creation and update. */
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
