/** Validates the fields of an HTTP/2 request (RFC 9113, 8.2 and 8.3). A field either reaches the handler or fails the request. */
import { isFieldValue, isToken } from '../http/fields.ts';
import type { Header } from './hpack-decoder.ts';

export interface RequestHead {
  readonly method: string;
  readonly url: string;
  readonly authority: string | undefined;
  readonly contentLength: number | undefined;
  /** The regular fields, as alternating names and values. */
  readonly rawHeaders: string[];
}

const pseudoHeaders: ReadonlySet<string> = new Set([':method', ':scheme', ':authority', ':path']);
/** A path with its query, or `*`. */
const requestTarget = /^(?:\/[!-~\u0080-\u00FF]*|\*)$/u;

/** Fields that belong to an HTTP/1.1 connection, and must not occur in HTTP/2. */
export const connectionHeaders: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
]);

/** Whether a field is well-formed, and not a pseudo-header field. */
export function isRegularField([name, value]: Header): boolean {
  return isToken(name) && name === name.toLowerCase() && isFieldValue(value);
}

/** Returns undefined for a malformed request, and for CONNECT. */
export function parseRequestHead(fields: readonly Header[], hasBody: boolean): RequestHead | undefined {
  const pseudo = new Map<string, string>();
  const rawHeaders: string[] = [];
  let contentLength: number | undefined;
  for (const field of fields) {
    const [name, value] = field;
    if (pseudoHeaders.has(name)) {
      if (pseudo.has(name) || rawHeaders.length > 0 || !isFieldValue(value)) return undefined;
      pseudo.set(name, value);
      continue;
    }
    if (!isRegularField(field)) return undefined;
    if (name === 'content-length') {
      if (contentLength !== undefined || !/^\d{1,15}$/u.test(value)) return undefined;
      contentLength = Number(value);
    }
    rawHeaders.push(name, value);
  }
  const [method = '', url = '', scheme] = [pseudo.get(':method'), pseudo.get(':path'), pseudo.get(':scheme')];
  if (!isToken(method) || !requestTarget.test(url) || (scheme !== 'http' && scheme !== 'https')) return undefined;
  if (!hasBody && (contentLength ?? 0) > 0) return undefined;
  const authority = pseudo.get(':authority');
  if (method === 'CONNECT' || authority?.includes('@') === true) return undefined;
  return { method, url, authority, contentLength, rawHeaders };
}

/** The response to a well-formed request that must not reach its handler. */
export function refusalOf({ rawHeaders }: RequestHead): readonly [status: number, message: string] | undefined {
  const expectations: string[] = [];
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const [name = '', value = ''] = [rawHeaders[i], rawHeaders[i + 1]];
    if (connectionHeaders.has(name)) return [400, `request header "${name}" is not valid in HTTP/2`];
    if (name === 'te' && value !== 'trailers' && value !== '')
      return [400, 'request header "te" may only be "trailers" in HTTP/2'];
    if (name === 'expect') expectations.push(value);
  }
  const isMet = expectations.length === 0 || /\b100-continue\b/iu.test(expectations.join());
  return isMet ? undefined : [417, 'unsupported expectation'];
}
