/** The built-in resources. Their names, scopes, short names, categories and subresources are upstream's. */
import type * as objects from './object.ts';
import { allVerbs, defineResource, scaleSubresource, statusSubresource, type Resource } from './resource.ts';

type Definition = Parameters<typeof defineResource>[0];

/** Defines a resource whose plural name and model follow from its kind, unless they are given. */
function builtIn<T extends objects.KubeObject>(
  definition: Omit<Definition, 'resource' | 'model'> & Partial<Definition>,
): Resource<T> {
  const { kind } = definition;
  const resource = `${kind.toLowerCase().replace(/s$/u, 'se').replace(/y$/u, 'ie')}s`;
  return defineResource({ resource, model: `V1${kind}`, ...definition });
}

export const bindings = builtIn<objects.Binding>({
  kind: 'Binding',
  namespaced: true,
  verbs: ['create'],
  stored: false,
});
export const componentStatuses = builtIn<objects.ComponentStatus>({
  kind: 'ComponentStatus',
  deprecation: 'v1 ComponentStatus is deprecated in v1.19+',
  namespaced: false,
  shortNames: ['cs'],
  verbs: ['get', 'list'],
  stored: false,
});
export const configMaps = builtIn<objects.ConfigMap>({
  kind: 'ConfigMap',
  namespaced: true,
  shortNames: ['cm'],
});
export const endpoints = builtIn<objects.Endpoints>({
  resource: 'endpoints',
  kind: 'Endpoints',
  deprecation: 'v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice',
  namespaced: true,
  shortNames: ['ep'],
});
export const events = builtIn<objects.CoreEvent>({
  kind: 'Event',
  model: 'CoreV1Event',
  namespaced: true,
  shortNames: ['ev'],
});
export const limitRanges = builtIn<objects.LimitRange>({
  kind: 'LimitRange',
  namespaced: true,
  shortNames: ['limits'],
});
export const namespaces = builtIn<objects.Namespace>({
  kind: 'Namespace',
  namespaced: false,
  shortNames: ['ns'],
  verbs: allVerbs.filter((verb) => verb !== 'deletecollection'),
  subresources: [{ name: 'finalize', verbs: ['update'] }, statusSubresource],
});
export const nodes = builtIn<objects.Node>({
  kind: 'Node',
  namespaced: false,
  shortNames: ['no'],
  subresources: [
    { name: 'proxy', kind: 'NodeProxyOptions', verbs: ['create', 'delete', 'get', 'patch', 'update'] },
    statusSubresource,
  ],
});
export const persistentVolumeClaims = builtIn<objects.PersistentVolumeClaim>({
  kind: 'PersistentVolumeClaim',
  namespaced: true,
  shortNames: ['pvc'],
  subresources: [statusSubresource],
});
export const persistentVolumes = builtIn<objects.PersistentVolume>({
  kind: 'PersistentVolume',
  namespaced: false,
  shortNames: ['pv'],
  subresources: [statusSubresource],
});
export const pods = builtIn<objects.Pod>({
  kind: 'Pod',
  namespaced: true,
  shortNames: ['po'],
  categories: ['all'],
  subresources: [
    { name: 'attach', kind: 'PodAttachOptions', verbs: ['create', 'get'] },
    { name: 'binding', kind: 'Binding', verbs: ['create'] },
    { name: 'ephemeralcontainers', verbs: ['get', 'patch', 'update'] },
    { name: 'eviction', group: 'policy', version: 'v1', kind: 'Eviction', verbs: ['create'] },
    { name: 'exec', kind: 'PodExecOptions', verbs: ['create', 'get'] },
    { name: 'log', verbs: ['get'] },
    { name: 'portforward', kind: 'PodPortForwardOptions', verbs: ['create', 'get'] },
    { name: 'proxy', kind: 'PodProxyOptions', verbs: ['create', 'delete', 'get', 'patch', 'update'] },
    { name: 'resize', verbs: ['get', 'patch', 'update'] },
    statusSubresource,
  ],
});
export const podTemplates = builtIn<objects.PodTemplate>({
  kind: 'PodTemplate',
  namespaced: true,
});
export const replicationControllers = builtIn<objects.ReplicationController>({
  kind: 'ReplicationController',
  namespaced: true,
  shortNames: ['rc'],
  categories: ['all'],
  subresources: [scaleSubresource, statusSubresource],
});
export const resourceQuotas = builtIn<objects.ResourceQuota>({
  kind: 'ResourceQuota',
  namespaced: true,
  shortNames: ['quota'],
  subresources: [statusSubresource],
});
export const secrets = builtIn<objects.Secret>({
  kind: 'Secret',
  namespaced: true,
});
export const serviceAccounts = builtIn<objects.ServiceAccount>({
  kind: 'ServiceAccount',
  namespaced: true,
  shortNames: ['sa'],
  subresources: [
    { name: 'token', group: 'authentication.k8s.io', version: 'v1', kind: 'TokenRequest', verbs: ['create'] },
  ],
});
export const services = builtIn<objects.Service>({
  kind: 'Service',
  namespaced: true,
  shortNames: ['svc'],
  categories: ['all'],
  subresources: [
    { name: 'proxy', kind: 'ServiceProxyOptions', verbs: ['create', 'delete', 'get', 'patch', 'update'] },
    statusSubresource,
  ],
});
export const mutatingAdmissionPolicies = builtIn<objects.MutatingAdmissionPolicy>({
  group: 'admissionregistration.k8s.io',
  kind: 'MutatingAdmissionPolicy',
  namespaced: false,
  categories: ['api-extensions'],
});
export const mutatingAdmissionPolicyBindings = builtIn<objects.MutatingAdmissionPolicyBinding>({
  group: 'admissionregistration.k8s.io',
  kind: 'MutatingAdmissionPolicyBinding',
  namespaced: false,
  categories: ['api-extensions'],
});
export const mutatingWebhookConfigurations = builtIn<objects.MutatingWebhookConfiguration>({
  group: 'admissionregistration.k8s.io',
  kind: 'MutatingWebhookConfiguration',
  namespaced: false,
  categories: ['api-extensions'],
});
export const validatingAdmissionPolicies = builtIn<objects.ValidatingAdmissionPolicy>({
  group: 'admissionregistration.k8s.io',
  kind: 'ValidatingAdmissionPolicy',
  namespaced: false,
  categories: ['api-extensions'],
  subresources: [statusSubresource],
});
export const validatingAdmissionPolicyBindings = builtIn<objects.ValidatingAdmissionPolicyBinding>({
  group: 'admissionregistration.k8s.io',
  kind: 'ValidatingAdmissionPolicyBinding',
  namespaced: false,
  categories: ['api-extensions'],
});
export const validatingWebhookConfigurations = builtIn<objects.ValidatingWebhookConfiguration>({
  group: 'admissionregistration.k8s.io',
  kind: 'ValidatingWebhookConfiguration',
  namespaced: false,
  categories: ['api-extensions'],
});
export const customResourceDefinitions = builtIn<objects.CustomResourceDefinition>({
  group: 'apiextensions.k8s.io',
  kind: 'CustomResourceDefinition',
  namespaced: false,
  shortNames: ['crd', 'crds'],
  categories: ['api-extensions'],
  subresources: [statusSubresource],
});
export const apiServices = builtIn<objects.APIService>({
  group: 'apiregistration.k8s.io',
  kind: 'APIService',
  namespaced: false,
  categories: ['api-extensions'],
  subresources: [statusSubresource],
});
export const controllerRevisions = builtIn<objects.ControllerRevision>({
  group: 'apps',
  kind: 'ControllerRevision',
  namespaced: true,
});
export const daemonSets = builtIn<objects.DaemonSet>({
  group: 'apps',
  kind: 'DaemonSet',
  namespaced: true,
  shortNames: ['ds'],
  categories: ['all'],
  subresources: [statusSubresource],
});
export const deployments = builtIn<objects.Deployment>({
  group: 'apps',
  kind: 'Deployment',
  namespaced: true,
  shortNames: ['deploy'],
  categories: ['all'],
  subresources: [scaleSubresource, statusSubresource],
});
export const replicaSets = builtIn<objects.ReplicaSet>({
  group: 'apps',
  kind: 'ReplicaSet',
  namespaced: true,
  shortNames: ['rs'],
  categories: ['all'],
  subresources: [scaleSubresource, statusSubresource],
});
export const statefulSets = builtIn<objects.StatefulSet>({
  group: 'apps',
  kind: 'StatefulSet',
  namespaced: true,
  shortNames: ['sts'],
  categories: ['all'],
  subresources: [scaleSubresource, statusSubresource],
});
export const selfSubjectReviews = builtIn<objects.SelfSubjectReview>({
  group: 'authentication.k8s.io',
  kind: 'SelfSubjectReview',
  namespaced: false,
  verbs: ['create'],
  stored: false,
});
export const tokenReviews = builtIn<objects.TokenReview>({
  group: 'authentication.k8s.io',
  kind: 'TokenReview',
  namespaced: false,
  verbs: ['create'],
  stored: false,
});
export const localSubjectAccessReviews = builtIn<objects.LocalSubjectAccessReview>({
  group: 'authorization.k8s.io',
  kind: 'LocalSubjectAccessReview',
  namespaced: true,
  verbs: ['create'],
  stored: false,
});
export const selfSubjectAccessReviews = builtIn<objects.SelfSubjectAccessReview>({
  group: 'authorization.k8s.io',
  kind: 'SelfSubjectAccessReview',
  namespaced: false,
  verbs: ['create'],
  stored: false,
});
export const selfSubjectRulesReviews = builtIn<objects.SelfSubjectRulesReview>({
  group: 'authorization.k8s.io',
  kind: 'SelfSubjectRulesReview',
  namespaced: false,
  verbs: ['create'],
  stored: false,
});
export const subjectAccessReviews = builtIn<objects.SubjectAccessReview>({
  group: 'authorization.k8s.io',
  kind: 'SubjectAccessReview',
  namespaced: false,
  verbs: ['create'],
  stored: false,
});
export const horizontalPodAutoscalers = builtIn<objects.HorizontalPodAutoscaler>({
  group: 'autoscaling',
  version: 'v2',
  kind: 'HorizontalPodAutoscaler',
  model: 'V2HorizontalPodAutoscaler',
  namespaced: true,
  shortNames: ['hpa'],
  categories: ['all'],
  subresources: [statusSubresource],
});
/** The autoscaling/v1 view of the objects stored as `horizontalPodAutoscalers`. */
export const horizontalPodAutoscalersV1 = builtIn<objects.HorizontalPodAutoscalerV1>({
  group: 'autoscaling',
  kind: 'HorizontalPodAutoscaler',
  namespaced: true,
  shortNames: ['hpa'],
  categories: ['all'],
  subresources: [statusSubresource],
});
export const cronJobs = builtIn<objects.CronJob>({
  group: 'batch',
  kind: 'CronJob',
  namespaced: true,
  shortNames: ['cj'],
  categories: ['all'],
  subresources: [statusSubresource],
});
export const jobs = builtIn<objects.Job>({
  group: 'batch',
  kind: 'Job',
  namespaced: true,
  categories: ['all'],
  subresources: [statusSubresource],
});
export const certificateSigningRequests = builtIn<objects.CertificateSigningRequest>({
  group: 'certificates.k8s.io',
  kind: 'CertificateSigningRequest',
  namespaced: false,
  shortNames: ['csr'],
  subresources: [{ name: 'approval', verbs: ['get', 'patch', 'update'] }, statusSubresource],
});
export const clusterTrustBundles = builtIn<objects.ClusterTrustBundle>({
  group: 'certificates.k8s.io',
  kind: 'ClusterTrustBundle',
  namespaced: false,
});
export const podCertificateRequests = builtIn<objects.PodCertificateRequest>({
  group: 'certificates.k8s.io',
  kind: 'PodCertificateRequest',
  namespaced: true,
  subresources: [statusSubresource],
});
export const leases = builtIn<objects.Lease>({
  group: 'coordination.k8s.io',
  kind: 'Lease',
  namespaced: true,
});
export const endpointSlices = builtIn<objects.EndpointSlice>({
  group: 'discovery.k8s.io',
  kind: 'EndpointSlice',
  namespaced: true,
});
/** The events.k8s.io view of the objects stored as core `events`. */
export const eventsEvents = builtIn<objects.EventsEvent>({
  group: 'events.k8s.io',
  kind: 'Event',
  model: 'EventsV1Event',
  namespaced: true,
  shortNames: ['ev'],
});
export const flowSchemas = builtIn<objects.FlowSchema>({
  group: 'flowcontrol.apiserver.k8s.io',
  kind: 'FlowSchema',
  namespaced: false,
  subresources: [statusSubresource],
});
export const priorityLevelConfigurations = builtIn<objects.PriorityLevelConfiguration>({
  group: 'flowcontrol.apiserver.k8s.io',
  kind: 'PriorityLevelConfiguration',
  namespaced: false,
  subresources: [statusSubresource],
});
export const ingressClasses = builtIn<objects.IngressClass>({
  group: 'networking.k8s.io',
  kind: 'IngressClass',
  namespaced: false,
});
export const ingresses = builtIn<objects.Ingress>({
  group: 'networking.k8s.io',
  kind: 'Ingress',
  namespaced: true,
  shortNames: ['ing'],
  subresources: [statusSubresource],
});
export const ipAddresses = builtIn<objects.IPAddress>({
  group: 'networking.k8s.io',
  kind: 'IPAddress',
  namespaced: false,
  shortNames: ['ip'],
});
export const networkPolicies = builtIn<objects.NetworkPolicy>({
  group: 'networking.k8s.io',
  kind: 'NetworkPolicy',
  namespaced: true,
  shortNames: ['netpol'],
});
export const serviceCIDRs = builtIn<objects.ServiceCIDR>({
  group: 'networking.k8s.io',
  kind: 'ServiceCIDR',
  namespaced: false,
  subresources: [statusSubresource],
});
export const runtimeClasses = builtIn<objects.RuntimeClass>({
  group: 'node.k8s.io',
  kind: 'RuntimeClass',
  namespaced: false,
});
export const podDisruptionBudgets = builtIn<objects.PodDisruptionBudget>({
  group: 'policy',
  kind: 'PodDisruptionBudget',
  namespaced: true,
  shortNames: ['pdb'],
  subresources: [statusSubresource],
});
export const clusterRoleBindings = builtIn<objects.ClusterRoleBinding>({
  group: 'rbac.authorization.k8s.io',
  kind: 'ClusterRoleBinding',
  namespaced: false,
});
export const clusterRoles = builtIn<objects.ClusterRole>({
  group: 'rbac.authorization.k8s.io',
  kind: 'ClusterRole',
  namespaced: false,
});
export const roleBindings = builtIn<objects.RoleBinding>({
  group: 'rbac.authorization.k8s.io',
  kind: 'RoleBinding',
  namespaced: true,
});
export const roles = builtIn<objects.Role>({
  group: 'rbac.authorization.k8s.io',
  kind: 'Role',
  namespaced: true,
});
export const deviceClasses = builtIn<objects.DeviceClass>({
  group: 'resource.k8s.io',
  kind: 'DeviceClass',
  namespaced: false,
});
export const deviceTaintRules = builtIn<objects.DeviceTaintRule>({
  group: 'resource.k8s.io',
  kind: 'DeviceTaintRule',
  namespaced: false,
  subresources: [statusSubresource],
});
export const resourceClaims = builtIn<objects.ResourceClaim>({
  group: 'resource.k8s.io',
  kind: 'ResourceClaim',
  model: 'ResourceV1ResourceClaim',
  namespaced: true,
  subresources: [statusSubresource],
});
export const resourceClaimTemplates = builtIn<objects.ResourceClaimTemplate>({
  group: 'resource.k8s.io',
  kind: 'ResourceClaimTemplate',
  namespaced: true,
});
export const resourceSlices = builtIn<objects.ResourceSlice>({
  group: 'resource.k8s.io',
  kind: 'ResourceSlice',
  namespaced: false,
});
export const priorityClasses = builtIn<objects.PriorityClass>({
  group: 'scheduling.k8s.io',
  kind: 'PriorityClass',
  namespaced: false,
  shortNames: ['pc'],
});
export const csiDrivers = builtIn<objects.CSIDriver>({
  group: 'storage.k8s.io',
  kind: 'CSIDriver',
  namespaced: false,
});
export const csiNodes = builtIn<objects.CSINode>({
  group: 'storage.k8s.io',
  kind: 'CSINode',
  namespaced: false,
});
export const csiStorageCapacities = builtIn<objects.CSIStorageCapacity>({
  group: 'storage.k8s.io',
  kind: 'CSIStorageCapacity',
  namespaced: true,
});
export const storageClasses = builtIn<objects.StorageClass>({
  group: 'storage.k8s.io',
  kind: 'StorageClass',
  namespaced: false,
  shortNames: ['sc'],
});
export const volumeAttachments = builtIn<objects.VolumeAttachment>({
  group: 'storage.k8s.io',
  kind: 'VolumeAttachment',
  namespaced: false,
  subresources: [statusSubresource],
});
export const volumeAttributesClasses = builtIn<objects.VolumeAttributesClass>({
  group: 'storage.k8s.io',
  kind: 'VolumeAttributesClass',
  namespaced: false,
  shortNames: ['vac'],
});
export const storageVersionMigrations = builtIn<objects.StorageVersionMigration>({
  group: 'storagemigration.k8s.io',
  kind: 'StorageVersionMigration',
  namespaced: false,
  subresources: [statusSubresource],
});

