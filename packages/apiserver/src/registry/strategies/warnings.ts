/** Warnings that several kinds share. */
import {
  formatCidr,
  formatIp,
  isDns1123Label,
  parseCidr,
  parseIp,
  tryParseQuantity,
  wellKnownLabels,
  type KubeObject,
  type Unvalidated,
} from '@naru/api';
import { eachOf } from '@naru/api/rules';

/** For a new object whose name becomes part of a hostname. */
export function nameWarnings({ kind, metadata: { name = '' } }: KubeObject, old: KubeObject | undefined): string[] {
  const problems = old === undefined ? isDns1123Label(name) : [];
  if (problems.length === 0) return [];
  const use = kind === 'Pod' ? "the Pod's hostname" : 'Pod names and hostnames';
  return [
    `metadata.name: this is used in ${use}, which can result in surprising behavior; a DNS label is recommended: [${problems.join(' ')}]`,
  ];
}

/** `reasons` has the text for each deprecated key. */
export function annotationWarnings(
  path: string,
  annotations: Readonly<Record<string, string>> | undefined,
  reasons: Readonly<Record<string, string>>,
): string[] {
  return Object.entries(reasons)
    .filter(([key]) => annotations?.[key] !== undefined)
    .map(([key, reason]) => `${path}[${key}]: ${reason}`);
}

export const storageClassAnnotation = {
  'volume.beta.kubernetes.io/storage-class': 'deprecated since v1.8; use "storageClassName" attribute instead',
};

/** For an address that is valid, but not in its canonical form. */
export function ipWarnings(path: string, text = ''): string[] {
  const ipv4 = text.replace(/^::ffff:(?=\d+\.)/iu, '');
  const ip = parseIp(ipv4.includes(':') ? text : ipv4.replaceAll(/\b0{1,3}(?=\d)/gu, ''));
  if (ip === undefined || formatIp(ip) === text) return [];
  return [
    ip.family === 4
      ? `${path}: non-standard IP address "${text}" is invalid: use "${formatIp(ip)}"`
      : `${path}: IPv6 address "${text}" should be in RFC 5952 canonical format ("${formatIp(ip)}")`,
  ];
}

export function cidrWarnings(path: string, text = ''): string[] {
  const cidr = parseCidr(text);
  if (cidr?.family !== 6 || formatCidr(cidr) === text) return [];
  return [`${path}: IPv6 CIDR value "${text}" should be in RFC 5952 canonical format ("${formatCidr(cidr)}")`];
}

/** For the status of a Service or an Ingress. */
export const loadBalancerWarnings = ({ status }: { status?: Unvalidated<'V1IngressStatus'> }): string[] =>
  eachOf('status.loadBalancer.ingress', status?.loadBalancer?.ingress, (path, { ip }) => ipWarnings(path, ip));

const deprecatedLabels: ReadonlyMap<string | undefined, string> = new Map([
  [wellKnownLabels.betaArch, 'deprecated since v1.14; use "kubernetes.io/arch" instead'],
  [wellKnownLabels.betaOs, 'deprecated since v1.14; use "kubernetes.io/os" instead'],
  [wellKnownLabels.betaInstanceType, 'deprecated since v1.17; use "node.kubernetes.io/instance-type" instead'],
  [wellKnownLabels.betaRegion, 'deprecated since v1.17; use "topology.kubernetes.io/region" instead'],
  [wellKnownLabels.betaZone, 'deprecated since v1.17; use "topology.kubernetes.io/zone" instead'],
]);

/** For a deprecated node label. `subject` goes before the reason. */
export function nodeLabelWarnings(subject: string, key: string | undefined): string[] {
  const reason = deprecatedLabels.get(key);
  return reason === undefined ? [] : [`${subject} ${reason}`];
}

/** For the `matchExpressions` of a selector of nodes. */
export const nodeExpressionWarnings = (
  path: string,
  term: { matchExpressions?: { key?: string }[] } | undefined,
): string[] =>
  eachOf(`${path}.matchExpressions`, term?.matchExpressions, (at, { key }) =>
    nodeLabelWarnings(`${at}.key: ${key} is`, key),
  );

const deprecatedVolumes: Readonly<Record<string, string>> = {
  photonPersistentDisk: 'deprecated in v1.11, non-functional in v1.16+',
  gitRepo: 'deprecated in v1.11, and disabled by default in v1.33+',
  scaleIO: 'deprecated in v1.16, non-functional in v1.22+',
  flocker: 'deprecated in v1.22, non-functional in v1.25+',
  storageos: 'deprecated in v1.22, non-functional in v1.25+',
  quobyte: 'deprecated in v1.22, non-functional in v1.25+',
  glusterfs: 'deprecated in v1.25, non-functional in v1.26+',
  cephfs: 'deprecated in v1.28, non-functional in v1.31+',
  rbd: 'deprecated in v1.28, non-functional in v1.31+',
};

/** `types` are the fields of a pod's volume, or of a PersistentVolume's spec. */
export function volumeTypeWarnings(path: string, types: readonly string[]): string[] {
  return types
    .filter((type) => Object.hasOwn(deprecatedVolumes, type))
    .map((type) => `${path}.${type === 'storageos' ? 'storageOS' : type}: ${deprecatedVolumes[type]}`);
}

export function fractionalBytes(
  path: string,
  amounts: Readonly<Record<string, string>> | undefined,
  names: readonly string[],
): string[] {
  return names.flatMap((name) => {
    const amount = amounts?.[name] ?? '0';
    const isWhole = (tryParseQuantity(amount)?.nanos ?? 0n) % 1_000_000_000n === 0n;
    return isWhole ? [] : [`${path}[${name}]: fractional byte value "${amount}" is invalid, must be an integer`];
  });
}

export const claimWarnings = (path: string, spec: Unvalidated<'V1PersistentVolumeClaimSpec'> | undefined): string[] =>
  (['requests', 'limits'] as const).flatMap((part) =>
    fractionalBytes(`${path}.resources.${part}`, spec?.resources?.[part], ['storage']),
  );
