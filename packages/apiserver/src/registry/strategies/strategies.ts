import type { Resource } from '@naru/api';
import type { Strategy } from '../strategy.ts';
import * as admission from './admissionregistration/admission-policies.ts';
import { apiServiceStrategy } from './apiregistration/api-service.ts';
import * as batch from './batch/jobs.ts';
import { configMapStrategy, secretStrategy } from './core/config-map.ts';
import { eventStrategy } from './core/event.ts';
import { leaseStrategy } from './coordination/lease.ts';
import { namespaceStrategy } from './core/namespace.ts';
import { nodeStrategy } from './core/node.ts';
import * as csi from './storage/csi.ts';
import { customResourceDefinitionStrategy } from './apiextensions/custom-resource-definition.ts';
import * as flowControl from './flowcontrol/priority-and-fairness.ts';
import { endpointSliceStrategy } from './discovery/endpoint-slice.ts';
import { endpointsStrategy } from './core/endpoints.ts';
import { ingressClassStrategy, ingressStrategy } from './networking/ingress.ts';
import { networkPolicyStrategy } from './networking/network-policy.ts';
import { deviceClassStrategy } from './resource/device-class.ts';
import { resourceClaimStrategy, resourceClaimTemplateStrategy } from './resource/resource-claim.ts';
import { resourceSliceStrategy } from './resource/resource-slice.ts';
import { ipAddressStrategy } from './networking/ip-address.ts';
import { serviceCidrStrategy } from './networking/service-cidr.ts';
import { persistentVolumeClaimStrategy } from './core/persistent-volume-claim.ts';
import { podStrategy } from './core/pod.ts';
import { csrStrategy } from './certificates/certificate-signing-request.ts';
import { clusterTrustBundleStrategy } from './certificates/cluster-trust-bundle.ts';
import { podCertificateRequestStrategy } from './certificates/pod-certificate-request.ts';
import { deviceTaintRuleStrategy } from './resource/device-taint-rule.ts';
import { storageVersionMigrationStrategy } from './storagemigration/storage-version-migration.ts';
import { hpaStrategy } from './autoscaling/horizontal-pod-autoscaler.ts';
import { limitRangeStrategy } from './core/limit-range.ts';
import { mutatingWebhookStrategy, validatingWebhookStrategy } from './admissionregistration/webhook-configuration.ts';
import { pdbStrategy } from './policy/pod-disruption-budget.ts';
import { priorityClassStrategy } from './scheduling/priority-class.ts';
import { runtimeClassStrategy } from './node/runtime-class.ts';
import * as rbac from './rbac/roles.ts';
import { requiredFieldErrors } from './required-fields.ts';
import { resourceQuotaStrategy } from './core/resource-quota.ts';
import { serviceStrategy } from './core/service.ts';
import { persistentVolumeStrategy } from './core/persistent-volume.ts';
import { storageClassStrategy, volumeAttributesClassStrategy } from './storage/storage-class.ts';
import { controllerRevisionStrategy } from './apps/controller-revision.ts';
import { podTemplateStrategy } from './core/pod-template.ts';
import * as workloads from './apps/workloads.ts';
import { serviceAccountStrategy } from './core/service-account.ts';

