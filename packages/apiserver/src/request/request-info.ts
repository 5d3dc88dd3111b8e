/** Derives a request's verb and resource from its method, path and query (k8s.io/apiserver/pkg/endpoints/request). */
import { booleanParameter, isValidPathSegmentName } from '@naru/api';
import { parseSelectors, type SelectorRequirements } from '../authorization/selectors.ts';

export interface RequestInfo extends SelectorRequirements {
  /** True for paths below `/api/v1/` and `/apis/GROUP/VERSION/`. */
  readonly isResourceRequest: boolean;
  /** The percent-decoded path, without the query. */
  readonly path: string;
  /** An API verb for resources (`list`, `watch`…), the method in lower case otherwise. */
  readonly verb: string;
  readonly group: string;
  readonly version: string;
  readonly namespace: string;
  /** Whether `namespaces/NAME/` precedes the resource in the path. NAME may be empty. */
  readonly isInNamespace: boolean;
  readonly resource: string;
  readonly name: string;
  readonly subresource: string;
  /** The path after the subresource, used by proxy requests; '' if there is none. */
  readonly rest: string;
}

/** Segments after `namespaces/NAME` that are subresources of the Namespace instead of namespaced resources. */
const namespaceSubresources: ReadonlySet<string> = new Set(['status', 'finalize']);

/** Verbs that honor `fieldSelector` and `labelSelector`. */
const verbsWithSelectors: ReadonlySet<string> = new Set(['list', 'watch', 'deletecollection']);

const verbByMethod: Readonly<Record<string, string>> = {
  POST: 'create',
  PUT: 'update',
  PATCH: 'patch',
  DELETE: 'delete',
};

/** `query` is needed for `watch` and for selectors. @throws URIError for bad escapes. */
export function requestInfoOf(method: string, rawPath: string, query: URLSearchParams): RequestInfo {
  const path = rawPath.includes('%') ? decodeURIComponent(rawPath) : rawPath;
  // Empty segments count: in `namespaces//services`, `services` is a resource and not the name of a Namespace.
  const parts = trimSlashes(path).split('/');
  const isCore = parts[0] === 'api';
  const prefixLength = isCore ? 2 : 3;
  if ((!isCore && parts[0] !== 'apis') || parts.length <= prefixLength || parts[1] === '') {
    const none = { group: '', version: '', namespace: '', resource: '', name: '', subresource: '', rest: '' };
    return { isResourceRequest: false, path, verb: method.toLowerCase(), isInNamespace: false, ...none };
  }
  const group = isCore ? '' : (parts[1] ?? '');
  const version = parts[prefixLength - 1] ?? '';
  let where = parts.slice(prefixLength);
  let [namespace, isInNamespace] = ['', false];
  // The legacy watch path, `/api/v1/watch/…`.
  const isWatchPath = where[0] === 'watch' && where.length > 1 && method === 'GET';
  if (isWatchPath) where = where.slice(1);
  if (where[0] === 'namespaces' && where.length > 1) {
    namespace = where[1] ?? '';
    isInNamespace = where.length > 2 && !namespaceSubresources.has(where[2] ?? '');
    if (isInNamespace) where = where.slice(2);
  }
  const [resource = '', name = '', subresource = '', ...rest] = where;
  const verb = isWatchPath ? 'watch' : resourceVerb(method, name, query);
  // Legacy watch paths do not always honor selectors, so authorization ignores their selectors.
  const selectors = isWatchPath || !verbsWithSelectors.has(verb) ? {} : parseSelectors(query);
  return {
    isResourceRequest: true,
    path,
    verb,
    group,
    version,
    namespace,
    isInNamespace,
    resource,
    name: name === '' && subresource === '' && verb !== 'deletecollection' ? selectedName(selectors) : name,
    subresource,
    rest: rest.join('/'),
    // A spread at the start of a literal would make V8 add each further field separately.
    ...selectors,
  };
}

export function trimSlashes(path: string): string {
  return path.replace(/^\/+/u, '').replace(/(?<!\/)\/+$/u, '');
}

function resourceVerb(method: string, name: string, query: URLSearchParams): string {
  if (method === 'GET' || method === 'HEAD') {
    if (name !== '') return 'get';
    return booleanParameter(query, 'watch') === true ? 'watch' : 'list';
  }
  if (method === 'DELETE' && name === '') return 'deletecollection';
  return verbByMethod[method] ?? method.toLowerCase();
}

/** Returns the name in `fieldSelector=metadata.name=x`. Such a list is authorized as a request for that name. */
function selectedName({ fieldSelector = [] }: SelectorRequirements): string {
  const name = fieldSelector.find((each) => each.field === 'metadata.name' && each.operator === '=')?.value ?? '';
  return isValidPathSegmentName(name).length === 0 ? name : '';
}

const noQuery = new URLSearchParams();

/** Removes the scheme and host, which a client sends if it expects a proxy (RFC 9112, 3.2.2). */
export function originForm(url: string): string {
  return url.startsWith('/') ? url : url.replace(/^https?:\/\/[^/?]*\/?/u, '/');
}

/** Splits a request's URL into its path and query. */
export function splitUrl(target: string): { readonly path: string; readonly query: URLSearchParams } {
  const url = originForm(target);
  const mark = url.indexOf('?');
  return mark === -1
    ? { path: url, query: noQuery }
    : { path: url.slice(0, mark), query: new URLSearchParams(url.slice(mark + 1)) };
}
