/** TypeScript types of Kubernetes objects as they are on the wire. `scripts/generate.ts` makes the models from packages/api/data. */
import type { Models } from '../generated/models.ts';

type ModelName = keyof Models;

/** The model with this name, such as `Model<'V1RoleRef'>`. */
export type Model<Name extends ModelName> = Models[Name];

/** A model before validation: its fields have the right types, but required ones may be missing at any depth. */
export type Unvalidated<Name extends ModelName> = DeepPartial<Model<Name>>;

type DeepPartial<T> = T extends readonly (infer E)[]
  ? DeepPartial<E>[]
  : T extends object
    ? string extends keyof T
      ? { [K in keyof T]: DeepPartial<T[K]> }
      : { [K in keyof T]?: DeepPartial<T[K]> }
    : T;

/** The model of a built-in kind, with apiVersion, kind and metadata required. */
type Kind<Name extends ModelName> = Flat<Omit<Model<Name>, keyof KubeObject> & KubeObject>;

/** Unlike an intersection with an interface, a mapped type is assignable to `UnstructuredObject`. */
type Flat<T> = { [K in keyof T]: T[K] };

export type ObjectMeta = Model<'V1ObjectMeta'>;
export type OwnerReference = Model<'V1OwnerReference'>;

/** The fields that every API object has. Its name and UID may be missing until the API server has stored it. */
export interface KubeObject {
  apiVersion: string;
  kind: string;
  metadata: ObjectMeta;
}

/** An object that was read from the API server or the store, and therefore has a name and a UID. See also `namespaceOf`. */
export type Stored<T extends KubeObject = KubeObject> = T & { metadata: { name: string; uid: string } };

/** An object that has a name but may not have been created yet, and so may lack a UID. */
export type Named<T extends KubeObject> = T & { metadata: { name: string } };

/** An object of any kind, with untyped fields, for generic code. */
export type UnstructuredObject = KubeObject & { [field: string]: unknown };

export interface ListMeta {
  resourceVersion?: string;
  continue?: string;
  remainingItemCount?: number;
}

export interface KubeList<T extends KubeObject = KubeObject> {
  apiVersion: string;
  kind: string;
  metadata: ListMeta;
  items: T[];
}

export type WatchEventType = 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK' | 'ERROR';