/** Keyed by `resource.group`, or by the resource alone for the core group. */
export const strategies: Readonly<Record<string, Strategy>> = {
  configmaps: configMapStrategy,
  endpoints: endpointsStrategy,
  events: eventStrategy,
  limitranges: limitRangeStrategy,
  namespaces: namespaceStrategy,
  nodes: nodeStrategy,
  persistentvolumeclaims: persistentVolumeClaimStrategy,
  persistentvolumes: persistentVolumeStrategy,
  pods: podStrategy,
  podtemplates: podTemplateStrategy,
  replicationcontrollers: workloads.replicationControllerStrategy,
  resourcequotas: resourceQuotaStrategy,
  secrets: secretStrategy,
  serviceaccounts: serviceAccountStrategy,
  services: serviceStrategy,
  'mutatingadmissionpolicies.admissionregistration.k8s.io': admission.mutatingAdmissionPolicyStrategy,
  'mutatingadmissionpolicybindings.admissionregistration.k8s.io': admission.mutatingAdmissionPolicyBindingStrategy,
  'validatingadmissionpolicies.admissionregistration.k8s.io': admission.validatingAdmissionPolicyStrategy,
  'validatingadmissionpolicybindings.admissionregistration.k8s.io': admission.validatingAdmissionPolicyBindingStrategy,
  'mutatingwebhookconfigurations.admissionregistration.k8s.io': mutatingWebhookStrategy,
  'validatingwebhookconfigurations.admissionregistration.k8s.io': validatingWebhookStrategy,
  'customresourcedefinitions.apiextensions.k8s.io': customResourceDefinitionStrategy,
  'apiservices.apiregistration.k8s.io': apiServiceStrategy,
  'controllerrevisions.apps': controllerRevisionStrategy,
  'daemonsets.apps': workloads.daemonSetStrategy,
  'deployments.apps': workloads.deploymentStrategy,
  'replicasets.apps': workloads.replicaSetStrategy,
  'statefulsets.apps': workloads.statefulSetStrategy,
  'horizontalpodautoscalers.autoscaling': hpaStrategy,
  'cronjobs.batch': batch.cronJobStrategy,
  'jobs.batch': batch.jobStrategy,
  'certificatesigningrequests.certificates.k8s.io': csrStrategy,
  'clustertrustbundles.certificates.k8s.io': clusterTrustBundleStrategy,
  'podcertificaterequests.certificates.k8s.io': podCertificateRequestStrategy,
  'leases.coordination.k8s.io': leaseStrategy,
  'endpointslices.discovery.k8s.io': endpointSliceStrategy,
  'ipaddresses.networking.k8s.io': ipAddressStrategy,
  'servicecidrs.networking.k8s.io': serviceCidrStrategy,
  'flowschemas.flowcontrol.apiserver.k8s.io': flowControl.flowSchemaStrategy,
  'prioritylevelconfigurations.flowcontrol.apiserver.k8s.io': flowControl.priorityLevelConfigurationStrategy,
  'ingressclasses.networking.k8s.io': ingressClassStrategy,
  'ingresses.networking.k8s.io': ingressStrategy,
  'networkpolicies.networking.k8s.io': networkPolicyStrategy,
  'runtimeclasses.node.k8s.io': runtimeClassStrategy,
  'poddisruptionbudgets.policy': pdbStrategy,
  'clusterrolebindings.rbac.authorization.k8s.io': rbac.clusterRoleBindingStrategy,
  'clusterroles.rbac.authorization.k8s.io': rbac.clusterRoleStrategy,
  'rolebindings.rbac.authorization.k8s.io': rbac.roleBindingStrategy,
  'roles.rbac.authorization.k8s.io': rbac.roleStrategy,
  'deviceclasses.resource.k8s.io': deviceClassStrategy,
  'devicetaintrules.resource.k8s.io': deviceTaintRuleStrategy,
  'resourceclaims.resource.k8s.io': resourceClaimStrategy,
  'resourceclaimtemplates.resource.k8s.io': resourceClaimTemplateStrategy,
  'resourceslices.resource.k8s.io': resourceSliceStrategy,
  'priorityclasses.scheduling.k8s.io': priorityClassStrategy,
  'csidrivers.storage.k8s.io': csi.csiDriverStrategy,
  'csinodes.storage.k8s.io': csi.csiNodeStrategy,
  'csistoragecapacities.storage.k8s.io': csi.csiStorageCapacityStrategy,
  'storageclasses.storage.k8s.io': storageClassStrategy,
  'volumeattributesclasses.storage.k8s.io': volumeAttributesClassStrategy,
  'volumeattachments.storage.k8s.io': csi.volumeAttachmentStrategy,
  'storageversionmigrations.storagemigration.k8s.io': storageVersionMigrationStrategy,
};

/** The strategy of a resource. The fallback strategy checks only the fields that the schema requires. */
export function strategyFor({ group, resource, model }: Pick<Resource, 'group' | 'resource' | 'model'>): Strategy {
  const key = group === '' ? resource : `${resource}.${group}`;
  return strategies[key] ?? { validate: (object) => requiredFieldErrors(model, object) };
}
