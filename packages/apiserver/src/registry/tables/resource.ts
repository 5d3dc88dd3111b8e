import type { DeviceTaintRule, KubeObject, ResourceClaim, ResourceSlice } from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { ageColumn, column, nameColumn, tableOf } from './column.ts';
import { ageOf } from './duration.ts';

/** The table of DeviceClass and ResourceClaimTemplate. */
export const nameAndAgeTable: TableConvertor = tableOf<KubeObject>([nameColumn(), ageColumn()]);

function stateOf({ metadata, status = {} }: ResourceClaim): string {
  const isDeleted = metadata.deletionTimestamp !== undefined;
  const states = isDeleted ? ['deleted'] : [];
  if (status.allocation === undefined) {
    if (!isDeleted) states.push('pending');
  } else {
    states.push('allocated');
    if ((status.reservedFor ?? []).length > 0) states.push('reserved');
  }
  return states.join(',');
}

export const resourceClaimTable: TableConvertor = tableOf<ResourceClaim>([
  nameColumn(),
  column('State', stateOf),
  ageColumn(),
]);

export const resourceSliceTable: TableConvertor = tableOf<ResourceSlice>([
  nameColumn(),
  column('Node', ({ spec }) => spec?.nodeName ?? ''),
  column('Driver', ({ spec }) => spec?.driver ?? ''),
  column('Pool', ({ spec }) => spec?.pool?.name ?? ''),
  ageColumn(),
]);

export const deviceTaintRuleTable: TableConvertor = tableOf<DeviceTaintRule>([
  nameColumn(),
  column('Key', ({ spec }) => spec?.taint?.key),
  column('Value', ({ spec }) => spec?.taint?.value ?? ''),
  column('Effect', ({ spec }) => spec?.taint?.effect),
  column('TimeAdded', ({ spec }) => ageOf(spec?.taint?.timeAdded)),
  ageColumn(),
]);