export type Pod = Kind<'V1Pod'>;
export type PodSpec = Model<'V1PodSpec'>;
export type PodStatus = Model<'V1PodStatus'>;
export type PodTemplateSpec = Model<'V1PodTemplateSpec'>;
export type Container = Model<'V1Container'>;
export type ContainerStatus = Model<'V1ContainerStatus'>;
export type Probe = Model<'V1Probe'>;
export type Volume = Model<'V1Volume'>;
export type Node = Kind<'V1Node'>;
export type Taint = Model<'V1Taint'>;
export type Toleration = Model<'V1Toleration'>;
export type Affinity = Model<'V1Affinity'>;
export type NodeSelectorTerm = Model<'V1NodeSelectorTerm'>;
export type Namespace = Kind<'V1Namespace'>;
export type Service = Kind<'V1Service'>;
export type ServicePort = Model<'V1ServicePort'>;
export type ServiceAccount = Kind<'V1ServiceAccount'>;
export type ConfigMap = Kind<'V1ConfigMap'>;
export type Secret = Kind<'V1Secret'>;
export type Endpoints = Kind<'V1Endpoints'>;
export type EndpointSlice = Kind<'V1EndpointSlice'>;
export type CoreEvent = Kind<'CoreV1Event'>;
export type Deployment = Kind<'V1Deployment'>;
export type ReplicaSet = Kind<'V1ReplicaSet'>;
export type ControllerRevision = Kind<'V1ControllerRevision'>;
export type StatefulSet = Kind<'V1StatefulSet'>;
export type DaemonSet = Kind<'V1DaemonSet'>;
export type Job = Kind<'V1Job'>;
export type CronJob = Kind<'V1CronJob'>;
export type ClusterTrustBundle = Kind<'V1ClusterTrustBundle'>;
export type PodCertificateRequest = Kind<'V1PodCertificateRequest'>;
export type DeviceTaintRule = Kind<'V1DeviceTaintRule'>;
export type StorageVersionMigration = Kind<'V1StorageVersionMigration'>;
export type Lease = Kind<'V1Lease'>;
export type PriorityClass = Kind<'V1PriorityClass'>;
export type Binding = Kind<'V1Binding'>;
export type ComponentStatus = Kind<'V1ComponentStatus'>;
export type LimitRange = Kind<'V1LimitRange'>;
export type PersistentVolume = Kind<'V1PersistentVolume'>;
export type PersistentVolumeClaim = Kind<'V1PersistentVolumeClaim'>;
export type PodTemplate = Kind<'V1PodTemplate'>;
export type ReplicationController = Kind<'V1ReplicationController'>;
export type ResourceQuota = Kind<'V1ResourceQuota'>;
export type MutatingAdmissionPolicy = Kind<'V1MutatingAdmissionPolicy'>;
export type MutatingAdmissionPolicyBinding = Kind<'V1MutatingAdmissionPolicyBinding'>;
export type MutatingWebhookConfiguration = Kind<'V1MutatingWebhookConfiguration'>;
export type ValidatingAdmissionPolicy = Kind<'V1ValidatingAdmissionPolicy'>;
export type ValidatingAdmissionPolicyBinding = Kind<'V1ValidatingAdmissionPolicyBinding'>;
export type ValidatingWebhookConfiguration = Kind<'V1ValidatingWebhookConfiguration'>;
export type CustomResourceDefinition = Kind<'V1CustomResourceDefinition'>;
export type APIService = Kind<'V1APIService'>;
export type SelfSubjectReview = Kind<'V1SelfSubjectReview'>;
export type TokenReview = Kind<'V1TokenReview'>;
export type LocalSubjectAccessReview = Kind<'V1LocalSubjectAccessReview'>;
export type SelfSubjectAccessReview = Kind<'V1SelfSubjectAccessReview'>;
export type SelfSubjectRulesReview = Kind<'V1SelfSubjectRulesReview'>;
export type SubjectAccessReview = Kind<'V1SubjectAccessReview'>;
export type HorizontalPodAutoscalerV1 = Kind<'V1HorizontalPodAutoscaler'>;
export type HorizontalPodAutoscaler = Kind<'V2HorizontalPodAutoscaler'>;
export type CertificateSigningRequest = Kind<'V1CertificateSigningRequest'>;
export type EventsEvent = Kind<'EventsV1Event'>;
export type FlowSchema = Kind<'V1FlowSchema'>;
export type PriorityLevelConfiguration = Kind<'V1PriorityLevelConfiguration'>;
export type Ingress = Kind<'V1Ingress'>;
export type IngressClass = Kind<'V1IngressClass'>;
export type IPAddress = Kind<'V1IPAddress'>;
export type NetworkPolicy = Kind<'V1NetworkPolicy'>;
export type ServiceCIDR = Kind<'V1ServiceCIDR'>;
export type RuntimeClass = Kind<'V1RuntimeClass'>;
export type PodDisruptionBudget = Kind<'V1PodDisruptionBudget'>;
export type DeviceClass = Kind<'V1DeviceClass'>;
export type ResourceClaim = Kind<'ResourceV1ResourceClaim'>;
export type ResourceClaimTemplate = Kind<'V1ResourceClaimTemplate'>;
export type ResourceSlice = Kind<'V1ResourceSlice'>;
export type CSIDriver = Kind<'V1CSIDriver'>;
export type CSINode = Kind<'V1CSINode'>;
export type CSIStorageCapacity = Kind<'V1CSIStorageCapacity'>;
export type StorageClass = Kind<'V1StorageClass'>;
export type VolumeAttachment = Kind<'V1VolumeAttachment'>;
export type VolumeAttributesClass = Kind<'V1VolumeAttributesClass'>;
export type Role = Kind<'V1Role'>;
export type RoleBinding = Kind<'V1RoleBinding'>;
export type ClusterRole = Kind<'V1ClusterRole'>;
export type ClusterRoleBinding = Kind<'V1ClusterRoleBinding'>;
export type PolicyRule = Model<'V1PolicyRule'>;
export type LabelSelector = Model<'V1LabelSelector'>;
export type IntOrString = number | string;
export type DeleteOptions = Model<'V1DeleteOptions'>;
