/**
 * The forms of a request's path. Rules match the normalized form, so that another spelling of a path cannot bypass them. The
 * backend receives the forwarded form, which keeps the client's percent-encoding.
 */

/** A run of separators. As in nginx, an encoded slash separates segments, because many backends decode it before routing. */
const separators = /((?:\/|%2f)+)/iu;
const dotSegment = /(?:\/|%2f)(?:\.|%2e){1,2}(?:\/|%2f|$)/iu;
/** One percent-encoded UTF-8 sequence or byte, or a lone percent sign. */
const escapes =
  /%[cd][\da-f]%[89ab][\da-f]|%e[\da-f](?:%[89ab][\da-f]){2}|%f[0-4](?:%[89ab][\da-f]){3}|%[\da-f]{2}|%/giu;

/** Lowercases a host and strips its port and trailing dot. */
export function normalizeHost(host: string): string {
  const name = host.startsWith('[') ? host.replace(/\]:\d+$/u, ']') : host.replace(/:\d*$/u, '');
  return name.replace(/\.$/u, '').toLowerCase();
}

/**
 * The path that rules match: without dot segments and repeated slashes, and decoded. Percent signs, control characters and
 * invalid UTF-8 stay encoded, so normalizing twice changes nothing.
 */
export function normalizePath(path: string): string {
  if (!/\/[./]|%/u.test(path)) return path;
  return withoutDotSegments(path)
    .replaceAll(escapes, decode)
    .replaceAll(/\/{2,}/gu, '/');
}

/** Encodes a normalized path, or a part of one, for a URL. Existing percent-encoding is kept. */
export function encodePath(path: string): string {
  return path.toWellFormed().replaceAll(/%(?![\da-fA-F]{2})|[^\w\-.~!$&'()*+,;=:@/%]+/gu, encodeURIComponent);
}

/**
 * The path that the backend receives. Only spellings that a backend could resolve to another path than the matched one are
 * changed: dot segments, leading slashes, which URL parsers read as a host, and backslashes, which they read as slashes.
 */
export function forwardedPath(path: string): string {
  if (!/^\/\/|\/\.|%2|\\/u.test(path)) return path;
  return withoutDotSegments(path).replace(/^\/+/u, '/').replaceAll('\\', '%5C');
}

/** The rest of a path after a prefix that matched it, in the client's encoding. It is empty or starts with a slash. */
export function pathAfterPrefix(path: string, prefix: string): string {
  const count = normalizePath(prefix)
    .split('/')
    .filter((each) => each !== '').length;
  const [separator, ...rest] = forwardedPath(path)
    .split(separators)
    .slice(2 * count + 1);
  return separator === undefined ? '' : `/${rest.join('')}`;
}

function withoutDotSegments(path: string): string {
  if (!dotSegment.test(path)) return path;
  const parts = path.split(separators);
  const kept: string[] = [];
  for (let i = 1; i < parts.length; i += 2) {
    const segment = parts[i + 1] ?? '';
    const dots = segment.replaceAll(/%2e/giu, '.');
    if (dots === '..') kept.pop();
    if (dots !== '.' && dots !== '..') kept.push(`${kept.length === 0 ? '/' : parts[i]}${segment}`);
    else if (i + 2 === parts.length) kept.push('/');
  }
  return kept.join('');
}

function decode(escape: string): string {
  if (escape === '%') return '%25';
  try {
    const text = decodeURIComponent(escape);
    if (!/[%\p{Cc}\u2028\u2029]/u.test(text)) return text;
  } catch {
    // Invalid UTF-8 stays encoded.
  }
  return escape.toUpperCase();
}
