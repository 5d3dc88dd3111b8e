/** Streams list responses from cached bytes, with backpressure. A whole list is never parsed or encoded in one piece. */
import { constants, createGzip, type ZlibOptions } from 'node:zlib';
import { apiVersionOf, isBuiltIn, parseJson, secrets, type Resource } from '@naru/api';
import { encodeYaml } from '@naru/component/configuration';
import type { BodyWriter, HttpResponse } from '@naru/component/http2';
import type { Steps } from '@naru/component';
import type { CachedObject } from '../../cache/cached-object.ts';
import { WRITE_BYTES, writeSteps } from '../../long-work/write-steps.ts';
import type { TableConvertor } from '../../registry/strategy.ts';
import { listTableOf } from '../../registry/tables/storage.ts';
import type { ListResult } from './cache-reads.ts';
import { viewBytes, type ReadView } from '../negotiation/version-view.ts';
import {
  cachedTableRow,
  concatChunks,
  parseCached,
  partialMetadataChunks,
  tableHead,
  tableRow,
  tableTail,
  type TableOptions,
} from '../negotiation/table.ts';

/** Smaller responses are not compressed, as upstream. */
const GZIP_BYTES_MIN = 128 * 1024;
/** zlib finds repeated text only this far back. */
const GZIP_WINDOW_BYTES = 32 * 1024;
/** Each piece of output is a job for the thread pool. */
const GZIP_CHUNK_BYTES = 64 * 1024;

export interface ListBody {
  readonly head: Buffer;
  readonly items: Iterable<Buffer>;
  readonly tail: Buffer;
  /** Total size in bytes, if it is known in advance. */
  readonly length: number | undefined;
}

const comma = Buffer.from(',');
const openBrace = Buffer.from('{');
const listTail = Buffer.from(']}');

export function listMetadata(result: ListResult): object {
  return {
    resourceVersion: String(result.revision),
    ...(result.continue === undefined ? {} : { continue: result.continue }),
    ...(result.remainingItemCount === undefined ? {} : { remainingItemCount: result.remainingItemCount }),
  };
}

/** Builds the body of a typed list, such as PodList. Built-in items omit kind and apiVersion, as upstream. */
export function objectListBody(resource: Resource, result: ListResult): ListBody {
  const apiVersion = apiVersionOf(resource);
  const head = Buffer.from(
    `{"kind":"${listKindOf(resource)}","apiVersion":"${apiVersion}","metadata":${JSON.stringify(listMetadata(result))},"items":[`,
  );
  const typeMeta = Buffer.from(`{"kind":"${resource.kind}","apiVersion":"${apiVersion}",`);
  const { objects } = result;
  if (!isBuiltIn(resource)) return customListBody(head, objects);
  const items = itemsOf(objects, typeMeta);
  let length = head.length + listTail.length + Math.max(0, objects.length - 1);
  for (const object of objects) {
    if (object.isOnDisk) return { head, items, tail: listTail, length: undefined };
    const { bytes } = object;
    length += startsWith(bytes, typeMeta) ? bytes.length - typeMeta.length + 1 : bytes.length;
  }
  return { head, items, tail: listTail, length };
}

/** Items of custom resource lists keep their kind and apiVersion, as upstream, where they are unstructured. */
function customListBody(head: Buffer, objects: readonly CachedObject[]): ListBody {
  return { head, items: itemsOf(objects, undefined), tail: listTail, length: undefined };
}

export function listKindOf({ kind, listKind = `${kind}List` }: Resource): string {
  return listKind;
}

function startsWith(bytes: Buffer, prefix: Buffer): boolean {
  // Faster than `Buffer.compare` for so few bytes.
  for (let i = 0; i < prefix.length; i++) if (bytes[i] !== prefix[i]) return false;
  return true;
}

function* itemsOf(objects: readonly CachedObject[], typeMeta: Buffer | undefined): Generator<Buffer> {
  let isFirst = true;
  for (const { bytes } of objects) {
    if (!isFirst) yield comma;
    isFirst = false;
    if (typeMeta !== undefined && startsWith(bytes, typeMeta)) {
      yield openBrace;
      yield bytes.subarray(typeMeta.length);
    } else yield bytes;
  }
}

/** Builds a list body in a version other than the storage version, converting each object. */
export function viewListBody(view: ReadView, result: ListResult): ListBody {
  const metadata = JSON.stringify(listMetadata(result));
  return {
    head: Buffer.from(
      `{"kind":"${listKindOf(view.served)}","apiVersion":"${apiVersionOf(view.served)}","metadata":${metadata},"items":[`,
    ),
    items: joined(result.objects, (object) => {
      if (!isBuiltIn(view.served)) return [viewBytes(view, object.bytes)];
      const { kind: _kind, apiVersion: _apiVersion, ...rest } = view.fromStored(parseCached(object.bytes));
      return [JSON.stringify(rest)];
    }),
    tail: listTail,
    length: undefined,
  };
}

