/** Writes API responses in the negotiated media type. */
import {
  isBuiltIn,
  isStatusError,
  newBadRequest,
  newInternalError,
  parseJson,
  type Status,
  type StatusError,
  type UnstructuredObject,
} from '@naru/api';
import type { HttpResponse } from '@naru/component/http2';
import type { TableConvertor } from '../registry/strategy.ts';
import { AbandonedWork, type Logger } from '@naru/component';
import { encodeYaml } from '@naru/component/configuration';
import { protobufCodec, typeMetaOf } from '../protobuf/protobuf-codec.ts';
import { toStatusError } from '../storage/storage-errors.ts';
import type { ApiRequest, ApiResponse } from './api-request.ts';
import { metaApiVersionOf, newNotAcceptable, type MediaType } from './negotiation/negotiation.ts';
import { protobufType } from './negotiation/object-body.ts';
import { viewBytes } from './negotiation/version-view.ts';
import { parseCached, partialMetadata, tableOfOne, tableOptionsOf } from './negotiation/table.ts';
import { auditResponse } from '../audit/auditor.ts';

/** User agents that get indented JSON by default, as upstream. */
const prettyAgents = /^(curl|Wget|Mozilla\/5\.0)/u;

function isPretty(request: ApiRequest): boolean {
  const pretty = request.query.get('pretty') ?? '';
  // Upstream parses `pretty` more strictly than other boolean parameters.
  if (pretty !== '') return /^(?:1|t|T|true|True|TRUE)$/u.test(pretty);
  const { accept = '', 'user-agent': userAgent = '' } = request.raw.headers;
  return prettyAgents.test(userAgent) || accept.includes('pretty=1');
}

export function writeApiResponse(request: ApiRequest, answer: ApiResponse): void {
  if (answer.type === 'streamed') return;
  const { response } = request;
  let { mediaType } = request;
  const pretty = isPretty(request);
  if (answer.type === 'value') {
    if (mediaType.as === 'table' && answer.table !== undefined)
      return writeTable(
        request,
        { code: answer.code, object: answer.value as UnstructuredObject, table: answer.table },
        mediaType,
      );
    const { apiVersion = '', kind = '' } = answer.value as { apiVersion?: string; kind?: string };
    const chosen = mediaTypeFor({ ...(answer.mediaType ?? mediaType), as: 'object' }, apiVersion, kind);
    auditResponse(response, kind === 'Status' ? (answer.value as Status) : () => answer.value);
    writeBody(response, answer.code, encode(answer.value, chosen, pretty), chosen);
    return;
  }
  const { registry, code, view } = answer;
  // A Table of a built-in kind is the same in every version.
  const isStoredTable = mediaType.as === 'table' && (view === undefined || isBuiltIn(view.served));
  const bytes = view === undefined || isStoredTable ? answer.bytes : viewBytes(view, answer.bytes);
  const typeMeta = mediaType.encoding === 'protobuf' ? typeMetaOf(bytes) : undefined;
  if (typeMeta !== undefined) mediaType = mediaTypeFor(mediaType, typeMeta.apiVersion, typeMeta.kind);
  const { as, encoding } = mediaType;
  if (as === 'object' && (encoding === 'protobuf' || (encoding === 'json' && !pretty))) {
    auditResponse(response, () => parseCached(bytes));
    writeBody(response, code, encoding === 'json' ? bytes : protobufCodec.transcode(bytes, typeMeta), mediaType);
    return;
  }
  const object = parseCached(bytes);
  if (mediaType.as === 'table')
    return writeTable(request, { code, object, table: registry.registration.table }, mediaType);
  const value = mediaType.as === 'metadata' ? partialMetadata(object, metaApiVersionOf(mediaType)) : object;
  auditResponse(response, () => value);
  writeBody(response, code, encode(value, mediaType, pretty), mediaType);
}

function writeTable(
  request: ApiRequest,
  {
    code,
    object,
    table,
  }: { readonly code: number; readonly object: UnstructuredObject; readonly table: TableConvertor },
  mediaType: MediaType,
): void {
  const text = tableOfOne(object, table, tableOptionsOf(mediaType, request.query), request.nowMs);
  auditResponse(request.response, () => parseJson(text));
  writeBody(request.response, code, mediaType.encoding === 'yaml' ? encodeYaml(parseJson(text)) : text, mediaType);
}

function encode(value: unknown, { encoding }: MediaType, pretty: boolean): Buffer | string {
  if (encoding === 'yaml') return encodeYaml(value);
  if (encoding === 'protobuf') return protobufCodec.encode(value as object);
  return pretty ? `${JSON.stringify(value, null, 2)}\n` : `${JSON.stringify(value)}\n`;
}

const contentTypes: Readonly<Record<MediaType['encoding'], string>> = {
  json: 'application/json',
  yaml: 'application/yaml',
  protobuf: protobufType,
};

/**
 * Returns the media type for a kind, using the client's fallback if the kind has no protobuf. @throws StatusError NotAcceptable.
 */
export function mediaTypeFor(mediaType: MediaType, apiVersion: string, kind: string): MediaType {
  if (mediaType.encoding !== 'protobuf' || mediaType.as !== 'object' || protobufCodec.supports(apiVersion, kind))
    return mediaType;
  if (mediaType.fallback === undefined) throw newNotAcceptable();
  return mediaType.fallback;
}

function writeBody(
  response: HttpResponse,
  code: number,
  body: Buffer | string,
  { encoding }: Pick<MediaType, 'encoding'>,
): void {
  response.writeHead(code, {
    'content-type': contentTypes[encoding],
    'content-length': Buffer.byteLength(body),
  });
  response.end(body);
}

/** A patch can nest an object deeper than the limit for request bodies. Traversing the result then overflows the stack. */
function isStackOverflow(error: unknown): boolean {
  return error instanceof RangeError && error.message.startsWith('Maximum call stack size');
}

/** Writes an error as a Status. An unexpected error is logged and becomes a 500 without details. */
export function writeError(
  response: HttpResponse,
  error: unknown,
  options: { readonly logger: Logger; readonly encoding?: MediaType['encoding']; readonly path: string },
): void {
  // The request timed out and the 504 has been sent, or the client has left.
  if (response.writableEnded || error instanceof AbandonedWork) return;
  const known = isStackOverflow(error) ? newBadRequest('exceeded max depth') : toStatusError(error);
  let failure: StatusError;
  if (isStatusError(known)) {
    failure = known;
    if (failure.code >= 500) options.logger.warn({ err: error, path: options.path }, 'request failed');
  } else {
    options.logger.error({ err: error, path: options.path }, 'request failed unexpectedly');
    failure = newInternalError('unexpected error');
  }
  if (response.headersSent) {
    // The headers are already sent. Close the connection, so that the client sees that the response is incomplete.
    response.destroy();
    return;
  }
  const { status } = failure;
  const retryAfter = status.details?.retryAfterSeconds;
  if (retryAfter !== undefined) response.setHeader('retry-after', String(retryAfter));
  for (const name of ['content-encoding', 'content-length', 'vary']) response.removeHeader(name);
  const { encoding = 'json' } = options;
  auditResponse(response, status);
  writeBody(response, failure.code, encode(status, { encoding, as: 'object' }, false), { encoding });
}

/** Headers of a plain-text response, with MIME sniffing disabled. */
export const plainText = { 'content-type': 'text/plain; charset=utf-8', 'x-content-type-options': 'nosniff' };

/** Writes upstream's plain-text 404 for an unknown path. */
export function writeNotFound(response: HttpResponse): void {
  response.writeHead(404, plainText);
  response.end('404 page not found\n');
}
