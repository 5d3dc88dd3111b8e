/** Encodes meta.k8s.io Tables for kubectl, and PartialObjectMetadata for metadata-only clients. */
import { newBadRequest, parseJson, type Stored, type UnstructuredObject } from '@naru/api';
import { encodeControlFrame, frameHead, type FrameEncoder } from '../../cache/cache-event.ts';
import type { CachedObject } from '../../cache/cached-object.ts';
import type { TableConvertor } from '../../registry/strategy.ts';
import { Elapsed } from '../../registry/tables/duration.ts';
import { metadataOf } from '../../storage/object-codec.ts';
import { metaApiVersionOf, type MediaType } from './negotiation.ts';
import type { ReadView } from './version-view.ts';

export interface TableOptions {
  /** The apiVersion of the Table and of the PartialObjectMetadata in its rows. */
  readonly apiVersion: string;
  readonly includeObject: IncludeObject;
}

type IncludeObject = 'None' | 'Metadata' | 'Object';

/** @throws StatusError BadRequest. */
export function tableOptionsOf(mediaType: MediaType, query: URLSearchParams): TableOptions {
  return { apiVersion: metaApiVersionOf(mediaType), includeObject: includeObjectOf(query) };
}

function includeObjectOf(query: URLSearchParams): IncludeObject {
  const value = query.get('includeObject') ?? '';
  if (value === '') return 'Metadata';
  if (value === 'None' || value === 'Metadata' || value === 'Object') return value;
  throw newBadRequest(`unrecognized includeObject value: ${JSON.stringify(value)}`);
}

export function parseCached(bytes: Buffer): Stored<UnstructuredObject> {
  return parseJson(bytes.toString()) as Stored<UnstructuredObject>;
}

/** Concatenates JSON fragments into one buffer. */
export function concatChunks(chunks: readonly (string | Buffer)[]): Buffer {
  let size = 0;
  for (const chunk of chunks) size += typeof chunk === 'string' ? Buffer.byteLength(chunk) : chunk.length;
  const joined = Buffer.allocUnsafe(size);
  let at = 0;
  for (const chunk of chunks) at += typeof chunk === 'string' ? joined.write(chunk, at) : chunk.copy(joined, at);
  return joined;
}

/** `partialMetadata` of a cached object as JSON, without parsing it. */
export function partialMetadataChunks(
  { bytes }: Pick<CachedObject, 'bytes'>,
  apiVersion: string,
): readonly (string | Buffer)[] {
  return [`{"kind":"PartialObjectMetadata","apiVersion":"${apiVersion}","metadata":`, metadataOf(bytes), '}'];
}

export function partialMetadata(object: UnstructuredObject, apiVersion: string): object {
  return { kind: 'PartialObjectMetadata', apiVersion, metadata: object.metadata };
}

/** Encodes one Table row as JSON. */
export function tableRow(
  object: UnstructuredObject,
  table: TableConvertor,
  { includeObject, apiVersion }: TableOptions,
  nowMs: number,
): string {
  const shown =
    includeObject === 'None' ? null : includeObject === 'Metadata' ? partialMetadata(object, apiVersion) : object;
  return `{"cells":${new RowCells(table, object).at(nowMs)},"object":${JSON.stringify(shown)}}`;
}

/** Encodes a cached object's Table row as JSON fragments. The cells are memoized, so the object is parsed only once. */
export function cachedTableRow(
  object: CachedObject,
  table: TableConvertor,
  { includeObject, apiVersion }: TableOptions,
  nowMs: number,
): readonly (string | Buffer)[] {
  let cells = cellsOfCached.get(object);
  if (cells?.table !== table) {
    cells = new RowCells(table, parseCached(object.bytes));
    cellsOfCached.set(object, cells);
  }
  const head = `{"cells":${cells.at(nowMs)},"object":`;
  if (includeObject === 'None') return [head, 'null}'];
  return includeObject === 'Object'
    ? [head, object.bytes, '}']
    : [head, ...partialMetadataChunks(object, apiVersion), '}'];
}

const cellsOfCached = new WeakMap<CachedObject, RowCells>();

/** The JSON cells of a row. Time-dependent cells, such as the age, are filled in on each use. */
class RowCells {
  readonly table: TableConvertor;
  readonly #pieces: (string | Elapsed)[] = [];

  constructor(table: TableConvertor, object: UnstructuredObject) {
    this.table = table;
    let text = '[';
    for (const [i, cell] of table.cells(object).entries()) {
      if (i > 0) text += ',';
      if (cell instanceof Elapsed) {
        this.#pieces.push(`${text}"`, cell);
        text = '"';
      } else text += JSON.stringify(cell) ?? 'null';
    }
    this.#pieces.push(`${text}]`);
  }

  at(nowMs: number): string {
    let text = '';
    for (const piece of this.#pieces) text += typeof piece === 'string' ? piece : piece.at(nowMs);
    return text;
  }
}

/** Encodes the start of a Table, up to the opening bracket of `rows`. The rows and `tableTail` follow. */
export function tableHead(table: TableConvertor, { apiVersion }: TableOptions, metadata: object): string {
  return openTable(apiVersion, metadata, columnDefinitionsOf(table));
}

function openTable(apiVersion: string, metadata: object, columnDefinitions: readonly object[] | null): string {
  const head = { kind: 'Table', apiVersion, metadata, columnDefinitions };
  return `${JSON.stringify(head).slice(0, -1)},"rows":[`;
}

function columnDefinitionsOf(table: TableConvertor): readonly object[] {
  return table.columns.map(({ name, type, format = '', description = '', priority = 0 }) => ({
    name,
    type,
    format,
    description,
    priority,
  }));
}

export const tableTail = ']}';

/** A Table of one object. */
export function tableOfOne(
  object: UnstructuredObject,
  table: TableConvertor,
  options: TableOptions,
  nowMs: number,
  columns: readonly object[] | null = columnDefinitionsOf(table),
): string {
  const { resourceVersion } = object.metadata;
  const head = openTable(options.apiVersion, resourceVersion === undefined ? {} : { resourceVersion }, columns);
  return `${head}${tableRow(object, table, options, nowMs)}${tableTail}`;
}

/** Encodes watch frames as Tables, converting objects by `read` if it is set. Only the first frame has column definitions. */
export function tableEncoder(
  table: TableConvertor,
  options: TableOptions,
  { now, read }: { readonly now: () => number; readonly read?: ReadView | undefined },
): FrameEncoder {
  const key = `table ${options.apiVersion} ${options.includeObject}${read === undefined ? '' : ` ${read.served.version}`}`;
  const encoderOf = (name: string, columns?: null): FrameEncoder => {
    const frame = (type: string, object: UnstructuredObject): Buffer =>
      Buffer.from(`${frameHead(type)}${tableOfOne(object, table, options, now(), columns)}}\n`);
    return {
      key: name,
      encode(type, { bytes }) {
        const object = parseCached(bytes);
        return frame(type, read?.fromStored(object) ?? object);
      },
      // A bookmark is the row of an empty object. An error stays a Status.
      encodeControlFrame: (type, object) =>
        type === 'BOOKMARK' ? frame(type, object as UnstructuredObject) : encodeControlFrame(type, object, undefined),
    };
  };
  return { ...encoderOf(key), subsequent: encoderOf(`${key} without columns`, null) };
}

/** Frames of a watch as PartialObjectMetadata. */
export function metadataEncoder(apiVersion: string): FrameEncoder {
  return {
    key: `metadata ${apiVersion}`,
    encode: (type, object) => concatChunks([frameHead(type), ...partialMetadataChunks(object, apiVersion), '}\n']),
  };
}
