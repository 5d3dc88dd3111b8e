/** Decodes request bodies into objects. */
import {
  duplicateFields,
  isJsonObject,
  jsonTypeOf,
  newBadRequest,
  newStatusError,
  parseJson,
  StatusError,
  type UnstructuredObject,
} from '@naru/api';
import { protobufCodec } from '../../protobuf/protobuf-codec.ts';
import { type BodyKind, checkObject, type DecodeOptions, YAML_ERRORS } from '../../registry/object-decoder.ts';
import type { RequestBody } from './request-body.ts';
import type { YamlConversion } from './yaml-conversion.ts';

const jsonTypes: ReadonlySet<string> = new Set(['application/json', '*/*', '']);

export const protobufType = 'application/vnd.kubernetes.protobuf';

export function unsupportedMediaType(
  accepted: readonly string[] = ['application/json', 'application/yaml', protobufType],
): Error {
  return newStatusError(
    'UnsupportedMediaType',
    `the body of the request was in an unknown format - accepted media types include: ${accepted.join(', ')}`,
  );
}

/** A parsed request body, before schema validation. */
export interface ObjectBody<T = Record<string, unknown>> {
  readonly value: T;
  /** Returns the duplicate key errors for field validation, in upstream's wording. Call it before modifying `value`. */
  strictErrors(): readonly string[];
}

const noErrors = (): readonly string[] => [];

/** Decodes a body and checks it against the kind's schema. @throws StatusError BadRequest or UnsupportedMediaType. */
export function decodeObjectBody(body: RequestBody, kind: BodyKind, options: DecodeOptions): UnstructuredObject {
  const { value, strictErrors } = parseBody(body, kind.kind);
  return checkObject(value, kind, options, options.fieldValidation === 'Ignore' ? [] : strictErrors());
}

/**
 * The value in a JSON, YAML or protobuf body, expected to be an object of `kind`.
 * @throws StatusError BadRequest or UnsupportedMediaType.
 */
export function parseBody({ bytes: body, mediaType: type, yaml }: RequestBody, kind: string): ObjectBody {
  const { value, strictErrors } = wrapDecodeErrors(kind, body, () => {
    if (yaml !== undefined) return parseConverted(yaml);
    if (jsonTypes.has(type)) return parseJsonObject(body);
    if (type === protobufType) return { value: protobufCodec.decode(body), strictErrors: noErrors };
    throw unsupportedMediaType();
  });
  // Go decodes null into any struct, and leaves its fields unset.
  if (value === null) return { value: {}, strictErrors };
  if (!isJsonObject(value))
    throw unrecognized(
      kind,
      `couldn't get version/kind; json parse error: json: cannot unmarshal ${jsonTypeOf(value)} into Go value of type struct { APIVersion string "json:\\"apiVersion,omitempty\\""; Kind string "json:\\"kind,omitempty\\"" }`,
      body,
    );
  return { value, strictErrors };
}

/** Parses a server-side apply configuration, which is YAML or the JSON that kubectl and helm send. */
export function parseConfiguration(body: RequestBody, kind: string): ObjectBody {
  return parseBody({ ...body, mediaType: 'application/json' }, kind);
}

function wrapDecodeErrors<T>(kind: string, body: Buffer, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    throw error instanceof StatusError ? error : unrecognized(kind, (error as Error).message, body);
  }
}

/** Parses JSON bytes. @throws Error with the wording of Go's decoder. */
export function parseJsonBody(body: Buffer): ObjectBody<unknown> {
  if (hasByteOrderMark(body))
    throw new Error("invalid character '\\ufeff' looking for beginning of value: JSON has no byte-order mark");
  try {
    const text = body.toString();
    const value = parseJson(text);
    const strictErrors = (): readonly string[] =>
      duplicateFields(text, value).map((path) => `duplicate field ${JSON.stringify(path)}`);
    return { value, strictErrors };
  } catch (error) {
    throw new Error(goJsonError(error), { cause: error });
  }
}

/** Detects the byte order marks of UTF-8 and UTF-16. */
function hasByteOrderMark([first, second]: Buffer): boolean {
  return (
    (first === 0xef && second === 0xbb) || (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff)
  );
}

function parseJsonObject(body: Buffer): ObjectBody<unknown> {
  try {
    return parseJsonBody(body);
  } catch (error) {
    throw new Error(`couldn't get version/kind; json parse error: ${(error as Error).message}`, { cause: error });
  }
}

/** Translates a JSON.parse error to the wording of Go's decoder, where an equivalent exists. */
function goJsonError(error: unknown): string {
  const message = (error as Error).message.replace(/^Unexpected end of JSON input$/u, 'unexpected end of JSON input');
  return message.replace(
    /^Expected property name or '\}' in JSON at position \d.*$/u,
    'invalid character at the beginning of object key string',
  );
}

function parseConverted(yaml: YamlConversion): ObjectBody<unknown> {
  if ('error' in yaml) throw new Error(`error converting YAML to JSON: ${yaml.error}`);
  const { json, duplicates } = yaml;
  const strict = duplicates.length === 0 ? [] : [[YAML_ERRORS, ...duplicates].join('\n  ')];
  // Upstream drops the other documents without a word.
  if (yaml.hasMoreDocuments === true)
    strict.push('only the first YAML document is read; send each object in its own request');
  return { value: parseJson(json), strictErrors: () => strict };
}

function unrecognized(kind: string, problem: string, body: Buffer): Error {
  return newBadRequest(
    `the object provided is unrecognized (must be of type ${kind}): ${problem} (${summarize(body)})`,
  );
}

const SUMMARY_BYTES_MAX = 30;

function summarize(body: Buffer): string {
  if (body.length === 0) return '<empty>';
  const encoding = body[0] === 0x7b ? 'utf8' : 'hex';
  const start = body.subarray(0, SUMMARY_BYTES_MAX).toString(encoding);
  return body.length > SUMMARY_BYTES_MAX ? `${start} ...` : start;
}
