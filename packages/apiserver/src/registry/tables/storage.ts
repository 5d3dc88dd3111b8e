import {
  defaultStorageClassOf,
  storageClassNameOf,
  volumeAnnotations,
  type CSIDriver,
  type CSINode,
  type KubeObject,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type StorageClass,
  type UnstructuredObject,
  type VolumeAttachment,
  type VolumeAttributesClass,
} from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { formatAccessModes, orUnset } from './cells.ts';
import { ageColumn, column, nameColumn, tableOf, wide, type ColumnOf } from './column.ts';

const classOf = (object: PersistentVolume | PersistentVolumeClaim): string => storageClassNameOf(object) ?? '';

const phaseOf = ({ metadata, status }: KubeObject & { status?: { phase?: string } }): string =>
  metadata.deletionTimestamp === undefined ? (status?.phase ?? '') : 'Terminating';

export const persistentVolumeTable: TableConvertor = tableOf<PersistentVolume>([
  nameColumn(),
  column('Capacity', ({ spec }) => spec?.capacity?.['storage'] ?? ''),
  column('Access Modes', ({ spec }) => formatAccessModes(spec?.accessModes)),
  column('Reclaim Policy', ({ spec }) => spec?.persistentVolumeReclaimPolicy ?? ''),
  column('Status', phaseOf),
  column('Claim', ({ spec }) =>
    spec?.claimRef === undefined ? '' : `${spec.claimRef.namespace ?? ''}/${spec.claimRef.name ?? ''}`,
  ),
  column('StorageClass', classOf),
  column('VolumeAttributesClass', ({ spec }) => orUnset(spec?.volumeAttributesClassName)),
  column('Reason', ({ status }) => status?.reason ?? ''),
  ageColumn(),
  wide('VolumeMode', ({ spec }) => orUnset(spec?.volumeMode)),
]);

const isBound = ({ spec }: PersistentVolumeClaim): boolean => (spec?.volumeName ?? '') !== '';

export const persistentVolumeClaimTable: TableConvertor = tableOf<PersistentVolumeClaim>([
  nameColumn(),
  column('Status', phaseOf),
  column('Volume', ({ spec }) => spec?.volumeName ?? ''),
  column('Capacity', (claim) => (isBound(claim) ? (claim.status?.capacity?.['storage'] ?? '') : '')),
  column('Access Modes', (claim) => (isBound(claim) ? formatAccessModes(claim.status?.accessModes) : '')),
  column('StorageClass', classOf),
  column('VolumeAttributesClass', ({ spec }) => orUnset(spec?.volumeAttributesClassName)),
  ageColumn(),
  wide('VolumeMode', ({ spec }) => orUnset(spec?.volumeMode)),
]);

export const storageClassTable: TableConvertor = tableOf<StorageClass>([
  column(
    'Name',
    ({ metadata }) =>
      metadata.annotations?.[volumeAnnotations.isDefaultClass] === 'true'
        ? `${metadata.name} (default)`
        : metadata.name,
    { format: 'name' },
  ),
  column('Provisioner', ({ provisioner }) => provisioner ?? ''),
  column('ReclaimPolicy', ({ reclaimPolicy }) => reclaimPolicy ?? 'Delete'),
  column('VolumeBindingMode', ({ volumeBindingMode }) => volumeBindingMode ?? 'Immediate'),
  column('AllowVolumeExpansion', ({ allowVolumeExpansion }) => allowVolumeExpansion ?? false),
  ageColumn(),
]);

const yesOrNo = (name: string, cell: (driver: CSIDriver) => boolean | undefined): ColumnOf<CSIDriver> =>
  column(name, (driver) => cell(driver) ?? false, { type: 'boolean' });

export const csiDriverTable: TableConvertor = tableOf<CSIDriver>([
  nameColumn(),
  column('AttachRequired', ({ spec }) => spec?.attachRequired ?? true, { type: 'boolean' }),
  yesOrNo('PodInfoOnMount', ({ spec }) => spec?.podInfoOnMount),
  yesOrNo('StorageCapacity', ({ spec }) => spec?.storageCapacity),
  column('TokenRequests', ({ spec }) => orUnset((spec?.tokenRequests ?? []).map(({ audience }) => audience).join(','))),
  yesOrNo('RequiresRepublish', ({ spec }) => spec?.requiresRepublish),
  column('Modes', ({ spec }) => (spec?.volumeLifecycleModes ?? []).join(',') || '<none>'),
  ageColumn(),
]);

export const volumeAttributesClassTable: TableConvertor = tableOf<VolumeAttributesClass>([
  nameColumn(),
  column('DriverName', ({ driverName }) => driverName ?? ''),
  ageColumn(),
]);

export const volumeAttachmentTable: TableConvertor = tableOf<VolumeAttachment>([
  nameColumn(),
  column('Attacher', ({ spec }) => spec?.attacher ?? '', { format: 'name' }),
  column('PV', ({ spec }) => spec?.source?.persistentVolumeName ?? ''),
  column('Node', ({ spec }) => spec?.nodeName ?? ''),
  column('Attached', ({ status }) => status?.attached ?? false, { type: 'boolean' }),
  ageColumn(),
]);

export const csiNodeTable: TableConvertor = tableOf<CSINode>([
  nameColumn(),
  column('Drivers', ({ spec }) => (spec?.drivers ?? []).length, { type: 'integer' }),
  ageColumn(),
]);

/** The table for a list of objects. Of several default StorageClasses, it marks only the one that new claims get. */
export function listTableOf(table: TableConvertor, list: () => readonly UnstructuredObject[]): TableConvertor {
  if (table !== storageClassTable) return table;
  const effective = defaultStorageClassOf(list() as readonly unknown[] as readonly StorageClass[])?.metadata.name;
  return {
    columns: table.columns,
    cells: (object) =>
      object.metadata.name === effective ? table.cells(object) : table.cells(object).with(0, object.metadata.name),
  };
}