/** Every built-in resource, by group, version and name in the order that discovery lists them. */
export const builtInResources: readonly Resource[] = [
  bindings,
  componentStatuses,
  configMaps,
  endpoints,
  events,
  limitRanges,
  namespaces,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  podTemplates,
  replicationControllers,
  resourceQuotas,
  secrets,
  serviceAccounts,
  services,
  mutatingAdmissionPolicies,
  mutatingAdmissionPolicyBindings,
  mutatingWebhookConfigurations,
  validatingAdmissionPolicies,
  validatingAdmissionPolicyBindings,
  validatingWebhookConfigurations,
  customResourceDefinitions,
  apiServices,
  controllerRevisions,
  daemonSets,
  deployments,
  replicaSets,
  statefulSets,
  selfSubjectReviews,
  tokenReviews,
  localSubjectAccessReviews,
  selfSubjectAccessReviews,
  selfSubjectRulesReviews,
  subjectAccessReviews,
  horizontalPodAutoscalers,
  horizontalPodAutoscalersV1,
  cronJobs,
  jobs,
  certificateSigningRequests,
  clusterTrustBundles,
  podCertificateRequests,
  leases,
  endpointSlices,
  eventsEvents,
  flowSchemas,
  priorityLevelConfigurations,
  ingressClasses,
  ingresses,
  ipAddresses,
  networkPolicies,
  serviceCIDRs,
  runtimeClasses,
  podDisruptionBudgets,
  clusterRoleBindings,
  clusterRoles,
  roleBindings,
  roles,
  deviceClasses,
  deviceTaintRules,
  resourceClaims,
  resourceClaimTemplates,
  resourceSlices,
  priorityClasses,
  csiDrivers,
  csiNodes,
  csiStorageCapacities,
  storageClasses,
  volumeAttachments,
  volumeAttributesClasses,
  storageVersionMigrations,
];

const byResource: ReadonlyMap<string, Resource> = new Map(
  builtInResources.map((each) => [`${each.group}/${each.version}/${each.resource}`, each]),
);
const byKind: ReadonlyMap<string, Resource> = new Map(
  builtInResources.map((each) => [`${each.group}/${each.version}/${each.kind}`, each]),
);

/** The built-in resource of a group, version and plural name. */
export function findResource(name: {
  readonly group: string;
  readonly version: string;
  readonly resource: string;
}): Resource | undefined {
  return byResource.get(`${name.group}/${name.version}/${name.resource}`);
}

/** The built-in resource of a group, version and kind. */
export function findResourceByKind(name: {
  readonly group: string;
  readonly version: string;
  readonly kind: string;
}): Resource | undefined {
  return byKind.get(`${name.group}/${name.version}/${name.kind}`);
}
