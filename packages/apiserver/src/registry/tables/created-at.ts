import type { TableConvertor } from '../strategy.ts';
import { column, nameColumn, tableOf, type ColumnOf } from './column.ts';

export interface Meta {
  readonly metadata: {
    name?: string;
    creationTimestamp?: string;
    deletionTimestamp?: string;
    annotations?: Record<string, string>;
  };
}

const createdAt = <T extends Meta>(): ColumnOf<T> =>
  column<T>('Created At', ({ metadata }) => metadata.creationTimestamp ?? '', { type: 'date' });

/** The default table, with the name and creation time, as upstream shows for kinds without their own columns. */
export const createdAtTable: TableConvertor = tableOf<Meta>([nameColumn(), createdAt()]);
