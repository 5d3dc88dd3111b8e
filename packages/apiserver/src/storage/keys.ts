/** Storage keys in upstream's layout, `/registry/<resource>/[<namespace>/]<name>`. */
import { isBuiltIn, type Resource } from '@naru/api';

/** Resources whose key prefix differs from their name, as upstream. */
const specialPrefixes: Readonly<Record<string, string>> = {
  'endpoints.': 'services/endpoints',
  'ingresses.networking.k8s.io': 'ingress',
  'nodes.': 'minions',
  'replicationcontrollers.': 'controllers',
  'services.': 'services/specs',
};

/** Built-in groups whose keys start with the group name, as upstream. Custom resources use that layout too. */
const prefixedGroups: ReadonlySet<string> = new Set(['apiextensions.k8s.io', 'apiregistration.k8s.io']);

/** Returns the key prefix of a resource across all namespaces, such as `/registry/pods/`. */
export function resourcePrefix(resource: Resource, etcdPrefix = '/registry'): string {
  const special = specialPrefixes[`${resource.resource}.${resource.group}`];
  if (special !== undefined) return `${etcdPrefix}/${special}/`;
  return prefixedGroups.has(resource.group) || !isBuiltIn(resource)
    ? `${etcdPrefix}/${resource.group}/${resource.resource}/`
    : `${etcdPrefix}/${resource.resource}/`;
}

/** The key of one object below its resource's prefix. */
export function objectKey(prefix: string, namespace: string, name: string): string {
  return namespace === '' ? prefix + name : `${prefix}${namespace}/${name}`;
}

/** The end of the range of all keys that start with `prefix`. */
export function prefixEnd(prefix: string): string {
  const last = prefix.charCodeAt(prefix.length - 1);
  return prefix.slice(0, -1) + String.fromCharCode(last + 1);
}

/** A value of `--etcd-prefix` with one leading slash and no trailing one. */
export const normalizePrefix = (text: string): string => `/${text.replaceAll(/^\/+|(?<!\/)\/+$/gu, '')}`;
