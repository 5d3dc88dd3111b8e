import type { Stored, UnstructuredObject } from '@naru/api';
import type { TableColumn, TableConvertor } from '../strategy.ts';
import { ageOf } from './duration.ts';

/** The object that a row is built from. It is always a stored object. */
type Row<T> = T & Pick<Stored, 'metadata'>;

/** A column definition with the function that computes its cell. */
export interface ColumnOf<T> extends TableColumn {
  cell(object: Row<T>): unknown;
}

/** A string column. */
export function column<T>(
  name: string,
  cell: (object: Row<T>) => unknown,
  options: Partial<TableColumn> = {},
): ColumnOf<T> {
  return { name, type: 'string', cell, ...options };
}

/** A column that only `-o wide` shows. */
export function wide<T>(name: string, cell: (object: Row<T>) => unknown): ColumnOf<T> {
  return column(name, cell, { priority: 1 });
}

export function nameColumn<T>(): ColumnOf<T> {
  return column<T>('Name', (object) => object.metadata.name, {
    format: 'name',
    description: 'Name must be unique within a namespace.',
  });
}

export function ageColumn<T extends { readonly metadata: { creationTimestamp?: string } }>(): ColumnOf<T> {
  return column<T>('Age', (object) => ageOf(object.metadata.creationTimestamp));
}

/** Builds a TableConvertor from columns. The table must be registered only for resources of type `T`. */
export function tableOf<T>(columns: readonly ColumnOf<T>[]): TableConvertor {
  return {
    columns,
    cells: (object: UnstructuredObject) => columns.map((each) => each.cell(object as unknown as Row<T>)),
  };
}
