/** Applies a route's filters: header modifiers, URL rewrites, redirects and CORS. */
import { encodePath, pathAfterPrefix } from '../model/normal-url.ts';
import {
  schemeOf,
  type Cors,
  type PathModifier,
  type Redirect,
  type RequestAttributes,
  type RouteFilters,
} from '../model/route.ts';

/** Applies the request header modifiers and the hostname rewrite to a flat list of alternating names and values. */
export function modifyRequestHeaders(pairs: readonly string[], filters: RouteFilters): string[] {
  let changed = [...pairs];
  const without = (names: readonly string[]): string[] => {
    const gone = new Set(names.map((each) => each.toLowerCase()));
    return changed.filter((_, i) => !gone.has((changed[i - (i % 2)] ?? '').toLowerCase()));
  };
  for (const { set = [], add = [], remove = [] } of filters.requestHeaders) {
    changed = without([...remove, ...set.map(({ name }) => name)]);
    for (const { name, value } of [...set, ...add]) changed.push(name.toLowerCase(), value);
  }
  const { hostname } = filters.urlRewrite ?? {};
  return hostname === undefined ? changed : ['host', hostname, ...(changed = without(['host']))];
}

export function modifyResponseHeaders(
  headers: Readonly<Record<string, string | string[]>>,
  filters: RouteFilters,
): Record<string, string | string[]> {
  const changed = new Map(Object.entries(headers));
  for (const { set = [], add = [], remove = [] } of filters.responseHeaders) {
    for (const name of remove) changed.delete(name.toLowerCase());
    for (const { name, value } of set) changed.set(name.toLowerCase(), value);
    for (const { name, value } of add)
      changed.set(name.toLowerCase(), [changed.get(name.toLowerCase()) ?? [], value].flat());
  }
  return Object.fromEntries(changed);
}

/** Applies a path modifier to a request URL. @param url the path and query, as requested */
export function rewriteUrl(url: string, path: PathModifier | undefined, prefix: string): string {
  if (path === undefined) return url;
  const end = url.indexOf('?');
  const [before, query] = end === -1 ? [url, ''] : [url.slice(0, end), url.slice(end)];
  const regex = path.type === 'ReplaceRegexMatch' ? path.replaceRegexMatch : undefined;
  if (regex !== undefined) return regex.pattern.rewrite({ path: before, query }, regex.target);
  const rewritten =
    path.type === 'ReplaceFullPath'
      ? encodePath(path.replaceFullPath ?? '')
      : encodePath(path.replacePrefixMatch ?? '').replace(/(?<!\/)\/+$/u, '') + pathAfterPrefix(before, prefix);
  return `${rewritten.startsWith('/') ? '' : '/'}${rewritten}${query}`;
}

const wellKnownPorts: Readonly<Record<string, string>> = { http: '80', https: '443' };

export function locationOf(
  { scheme, hostname, port, path }: Redirect,
  request: Pick<RequestAttributes, 'host' | 'isEncrypted' | 'forwardedScheme' | 'ports'> & { readonly url: string },
  prefix: string,
): string {
  const own = schemeOf(request);
  const protocol = scheme ?? own;
  const [, name = request.host, ownPort = ''] = /^(.*?)(?::(\d+))?$/u.exec(request.host) ?? [];
  // Without an explicit port, a change of scheme uses the port that serves the new scheme; otherwise the request's port is kept.
  // The client of a proxy in front does not use this one's ports.
  const ports = request.forwardedScheme === undefined ? request.ports : undefined;
  const served = protocol === 'https' ? ports?.https : ports?.http;
  const wanted = String(port ?? (protocol === own ? ownPort : (served ?? '')));
  const suffix = wanted === '' || wanted === wellKnownPorts[protocol] ? '' : `:${wanted}`;
  return `${protocol}://${hostname ?? name}${suffix}${rewriteUrl(request.url, path, prefix)}`;
}

/** The `Access-Control-Allow-Origin` value for a request's Origin header; undefined if the origin is not allowed. */
export function allowedOrigin({ origins }: Cors, origin: string | undefined): string | undefined {
  if (origins.includes('*')) return '*';
  const lower = origin?.toLowerCase() ?? '';
  const wildcard = lower.replace(/:\/\/[a-z\d-]+\./u, '://*.');
  return origins.includes(lower) || origins.includes(wildcard) ? origin : undefined;
}
