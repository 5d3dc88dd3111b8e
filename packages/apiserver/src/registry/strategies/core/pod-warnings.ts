/**
 * Warnings for pod and pod template settings that are valid but probably unintended (k8s.io/kubernetes/pkg/api/pod/warnings.go).
 */
import { isValidLabelValue, type Container, type PodSpec, type PodTemplateSpec } from '@naru/api';
import { appArmorPrefix, eachOf } from '@naru/api/rules';
import {
  annotationWarnings,
  claimWarnings,
  fractionalBytes,
  ipWarnings,
  nodeExpressionWarnings,
  nodeLabelWarnings,
  volumeTypeWarnings,
} from '../warnings.ts';

const byteResources = ['memory', 'ephemeral-storage'];

const deprecatedAnnotations: Readonly<Record<string, string>> = {
  'scheduler.alpha.kubernetes.io/critical-pod': 'non-functional in v1.16+; use the "priorityClassName" field instead',
  'security.alpha.kubernetes.io/sysctls': 'non-functional in v1.11+; use the "sysctls" field instead',
  'security.alpha.kubernetes.io/unsafe-sysctls': 'non-functional in v1.11+; use the "sysctls" field instead',
  'seccomp.security.alpha.kubernetes.io/pod': 'non-functional in v1.27+; use the "seccompProfile" field instead',
};

/** The number of pairs that one check reports. It exceeds what fits in the Warning headers of a response. */
const PAIRS_MAX = 256;

interface Place {
  readonly path: string;
  readonly container: Container;
}

/** `path` is the field path of the template, or '' for a pod. */
export function podWarnings(path: string, template: Partial<PodTemplateSpec> | undefined): string[] {
  const spec = template?.spec;
  if (spec === undefined) return [];
  const prefix = path === '' ? '' : `${path}.`;
  const at = `${prefix}spec`;
  const containers = (['initContainers', 'containers'] as const).flatMap((field) =>
    (spec[field] ?? []).map((container, i): Place => ({ path: `${at}.${field}[${i}]`, container })),
  );
  return [
    ...topologyWarnings(at, spec),
    ...annotationWarnings(`${prefix}metadata.annotations`, template?.metadata?.annotations, deprecatedAnnotations),
    ...volumeWarnings(at, spec),
    ...containers
      // A pod has the field by now, because its annotation was copied.
      .filter(
        ({ container }) =>
          path === '' ||
          (container.securityContext?.appArmorProfile ?? spec.securityContext?.appArmorProfile) === undefined,
      )
      .map(({ container }) => appArmorPrefix + container.name)
      .filter((key) => template?.metadata?.annotations?.[key] !== undefined)
      .map(
        (key) =>
          `${prefix}metadata.annotations[${key}]: deprecated since v1.30; use the "appArmorProfile" field instead`,
      ),
    ...duplicates(
      spec.hostAliases,
      ({ ip }) => ip,
      (i, ip) => `${at}.hostAliases[${i}].ip: duplicate ip "${ip}"`,
    ),
    ...duplicates(
      spec.imagePullSecrets,
      ({ name }) => name,
      (i, name) => `${at}.imagePullSecrets[${i}].name: duplicate name "${name}"`,
    ),
    ...eachOf(`${at}.imagePullSecrets`, spec.imagePullSecrets, (each, { name = '' }) =>
      name === '' ? [`${each}.name: invalid empty name ""`] : [],
    ),
    ...fractionalBytes(`${at}.overhead`, spec.overhead, byteResources),
    ...containers.flatMap(containerWarnings),
    ...portWarnings(containers),
    ...((spec.terminationGracePeriodSeconds ?? 0) < 0
      ? [`${at}.terminationGracePeriodSeconds: must be >= 0; negative values are invalid and will be treated as 1`]
      : []),
    ...affinityWarnings(at, spec),
    ...eachOf(`${at}.dnsConfig.nameservers`, spec.dnsConfig?.nameservers, ipWarnings),
    ...eachOf(`${at}.hostAliases`, spec.hostAliases, (each, { ip }) => ipWarnings(`${each}.ip`, ip)),
  ];
}

function duplicates<T>(
  list: readonly T[] | undefined,
  keyOf: (each: T) => string | undefined,
  warning: (i: number, key: string) => string,
): string[] {
  const seen = new Set<string>();
  return (list ?? []).flatMap((each, i) => {
    const key = keyOf(each) ?? '';
    if (seen.has(key)) return [warning(i, key)];
    seen.add(key);
    return [];
  });
}

