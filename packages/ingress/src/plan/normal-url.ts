/** Lowercases a host and strips its port and trailing dot. */
export function normalizeHost(host: string): string {
  const name = host.startsWith('[') ? host.replace(/\]:\d+$/u, ']') : host.replace(/:\d*$/u, '');
  return name.replace(/\.$/u, '').toLowerCase();
}

/** Resolves dot segments, percent-encoding and repeated slashes, so that another spelling of a path cannot bypass a rule. */
export function normalizePath(path: string): string {
  if (!/\/[./]|%/u.test(path)) return path;
  const url = URL.parse(path.replace(/^\/+/u, '/'), 'http://host');
  if (url === null) return path;
  let plain = url.pathname;
  try {
    plain = decodeURI(plain);
  } catch {
    // Invalid percent-encoding is left undecoded.
  }
  return plain.replaceAll(/\/{2,}/gu, '/');
}
