import { namespaceOf, parseQuantity, type Container, type Pod, type Stored } from '@naru/api';
import { specOf, findContainer } from './pod-spec.ts';

export interface DownwardFacts {
  readonly pod: Stored<Pod>;
  readonly podIPs: readonly string[];
  readonly hostIPs: readonly string[];
  /** The node's allocatable resources, which stand in for unset container limits. */
  readonly allocatable: Readonly<Record<string, string>>;
}

/** Formats labels or annotations for a downward API file: `key="value"` lines, sorted by key. */
function formatMap(map: Readonly<Record<string, string>> | undefined): string {
  return Object.entries(map ?? {})
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => `${key}=${JSON.stringify(value)}`)
    .join('\n');
}

/** The value of a fieldRef, or undefined if there is no such field. */
export function fieldValue(facts: DownwardFacts, fieldPath: string): string | undefined {
  const { metadata } = facts.pod;
  const keyed = /^metadata\.(labels|annotations)\['(.*)'\]$/u.exec(fieldPath);
  if (keyed !== null) {
    const map = keyed[1] === 'labels' ? metadata.labels : metadata.annotations;
    return map?.[keyed[2] ?? ''] ?? '';
  }
  switch (fieldPath) {
    case 'metadata.name':
      return metadata.name;
    case 'metadata.namespace':
      return namespaceOf(facts.pod);
    case 'metadata.uid':
      return metadata.uid;
    case 'metadata.labels':
      return formatMap(metadata.labels);
    case 'metadata.annotations':
      return formatMap(metadata.annotations);
    case 'spec.nodeName':
      return specOf(facts.pod).nodeName ?? '';
    case 'spec.serviceAccountName':
      return specOf(facts.pod).serviceAccountName ?? '';
    case 'status.hostIP':
      return facts.hostIPs[0] ?? '';
    case 'status.hostIPs':
      return facts.hostIPs.join();
    case 'status.podIP':
      return facts.podIPs[0] ?? '';
    case 'status.podIPs':
      return facts.podIPs.join();
    default:
      return undefined;
  }
}

/**
 * The value of a resourceFieldRef: a request or limit in units of the divisor, rounded up. An unset limit defaults to the pod's, or
 * else the node's allocatable amount. Undefined if the container or resource is unknown.
 */
export function resourceValue(
  facts: DownwardFacts,
  reference: {
    readonly resource: string;
    readonly containerName?: string | undefined;
    readonly divisor?: string | undefined;
  },
  self?: Container,
): string | undefined {
  const container =
    reference.containerName === undefined || reference.containerName === ''
      ? self
      : findContainer(facts.pod, reference.containerName);
  const [kind = '', ...rest] = reference.resource.split('.');
  const name = rest.join('.');
  if (container === undefined || (kind !== 'limits' && kind !== 'requests') || name === '') return undefined;
  const { limits = {}, requests = {} } = container.resources ?? {};
  const amount =
    kind === 'limits'
      ? (limits[name] ?? specOf(facts.pod).resources?.limits?.[name] ?? facts.allocatable[name])
      : requests[name];
  const quantity = parseQuantity(amount ?? '0');
  const divisor = parseQuantity(
    reference.divisor === undefined || reference.divisor === '' || reference.divisor === '0' ? '1' : reference.divisor,
  );
  const value =
    name === 'cpu'
      ? Math.ceil(quantity.milliValue() / divisor.milliValue())
      : Math.ceil(quantity.value() / divisor.value());
  return String(value);
}
