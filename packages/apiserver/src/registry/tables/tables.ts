import type {
  APIService,
  CertificateSigningRequest,
  EndpointSlice,
  GroupResource,
  Lease,
  PodDisruptionBudget,
  PriorityClass,
  ResourceQuota,
  RoleBinding,
  RuntimeClass,
  StorageVersionMigration,
} from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { firstOf, SHOWN_MAX } from './cells.ts';
import { ageColumn, column, nameColumn, tableOf, wide } from './column.ts';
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
import { humanDuration } from './duration.ts';
import { ingressClassTable, ingressTable, ipAddressTable, networkPolicyTable, serviceCidrTable } from './networking.ts';
import { podTable } from './pod-columns.ts';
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
import { flowSchemaTable, priorityLevelConfigurationTable } from './flowcontrol.ts';
import { hpaTable } from './autoscaling.ts';
import { customResourceDefinitionTable } from './apiextensions.ts';
import { clusterTrustBundleTable, podCertificateRequestTable } from './certificates.ts';
import { deviceTaintRuleTable, nameAndAgeTable, resourceClaimTable, resourceSliceTable } from './resource.ts';
import {
  mutatingAdmissionPolicyTable,
  policyBindingTable,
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

function apiServiceAvailability({ status }: APIService): string {
  const condition = (status?.conditions ?? []).find((each) => each.type === 'Available');
  if (condition === undefined) return 'Unknown';
  const { status: isAvailable, reason = '' } = condition;
  return isAvailable === 'True' || reason === '' ? isAvailable : `${isAvailable} (${reason})`;
}

const apiServiceTable: TableConvertor = tableOf<APIService>([
  nameColumn(),
  column('Service', ({ spec }) =>
    spec?.service === undefined ? 'Local' : `${spec.service.namespace ?? ''}/${spec.service.name ?? ''}`,
  ),
  column('Available', apiServiceAvailability),
  ageColumn(),
]);

function csrCondition({ status }: CertificateSigningRequest): string {
  const has = (type: string): boolean => (status?.conditions ?? []).some((each) => each.type === type);
  let text = has('Denied') ? 'Denied' : has('Approved') ? 'Approved' : 'Pending';
  if (has('Failed')) text += ',Failed';
  if ((status?.certificate ?? '') !== '') text += ',Issued';
  return text;
}

const csrTable: TableConvertor = tableOf<CertificateSigningRequest>([
  nameColumn(),
  ageColumn(),
  column('SignerName', ({ spec }) => spec?.signerName ?? '<none>'),
  column('Requestor', ({ spec }) => spec?.username ?? ''),
  column('RequestedDuration', ({ spec }) =>
    spec?.expirationSeconds === undefined ? '<none>' : humanDuration(spec.expirationSeconds * 1000),
  ),
  column('Condition', csrCondition),
]);

const leaseTable: TableConvertor = tableOf<Lease>([
  nameColumn(),
  column('Holder', ({ spec }) => spec?.holderIdentity ?? ''),
  ageColumn(),
]);

const endpointSliceTable: TableConvertor = tableOf<EndpointSlice>([
  nameColumn(),
  column('AddressType', ({ addressType }) => addressType),
  column('Ports', ({ ports }) =>
    firstOf(
      (ports ?? []).map(({ port }) => String(port ?? '*')),
      SHOWN_MAX,
      '<unset>',
    ),
  ),
  column('Endpoints', ({ endpoints }) =>
    firstOf(
      (endpoints ?? []).flatMap(({ addresses }) => addresses),
      SHOWN_MAX,
      '<unset>',
    ),
  ),
  ageColumn(),
]);

const runtimeClassTable: TableConvertor = tableOf<RuntimeClass>([
  nameColumn(),
  column('Handler', ({ handler }) => handler ?? ''),
  ageColumn(),
]);

const pdbTable: TableConvertor = tableOf<PodDisruptionBudget>([
  nameColumn(),
  column('Min Available', ({ spec }) => String(spec?.minAvailable ?? 'N/A')),
  column('Max Unavailable', ({ spec }) => String(spec?.maxUnavailable ?? 'N/A')),
  column('Allowed Disruptions', ({ status }) => status?.disruptionsAllowed ?? 0, { type: 'integer' }),
  ageColumn(),
]);

const subjectsOf =
  (wanted: string) =>
  ({ subjects }: RoleBinding): string =>
    (subjects ?? [])
      .filter(({ kind }) => kind === wanted)
      .map(({ name, namespace }) => (wanted === 'ServiceAccount' ? `${namespace ?? ''}/${name}` : name))
      .join(', ');

const bindingTable: TableConvertor = tableOf<RoleBinding>([
  nameColumn(),
  column('Role', ({ roleRef }) => `${roleRef?.kind ?? ''}/${roleRef?.name ?? ''}`),
  ageColumn(),
  wide('Users', subjectsOf('User')),
  wide('Groups', subjectsOf('Group')),
  wide('ServiceAccounts', subjectsOf('ServiceAccount')),
]);

function quotaCells({ status }: ResourceQuota, isLimit: boolean): string {
  return Object.keys(status?.hard ?? {})
    .filter((name) => name.startsWith('limits') === isLimit)
    .toSorted()
    .map((name) => `${name}: ${status?.used?.[name] ?? '0'}/${status?.hard?.[name] ?? '0'}`)
    .join(', ');
}

const resourceQuotaTable: TableConvertor = tableOf<ResourceQuota>([
  nameColumn(),
  column('Request', (quota) => quotaCells(quota, false)),
  column('Limit', (quota) => quotaCells(quota, true)),
  ageColumn(),
]);

const priorityClassTable: TableConvertor = tableOf<PriorityClass>([
  nameColumn(),
  column('Value', ({ value }) => value ?? 0, { type: 'integer' }),
  column('Global-Default', ({ globalDefault }) => globalDefault ?? false, { type: 'boolean' }),
  ageColumn(),
  column('PreemptionPolicy', ({ preemptionPolicy }) => preemptionPolicy ?? ''),
]);

const migrationStates = ['Running', 'Succeeded', 'Failed'];

const migrationTable: TableConvertor = tableOf<StorageVersionMigration>([
  { ...nameColumn(), format: '' },
  column('Resource', ({ spec }) => [spec?.resource?.resource, spec?.resource?.group].filter(Boolean).join('.')),
  column(
    'Status',
    ({ status }) =>
      status?.conditions?.findLast((each) => each.status === 'True' && migrationStates.includes(each.type))?.type ??
      'Unknown',
  ),
]);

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
  'mutatingadmissionpolicies.admissionregistration.k8s.io': mutatingAdmissionPolicyTable,
  'mutatingadmissionpolicybindings.admissionregistration.k8s.io': policyBindingTable,
  'mutatingwebhookconfigurations.admissionregistration.k8s.io': webhookConfigurationTable,
  'validatingwebhookconfigurations.admissionregistration.k8s.io': webhookConfigurationTable,
  'validatingadmissionpolicies.admissionregistration.k8s.io': validatingAdmissionPolicyTable,
  'validatingadmissionpolicybindings.admissionregistration.k8s.io': policyBindingTable,
  'customresourcedefinitions.apiextensions.k8s.io': customResourceDefinitionTable,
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
  'clustertrustbundles.certificates.k8s.io': clusterTrustBundleTable,
  'podcertificaterequests.certificates.k8s.io': podCertificateRequestTable,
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
  'devicetaintrules.resource.k8s.io': deviceTaintRuleTable,
  'resourceclaims.resource.k8s.io': resourceClaimTable,
  'resourceclaimtemplates.resource.k8s.io': nameAndAgeTable,
  'resourceslices.resource.k8s.io': resourceSliceTable,
  'storageversionmigrations.storagemigration.k8s.io': migrationTable,
};

/** The table of a resource, by group and plural name. */
export function tableFor({ group, resource }: GroupResource): TableConvertor {
  const key = group === '' ? resource : `${resource}.${group}`;
  return tables[key] ?? createdAtTable;
}
