/** Reads request bodies. YAML is converted to JSON up front, so that handlers can decode synchronously, also on a retry. */
import { isUtf8 } from 'node:buffer';
import { duplicateFields, patchTypes } from '@naru/api';
import { DEPTH_MAX } from '@naru/component/configuration';
import type { HttpResponse } from '@naru/component/http2';
import { endOfString, isClosing, OPEN_LIST, OPEN_OBJECT, QUOTE } from '../../storage/json-scan.ts';
import { convertYaml, type YamlConversion } from './yaml-conversion.ts';
import type { YamlWorkerPool } from './yaml-worker-pool.ts';

/** Larger YAML bodies are parsed in a worker thread. One of this size occupies the event loop for about 7 ms. */
export const INLINE_YAML_BYTES_MAX = 8 * 1024;

const yamlTypes: ReadonlySet<string> = new Set(['application/yaml', 'application/x-yaml', 'text/yaml']);

/** Whether a JSON body exceeds the nesting limit. Bodies that do not start with `{` or `[` are not checked. */
export function isTooDeep(body: Buffer): boolean {
  if (body.length <= DEPTH_MAX || (body[0] !== OPEN_OBJECT && body[0] !== OPEN_LIST)) return false;
  if (!hasManyBrackets(body)) return false;
  let depth = 0;
  for (let i = 0; i < body.length; i++) {
    const byte = body[i] ?? 0;
    if (byte === QUOTE) i = endOfString(body, i);
    else if (byte === OPEN_OBJECT || byte === OPEN_LIST) {
      if (++depth > DEPTH_MAX) return true;
    } else if (isClosing(byte)) depth--;
  }
  return false;
}

/** Few bodies have enough opening brackets to be too deep, and counting them is cheaper than skipping strings. */
function hasManyBrackets(body: Buffer): boolean {
  let count = 0;
  for (const bracket of [OPEN_OBJECT, OPEN_LIST])
    for (let at = body.indexOf(bracket); at !== -1 && count <= DEPTH_MAX; at = body.indexOf(bracket, at + 1)) count++;
  return count > DEPTH_MAX;
}

export interface RequestBody {
  readonly bytes: Buffer;
  /** The Content-Type without its parameters. */
  readonly mediaType: string;
  /** Set when the body is to be read as YAML. */
  readonly yaml?: YamlConversion;
}

/** Strips the parameters from a Content-Type, such as `; charset=utf-8`. */
export function mediaTypeOf(contentType: string | undefined): string {
  return (contentType ?? '').split(';', 1)[0]?.trim().toLowerCase() ?? '';
}

/** Converts a YAML body to JSON. Parsing is aborted if `response` closes. @throws StatusError, as YamlWorkerPool does. */
export async function readRequestBody(
  bytes: Buffer,
  contentType: string | undefined,
  {
    pool,
    response,
  }: { readonly pool: Pick<YamlWorkerPool, 'convert'>; readonly response: Pick<HttpResponse, 'once' | 'closed'> },
): Promise<RequestBody> {
  const mediaType = mediaTypeOf(contentType);
  const body = { bytes, mediaType };
  const isApply = mediaType === patchTypes.apply;
  if (!isApply && !yamlTypes.has(mediaType)) return body;
  const json = jsonObjectIn(bytes);
  if (json !== undefined && isApply) return body;
  // Duplicate keys of a YAML body are reported with their lines, which only the YAML parser knows.
  if (json !== undefined && isUtf8(bytes) && duplicateFields(json).length === 0)
    return { ...body, yaml: { json, duplicates: [] } };
  if (bytes.length <= INLINE_YAML_BYTES_MAX) return { ...body, yaml: convertYaml(bytes) };
  const closed = new AbortController();
  if (response.closed) closed.abort();
  response.once('close', () => closed.abort());
  return { ...body, yaml: await pool.convert(bytes, { signal: closed.signal }) };
}

function jsonObjectIn(bytes: Buffer): string | undefined {
  if (bytes[0] !== OPEN_OBJECT) return undefined;
  const text = bytes.toString();
  try {
    JSON.parse(text);
    return text;
  } catch {
    // Invalid JSON such as `{a: b}` can still be valid YAML.
    return undefined;
  }
}
