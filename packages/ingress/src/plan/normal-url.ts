/** Without port and the dot of the root. */
export function normalizeHost(host: string): string {
  const name = host.startsWith('[') ? host.replace(/\]:\d+$/u, ']') : host.replace(/:\d*$/u, '');
  return name.replace(/\.$/u, '').toLowerCase();
}

/** What the path means to a server, so that no other way to write it leads around a rule. */
export function normalizePath(path: string): string {
  if (!/\/[./]|%/u.test(path)) return path;
  const url = URL.parse(path.replace(/^\/+/u, '/'), 'http://host');
  if (url === null) return path;
  let plain = url.pathname;
  try {
    plain = decodeURI(plain);
  } catch {
    // It stays as it is written.
  }
  return plain.replaceAll(/\/{2,}/gu, '/');
}
