import type { KubeObject } from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { column, nameColumn, tableOf, type ColumnOf } from './column.ts';

export const createdAt = <T extends KubeObject>(): ColumnOf<T> =>
  column<T>('Created At', ({ metadata }) => metadata.creationTimestamp ?? '', { type: 'date' });

/** The default table, with the name and creation time, as upstream shows for kinds without their own columns. */
export const createdAtTable: TableConvertor = tableOf<KubeObject>([nameColumn(), createdAt()]);
