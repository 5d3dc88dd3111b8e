import { storageClassNameOf, volumeAnnotations, type PersistentVolume, type PersistentVolumeClaim } from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { formatAccessModes, orUnset } from './cells.ts';
import { ageColumn, column, nameColumn, tableOf, wide, type ColumnOf } from './column.ts';
import type { Meta } from './created-at.ts';

const classOf = (object: PersistentVolume | PersistentVolumeClaim): string => storageClassNameOf(object) ?? '';

const phaseOf = ({ metadata, status }: Meta & { status?: { phase?: string } }): string =>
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

interface StorageClass extends Meta {
  readonly provisioner?: string;
  readonly reclaimPolicy?: string;
  readonly volumeBindingMode?: string;
  readonly allowVolumeExpansion?: boolean;
}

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

interface CsiDriver extends Meta {
  readonly spec?: {
    attachRequired?: boolean;
    podInfoOnMount?: boolean;
    storageCapacity?: boolean;
    tokenRequests?: { audience?: string }[];
    requiresRepublish?: boolean;
    volumeLifecycleModes?: string[];
  };
}

const yesOrNo = (name: string, cell: (driver: CsiDriver) => boolean | undefined): ColumnOf<CsiDriver> =>
  column(name, (driver) => cell(driver) ?? false, { type: 'boolean' });

export const csiDriverTable: TableConvertor = tableOf<CsiDriver>([
  nameColumn(),
  column('AttachRequired', ({ spec }) => spec?.attachRequired ?? true, { type: 'boolean' }),
  yesOrNo('PodInfoOnMount', ({ spec }) => spec?.podInfoOnMount),
  yesOrNo('StorageCapacity', ({ spec }) => spec?.storageCapacity),
  column('TokenRequests', ({ spec }) =>
    orUnset((spec?.tokenRequests ?? []).map(({ audience = '' }) => audience).join(',')),
  ),
  yesOrNo('RequiresRepublish', ({ spec }) => spec?.requiresRepublish),
  column('Modes', ({ spec }) => (spec?.volumeLifecycleModes ?? []).join(',') || '<none>'),
  ageColumn(),
]);

interface VolumeAttributesClass extends Meta {
  readonly driverName?: string;
}

export const volumeAttributesClassTable: TableConvertor = tableOf<VolumeAttributesClass>([
  nameColumn(),
  column('DriverName', ({ driverName }) => driverName ?? ''),
  ageColumn(),
]);

interface VolumeAttachment extends Meta {
  readonly spec?: { attacher?: string; nodeName?: string; source?: { persistentVolumeName?: string } };
  readonly status?: { attached?: boolean };
}

export const volumeAttachmentTable: TableConvertor = tableOf<VolumeAttachment>([
  nameColumn(),
  column('Attacher', ({ spec }) => spec?.attacher ?? '', { format: 'name' }),
  column('PV', ({ spec }) => spec?.source?.persistentVolumeName ?? ''),
  column('Node', ({ spec }) => spec?.nodeName ?? ''),
  column('Attached', ({ status }) => status?.attached ?? false, { type: 'boolean' }),
  ageColumn(),
]);

interface CsiNode extends Meta {
  readonly spec?: { drivers?: unknown[] };
}

export const csiNodeTable: TableConvertor = tableOf<CsiNode>([
  nameColumn(),
  column('Drivers', ({ spec }) => (spec?.drivers ?? []).length, { type: 'integer' }),
  ageColumn(),
]);
