import type { GroupResource } from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import {
  componentStatusTable,
  configMapTable,
  endpointsTable,
  eventTable,
  namespaceTable,
  nodeTable,
  secretTable,
  serviceAccountTable,
  serviceTable,
} from './core.ts';
import { endpointSliceTable } from './discovery.ts';
import { ingressClassTable, ingressTable, ipAddressTable, networkPolicyTable, serviceCidrTable } from './networking.ts';
import { leaseTable } from './coordination.ts';
import { podTable } from './pod-columns.ts';
import { apiServiceTable } from './apiregistration.ts';
import { bindingTable } from './rbac.ts';
import { createdAtTable } from './created-at.ts';
import {
  csiDriverTable,
  csiNodeTable,
  persistentVolumeClaimTable,
  persistentVolumeTable,
  storageClassTable,
  volumeAttachmentTable,
  volumeAttributesClassTable,
} from './storage.ts';
import { csrTable } from './certificates.ts';
import { flowSchemaTable, priorityLevelConfigurationTable } from './flowcontrol.ts';
import { hpaTable } from './autoscaling.ts';
import { pdbTable } from './policy.ts';
import { priorityClassTable } from './scheduling.ts';
import { nameAndAgeTable, resourceClaimTable, resourceSliceTable } from './resource.ts';
import { resourceQuotaTable } from './resource-quota.ts';
import { runtimeClassTable } from './node.ts';
import {
  validatingAdmissionPolicyBindingTable,
  validatingAdmissionPolicyTable,
  webhookConfigurationTable,
} from './admissionregistration.ts';
import {
  controllerRevisionTable,
  daemonSetTable,
  deploymentTable,
  podTemplateTable,
  replicaSetTable,
  replicationControllerTable,
  statefulSetTable,
} from './apps.ts';
import { cronJobTable, jobTable } from './batch.ts';

/** Keyed by `resource.group`, or by the resource alone for the core group. Unlisted resources use `createdAtTable`. */
const tables: Readonly<Record<string, TableConvertor>> = {
  componentstatuses: componentStatusTable,
  configmaps: configMapTable,
  endpoints: endpointsTable,
  events: eventTable,
  'events.events.k8s.io': eventTable,
  namespaces: namespaceTable,
  nodes: nodeTable,
  persistentvolumeclaims: persistentVolumeClaimTable,
  persistentvolumes: persistentVolumeTable,
  pods: podTable,
  podtemplates: podTemplateTable,
  replicationcontrollers: replicationControllerTable,
  resourcequotas: resourceQuotaTable,
  secrets: secretTable,
  serviceaccounts: serviceAccountTable,
  services: serviceTable,
  'mutatingwebhookconfigurations.admissionregistration.k8s.io': webhookConfigurationTable,
  'validatingwebhookconfigurations.admissionregistration.k8s.io': webhookConfigurationTable,
  'validatingadmissionpolicies.admissionregistration.k8s.io': validatingAdmissionPolicyTable,
  'validatingadmissionpolicybindings.admissionregistration.k8s.io': validatingAdmissionPolicyBindingTable,
  'apiservices.apiregistration.k8s.io': apiServiceTable,
  'controllerrevisions.apps': controllerRevisionTable,
  'daemonsets.apps': daemonSetTable,
  'deployments.apps': deploymentTable,
  'replicasets.apps': replicaSetTable,
  'statefulsets.apps': statefulSetTable,
  'horizontalpodautoscalers.autoscaling': hpaTable,
  'cronjobs.batch': cronJobTable,
  'jobs.batch': jobTable,
  'certificatesigningrequests.certificates.k8s.io': csrTable,
  'leases.coordination.k8s.io': leaseTable,
  'endpointslices.discovery.k8s.io': endpointSliceTable,
  'flowschemas.flowcontrol.apiserver.k8s.io': flowSchemaTable,
  'prioritylevelconfigurations.flowcontrol.apiserver.k8s.io': priorityLevelConfigurationTable,
  'ingressclasses.networking.k8s.io': ingressClassTable,
  'ingresses.networking.k8s.io': ingressTable,
  'ipaddresses.networking.k8s.io': ipAddressTable,
  'networkpolicies.networking.k8s.io': networkPolicyTable,
  'servicecidrs.networking.k8s.io': serviceCidrTable,
  'runtimeclasses.node.k8s.io': runtimeClassTable,
  'poddisruptionbudgets.policy': pdbTable,
  'clusterrolebindings.rbac.authorization.k8s.io': bindingTable,
  'rolebindings.rbac.authorization.k8s.io': bindingTable,
  'priorityclasses.scheduling.k8s.io': priorityClassTable,
  'csidrivers.storage.k8s.io': csiDriverTable,
  'csinodes.storage.k8s.io': csiNodeTable,
  'storageclasses.storage.k8s.io': storageClassTable,
  'volumeattachments.storage.k8s.io': volumeAttachmentTable,
  'volumeattributesclasses.storage.k8s.io': volumeAttributesClassTable,
  'deviceclasses.resource.k8s.io': nameAndAgeTable,
  'resourceclaims.resource.k8s.io': resourceClaimTable,
  'resourceclaimtemplates.resource.k8s.io': nameAndAgeTable,
  'resourceslices.resource.k8s.io': resourceSliceTable,
};

/** The table of a resource, by group and plural name. */
export function tableFor({ group, resource }: GroupResource): TableConvertor {
  const key = group === '' ? resource : `${resource}.${group}`;
  return tables[key] ?? createdAtTable;
}