/** Builds a Table body. If `read` is set, it converts each object before its row is computed. */
export function tableListBody(
  resourceTable: TableConvertor,
  result: ListResult,
  options: TableOptions & { readonly nowMs: number; readonly read?: ReadView | undefined },
): ListBody {
  const { nowMs, read } = options;
  const table = listTableOf(resourceTable, () => result.objects.map(({ bytes }) => parseCached(bytes)));
  const rowOf = (object: CachedObject): readonly (string | Buffer)[] =>
    read === undefined || viewBytes(read, object.bytes) === object.bytes
      ? cachedTableRow(object, table, options, nowMs)
      : [tableRow(read.fromStored(parseCached(object.bytes)), table, options, nowMs)];
  return {
    head: Buffer.from(tableHead(table, options, listMetadata(result))),
    items: joined(result.objects, rowOf),
    tail: Buffer.from(tableTail),
    length: undefined,
  };
}

export function metadataListBody(result: ListResult, apiVersion: string): ListBody {
  // Upstream appends the items to a nil slice.
  const isEmpty = result.objects.length === 0;
  return {
    head: Buffer.from(
      `{"kind":"PartialObjectMetadataList","apiVersion":"${apiVersion}","metadata":${JSON.stringify(listMetadata(result))},"items":${isEmpty ? 'null' : '['}`,
    ),
    items: joined(result.objects, (object) => partialMetadataChunks(object, apiVersion)),
    tail: isEmpty ? Buffer.from('}') : listTail,
    length: undefined,
  };
}

function* joined(
  objects: readonly CachedObject[],
  chunksOf: (object: CachedObject) => readonly (string | Buffer)[],
): Generator<Buffer> {
  let isFirst = true;
  for (const object of objects) {
    yield concatChunks(isFirst ? chunksOf(object) : [',', ...chunksOf(object)]);
    isFirst = false;
  }
}

/** Parses a JSON list body. Returns undefined if it is larger than `bytesMax`. */
export function parseListBody({ head, items, tail }: ListBody, bytesMax: number): unknown {
  const chunks = [head];
  let bytes = 0;
  for (const item of items) {
    bytes += item.length;
    if (bytes > bytesMax) return undefined;
    chunks.push(item);
  }
  return parseJson(Buffer.concat([...chunks, tail]).toString());
}

/**
 * Large Secrets are mostly compressed archives in base64, such as Helm's releases. A search for repeated text finds nothing in them,
 * and takes longer than the Huffman coding that saves base64's overhead.
 */
export function gzipOptionsOf(resource: Resource, { objects }: ListResult): ZlibOptions {
  const isRandom =
    resource.model === secrets.model &&
    objects.reduce((sum, { size }) => sum + size, 0) > objects.length * GZIP_WINDOW_BYTES;
  const strategy = isRandom ? constants.Z_HUFFMAN_ONLY : constants.Z_DEFAULT_STRATEGY;
  return { level: constants.Z_BEST_SPEED, strategy, chunkSize: GZIP_CHUNK_BYTES };
}

/** Writes a list body with backpressure. A large body is compressed if `gzip` is set. */
export function* listSteps(
  response: HttpResponse,
  body: ListBody,
  options: { readonly gzip?: ZlibOptions | undefined; readonly contentType: string },
): Steps<void> {
  response.statusCode = 200;
  response.setHeader('content-type', options.contentType);
  let output: BodyWriter = response;
  if (options.gzip !== undefined && (body.length ?? GZIP_BYTES_MIN) >= GZIP_BYTES_MIN) {
    response.setHeader('content-encoding', 'gzip');
    response.setHeader('vary', 'accept-encoding');
    const compressor = createGzip(options.gzip);
    compressor.pipe(response);
    response.once('close', () => compressor.destroy());
    output = compressor;
  } else if (body.length !== undefined) response.setHeader('content-length', body.length);
  // The length is known only if the items are already encoded.
  const rest = yield* writeSteps(output, body.items, { first: body.head, areCheap: body.length !== undefined });
  output.end(Buffer.concat([rest, body.tail]));
}

/** Writes a large body in pieces. */
export function* bytesSteps(response: HttpResponse, bytes: Buffer): Steps<void> {
  const pieces: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += WRITE_BYTES) pieces.push(bytes.subarray(at, at + WRITE_BYTES));
  response.end(yield* writeSteps(response, pieces));
}

/** Builds a list body as YAML, an item at a time. `bodyOf` gives any list as JSON. */
export function yamlListBody(result: ListResult, bodyOf: (list: ListResult) => ListBody): ListBody {
  const { head, tail } = bodyOf({ ...result, objects: [] });
  // The items are the last field, so this ends in `items: []`, `items: null` or `rows: []`.
  const emptyList = encodeYaml(parseJson(Buffer.concat([head, tail]).toString()));
  return {
    head: Buffer.from(result.objects.length === 0 ? emptyList : emptyList.replace(/ (?:\[\]|null)\n$/u, '\n')),
    items: result.objects.values().map((object) => {
      const item = Buffer.concat([...bodyOf({ ...result, objects: [object] }).items]);
      return Buffer.from(encodeYaml([parseJson(item.toString())]));
    }),
    tail: Buffer.alloc(0),
    length: undefined,
  };
}