function topologyWarnings(at: string, spec: PodSpec): string[] {
  const {
    requiredDuringSchedulingIgnoredDuringExecution: required,
    preferredDuringSchedulingIgnoredDuringExecution: preferred,
  } = spec.affinity?.nodeAffinity ?? {};
  const affinity = `${at}.affinity.nodeAffinity`;
  return [
    ...Object.keys(spec.nodeSelector ?? {}).flatMap((key) => nodeLabelWarnings(`${at}.nodeSelector[${key}]:`, key)),
    ...eachOf(
      `${affinity}.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms`,
      required?.nodeSelectorTerms,
      nodeExpressionWarnings,
    ),
    ...eachOf(`${affinity}.preferredDuringSchedulingIgnoredDuringExecution`, preferred, (path, { preference }) => [
      ...nodeExpressionWarnings(`${path}.preference`, preference),
      // Validation checks the values of required terms only.
      ...eachOf(`${path}.preference.matchExpressions`, preference?.matchExpressions, (each, { values }) =>
        eachOf(`${each}.values`, values, (place, value) =>
          isValidLabelValue(value).map((problem) => `${place}: ${value} is invalid, ${problem}`),
        ),
      ),
    ]),
    ...eachOf(`${at}.topologySpreadConstraints`, spec.topologySpreadConstraints, (path, each) => [
      ...nodeLabelWarnings(`${path}.topologyKey: ${each.topologyKey} is`, each.topologyKey),
      ...(each.labelSelector === undefined ? [noPod(path)] : []),
    ]),
  ];
}

const noPod = (path: string): string => `${path}.labelSelector: a null labelSelector results in matching no pod`;

function affinityWarnings(at: string, { affinity }: PodSpec): string[] {
  return (['podAffinity', 'podAntiAffinity'] as const).flatMap((kind) => {
    const {
      requiredDuringSchedulingIgnoredDuringExecution: required = [],
      preferredDuringSchedulingIgnoredDuringExecution: preferred = [],
    } = affinity?.[kind] ?? {};
    const path = `${at}.affinity.${kind}`;
    return [
      ...required.map((term, i) => ({
        term,
        path: `${path}.requiredDuringSchedulingIgnoredDuringExecution[${i}]`,
      })),
      ...preferred.map(({ podAffinityTerm: term }, i) => ({
        term,
        path: `${path}.preferredDuringSchedulingIgnoredDuringExecution[${i}].podAffinityTerm`,
      })),
    ]
      .filter(({ term }) => term !== undefined && term.labelSelector === undefined)
      .map((each) => noPod(each.path));
  });
}

function volumeWarnings(at: string, { volumes = [] }: PodSpec): string[] {
  return volumes.flatMap((volume, i) => [
    ...volumeTypeWarnings(`${at}.volumes[${i}]`, Object.keys(volume)),
    ...claimWarnings(
      `${at}.volumes[${i}].ephemeral.volumeClaimTemplate.spec`,
      volume.ephemeral?.volumeClaimTemplate?.spec,
    ),
    ...overlappingPaths(volume),
    ...(volume.projected?.sources?.some((source) => Object.keys(source).length === 0) === true
      ? [`volume "${volume.name}" (Projected) has no sources provided`]
      : []),
  ]);
}

interface Item {
  readonly path?: string;
}
interface KeyedSource {
  readonly name?: string;
  readonly secretName?: string;
  readonly path?: string;
  readonly items?: readonly Item[];
}

/** Warns about files in one volume whose paths overlap. */
function overlappingPaths(volume: NonNullable<PodSpec['volumes']>[number]): string[] {
  const { name, configMap, secret, downwardAPI, projected } = volume;
  const warn = (what: string, files: readonly File[]): string[] =>
    collisions(files).map((text) => `volume "${name}" (${what}): overlapping paths: ${text}`);
  const filesOf = ({ items = [] }: KeyedSource, source = ''): File[] =>
    items.map(({ path = '' }) => ({ path: path.replace(/(?<!\/)\/+$/u, ''), source }));
  if (configMap !== undefined) return warn(`ConfigMap "${configMap.name}"`, filesOf(configMap));
  if (secret !== undefined) return warn(`Secret "${secret.secretName}"`, filesOf(secret));
  if (downwardAPI !== undefined) return warn('DownwardAPI', filesOf(downwardAPI));
  const files = (projected?.sources ?? []).flatMap((source): File[] => {
    if (source.configMap !== undefined) return filesOf(source.configMap, `ConfigMap "${source.configMap.name}"`);
    if (source.secret !== undefined) return filesOf(source.secret, `Secret "${source.secret.name}"`);
    if (source.downwardAPI !== undefined) return filesOf(source.downwardAPI, 'DownwardAPI');
    const { clusterTrustBundle: bundle, podCertificate: certificate, serviceAccountToken: token } = source;
    if (bundle !== undefined)
      return filesOf({ items: [bundle] }, `ClusterTrustBundle "${bundle.name ?? bundle.signerName}"`);
    if (certificate !== undefined)
      return [
        { path: certificate.certificateChainPath ?? '', source: 'PodCertificate chain' },
        { path: certificate.keyPath ?? '', source: 'PodCertificate key' },
        { path: certificate.credentialBundlePath ?? '', source: 'PodCertificate credential bundle' },
      ];
    return token === undefined ? [] : filesOf({ items: [token] }, 'ServiceAccountToken');
  });
  return warn('Projected', files);
}

