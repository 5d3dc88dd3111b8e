import {
  formatLabelSelector,
  type ControllerRevision,
  type DaemonSet,
  type Deployment,
  type PodTemplate,
  type ReplicaSet,
  type ReplicationController,
  type StatefulSet,
} from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { containerImages, containerNames, formatLabels } from './cells.ts';
import { ageColumn, column, nameColumn, tableOf, wide } from './column.ts';
import { integer, containers } from './workload-cells.ts';

export const deploymentTable: TableConvertor = tableOf<Deployment>([
  nameColumn(),
  column('Ready', ({ spec, status }) => `${status?.readyReplicas ?? 0}/${spec?.replicas ?? 0}`),
  column('Up-to-date', ({ status }) => status?.updatedReplicas ?? 0),
  column('Available', ({ status }) => status?.availableReplicas ?? 0),
  ageColumn(),
  ...containers<Deployment>(),
  wide('Selector', ({ spec }) => formatLabelSelector(spec?.selector)),
]);

export const replicaSetTable: TableConvertor = tableOf<ReplicaSet>([
  nameColumn(),
  integer('Desired', ({ spec }) => spec?.replicas),
  integer('Current', ({ status }) => status?.replicas),
  integer('Ready', ({ status }) => status?.readyReplicas),
  ageColumn(),
  ...containers<ReplicaSet>(),
  wide('Selector', ({ spec }) => formatLabelSelector(spec?.selector)),
]);

export const replicationControllerTable: TableConvertor = tableOf<ReplicationController>([
  nameColumn(),
  integer('Desired', ({ spec }) => spec?.replicas),
  integer('Current', ({ status }) => status?.replicas),
  integer('Ready', ({ status }) => status?.readyReplicas),
  ageColumn(),
  ...containers<ReplicationController>(),
  wide('Selector', ({ spec }) => formatLabels(spec?.selector)),
]);

export const daemonSetTable: TableConvertor = tableOf<DaemonSet>([
  nameColumn(),
  integer('Desired', ({ status }) => status?.desiredNumberScheduled),
  integer('Current', ({ status }) => status?.currentNumberScheduled),
  integer('Ready', ({ status }) => status?.numberReady),
  integer('Up-to-date', ({ status }) => status?.updatedNumberScheduled),
  integer('Available', ({ status }) => status?.numberAvailable),
  column('Node Selector', ({ spec }) => formatLabels(spec?.template?.spec?.nodeSelector)),
  ageColumn(),
  ...containers<DaemonSet>(),
  wide('Selector', ({ spec }) => formatLabelSelector(spec?.selector)),
]);

export const statefulSetTable: TableConvertor = tableOf<StatefulSet>([
  nameColumn(),
  column('Ready', ({ spec, status }) => `${status?.readyReplicas ?? 0}/${spec?.replicas ?? 0}`),
  ageColumn(),
  ...containers<StatefulSet>(),
]);

export const controllerRevisionTable: TableConvertor = tableOf<ControllerRevision>([
  nameColumn(),
  column('Controller', ({ metadata }) => {
    const owner = metadata.ownerReferences?.find(({ controller }) => controller === true);
    if (owner === undefined) return '<none>';
    const [group = ''] = owner.apiVersion.includes('/') ? owner.apiVersion.split('/') : [''];
    return `${owner.kind.toLowerCase()}${group === '' ? '' : `.${group}`}/${owner.name}`;
  }),
  column('Revision', ({ revision }) => revision ?? 0),
  ageColumn(),
]);

export const podTemplateTable: TableConvertor = tableOf<PodTemplate>([
  nameColumn(),
  column('Containers', ({ template }) => containerNames(template?.spec)),
  column('Images', ({ template }) => containerImages(template?.spec)),
  column('Pod Labels', ({ template }) => formatLabels(template?.metadata?.labels)),
]);
