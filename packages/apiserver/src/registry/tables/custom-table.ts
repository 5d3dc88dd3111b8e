/** Tables of custom resources: the name, then their additionalPrinterColumns. */
import {
  findJsonPath,
  hasFormat,
  isJsonNumber,
  isJsonObject,
  JsonPathError,
  LargeInteger,
  withGoEscapes,
  parseJson,
  parseJsonPath,
  type UnstructuredObject,
} from '@naru/api';
import type { TableColumn, TableConvertor } from '../strategy.ts';
import { column, nameColumn, tableOf, type ColumnOf } from './column.ts';
import { ageOf, type Elapsed } from './duration.ts';

interface PrinterColumn {
  readonly name: string;
  readonly type: string;
  readonly format?: string;
  readonly description?: string;
  readonly priority?: number;
  readonly jsonPath: string;
}

const age: PrinterColumn = {
  name: 'Age',
  type: 'date',
  description: 'Time since the object was created.',
  jsonPath: '.metadata.creationTimestamp',
};

export function customTable(columns: readonly PrinterColumn[] | undefined): TableConvertor {
  const shown = columns === undefined || columns.length === 0 ? [age] : columns;
  const all: ColumnOf<UnstructuredObject>[] = [nameColumn()];
  try {
    for (const each of shown) all.push(customColumn(each));
  } catch (error) {
    // CRD validation does not parse paths. As upstream, the table ends before the first one that is invalid.
    if (!(error instanceof JsonPathError)) throw error;
  }
  return tableOf(all);
}

function customColumn(definition: PrinterColumn): ColumnOf<UnstructuredObject> {
  const { name, type, jsonPath, format, priority } = definition;
  const path = parseJsonPath(jsonPath);
  const cell = (object: UnstructuredObject): unknown => cellOf(findJsonPath(object, path), type);
  return column(name, cell, {
    type: type as TableColumn['type'],
    description: definition.description ?? `Custom resource definition column (in JSONPath format): ${jsonPath}`,
    ...(format === undefined ? {} : { format }),
    ...(priority === undefined ? {} : { priority }),
  });
}

/** The cell for the first value found at a path. Null if there is no value, or if its type does not match the column's. */
function cellOf(found: readonly unknown[], type: string): unknown {
  const [value] = found;
  if (value === undefined) return null;
  switch (type) {
    case 'integer':
      if (value instanceof LargeInteger) return value;
      if (typeof value !== 'number') return null;
      // Upstream converts to int64, which on amd64 gives the minimum for any number that does not fit.
      return Math.abs(value) < 2 ** 63 ? Math.trunc(value) : parseJson('-9223372036854775808');
    case 'number':
      return isJsonNumber(value) ? Number(value) : null;
    case 'boolean':
      return typeof value === 'boolean' ? value : null;
    case 'date':
      return typeof value === 'string' ? dateCell(value) : null;
    default:
      return textOf(value);
  }
}

/** A value as kubectl's JSONPath prints it. Lists and maps are Go's JSON: keys are sorted, and HTML characters are escaped. */
function textOf(value: unknown): string {
  if (value === null) return '<no value>';
  if (typeof value === 'string') return value;
  // The raw JSON of a large integer has no prototype, and must pass as it is.
  const sorted = (_key: string, each: unknown): unknown =>
    isJsonObject(each) && Object.getPrototypeOf(each) !== null
      ? Object.fromEntries(Object.entries(each).toSorted(([a], [b]) => (a < b ? -1 : 1)))
      : each;
  return withGoEscapes(JSON.stringify(value, sorted));
}

function dateCell(value: string): Elapsed | string {
  if (value === '') return '<unknown>';
  return hasFormat('date-time', value) ? ageOf(value) : '<invalid>';
}
