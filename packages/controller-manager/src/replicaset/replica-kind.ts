import {
  labelSelectorFrom,
  replicaSets,
  replicationControllers,
  selectorFromSet,
  nothing,
  type KubeObject,
  type ReplicaSet,
  type ReplicationController,
  type Resource,
} from '@naru/api';
import type { ReplicaOwnerView } from './plan.ts';

/** Adapts ReplicaSets and ReplicationControllers to a single controller implementation. */
export interface ReplicaKind<T extends KubeObject> {
  readonly resource: Resource<T>;
  /** Reported as the source of events. */
  readonly component: string;
  /** Whether the kind's status has `terminatingReplicas`. */
  readonly countsTerminating: boolean;
  view(object: T): ReplicaOwnerView;
}

const emptyTemplate = {};

export const replicaSetKind: ReplicaKind<ReplicaSet> = {
  resource: replicaSets,
  component: 'replicaset-controller',
  countsTerminating: true,
  view: ({ metadata, spec, status }) => ({
    replicas: spec?.replicas ?? 1,
    minReadySeconds: spec?.minReadySeconds ?? 0,
    selector: labelSelectorFrom(spec?.selector),
    template: spec?.template ?? emptyTemplate,
    generation: metadata.generation ?? 0,
    status: status ?? {},
  }),
};

export const replicationControllerKind: ReplicaKind<ReplicationController> = {
  resource: replicationControllers,
  component: 'replication-controller',
  countsTerminating: false,
  view: ({ metadata, spec, status }) => ({
    replicas: spec?.replicas ?? 1,
    minReadySeconds: spec?.minReadySeconds ?? 0,
    // Unlike an empty label selector, an empty map selects nothing.
    selector: Object.keys(spec?.selector ?? {}).length === 0 ? nothing : selectorFromSet(spec?.selector),
    template: spec?.template ?? emptyTemplate,
    generation: metadata.generation ?? 0,
    status: status ?? {},
  }),
};