interface File {
  readonly path: string;
  readonly source: string;
}

function collisions(files: readonly File[]): string[] {
  const text = ({ path, source }: File): string => (source === '' ? `"${path}"` : `"${path}" (${source})`);
  const named = files.filter(({ path }) => path !== '');
  const overlaps = overlapsOf(named.map(({ path }) => `${path}/`));
  const pairs = earlierPairs(named, ({ path }) => ({ keys: [`${path}/`], wanted: overlaps.get(`${path}/`) ?? [] }));
  return pairs.map(([file, other]) => `${text(file)} with ${text(other)}`);
}

/** Maps each directory to itself, its ancestors and its descendants. Each must end in a slash. */
function overlapsOf(directories: readonly string[]): ReadonlyMap<string, readonly string[]> {
  const overlaps = new Map<string, string[]>();
  const ancestors: string[] = [];
  for (const directory of [...new Set(directories)].sort()) {
    while (!directory.startsWith(ancestors.at(-1) ?? '')) ancestors.pop();
    for (const ancestor of ancestors) overlaps.get(ancestor)?.push(directory);
    ancestors.push(directory);
    overlaps.set(directory, [...ancestors]);
  }
  return overlaps;
}

/** Pairs each item with the earlier items that have a key that it wants, in list order, until there are PAIRS_MAX pairs. */
function earlierPairs<T>(
  items: readonly T[],
  keysOf: (item: T) => { readonly keys: readonly string[]; readonly wanted: readonly string[] },
): (readonly [item: T, earlier: T])[] {
  const byKey = new Map<string, { readonly i: number; readonly item: T }[]>();
  const pairs: (readonly [T, T])[] = [];
  for (const [i, item] of items.entries()) {
    const { keys, wanted } = keysOf(item);
    for (const earlier of wanted.flatMap((key) => byKey.get(key) ?? []).sort((a, b) => a.i - b.i))
      if (pairs.push([item, earlier.item]) === PAIRS_MAX) return pairs;
    for (const key of keys) {
      if (!byKey.has(key)) byKey.set(key, []);
      byKey.get(key)?.push({ i, item });
    }
  }
  return pairs;
}

function containerWarnings({ path, container }: Place): string[] {
  const { resources, env = [] } = container;
  const names = new Set<string>();
  const hidden = env.flatMap(({ name, value = '', valueFrom }, i) => {
    const isAgain = names.has(name);
    names.add(name);
    const reference = `$(${name})`;
    // A redefinition that extends the previous value through `$(NAME)` does not hide it.
    if (!isAgain || (valueFrom === undefined && value !== reference && value.includes(reference))) return [];
    return [`${path}.env[${i}]: hides previous definition of "${name}", which may be dropped when using apply`];
  });
  return [
    ...fractionalBytes(`${path}.resources.limits`, resources?.limits, byteResources),
    ...fractionalBytes(`${path}.resources.requests`, resources?.requests, byteResources),
    ...hidden,
  ];
}

function portWarnings(containers: readonly Place[]): string[] {
  const all = containers.flatMap(({ path, container }) =>
    (container.ports ?? []).map((port, i) => ({ at: `${path}.ports[${i}]`, hostIP: '', hostPort: 0, ...port })),
  );
  const pairs = earlierPairs(all, ({ containerPort, protocol = 'TCP', hostPort, hostIP }) => {
    const port = `${containerPort}/${protocol}`;
    const onHost = `${port}/${hostPort}`;
    const keys = [port, onHost, `${onHost}/${hostIP}`];
    if (hostPort === 0) return { keys, wanted: [port] };
    return { keys, wanted: [`${port}/0`, ...(hostIP === '' ? [onHost] : [`${onHost}/`, `${onHost}/${hostIP}`])] };
  });
  const found = pairs.map(([{ at, hostIP, hostPort }, other]) => {
    if (hostIP === other.hostIP && hostPort === other.hostPort)
      return `${at}: duplicate port definition with ${other.at}`;
    const problem = hostPort === 0 || other.hostPort === 0 ? 'overlapping' : 'dangerously ambiguous';
    return `${at}: ${problem} port definition with ${other.at}`;
  });
  for (const { at, name = '', containerPort, protocol = 'TCP', hostIP, hostPort } of all)
    if (hostIP !== '' && hostPort === 0)
      found.push(
        `${at}: hostIP set without hostPort: {Name:${name} HostPort:0 ContainerPort:${containerPort} Protocol:${protocol} HostIP:${hostIP}}`,
      );
  const byName = Map.groupBy(all, ({ name }) => name);
  for (const { at, name = '' } of all) {
    const other = byName.get(name)?.[0];
    if (name !== '' && other !== undefined && other.at !== at)
      found.push(
        `${at}: duplicate port name "${name}" with ${other.at}, services and probes that select ports by name will use ${other.at}`,
      );
  }
  return found;
}
