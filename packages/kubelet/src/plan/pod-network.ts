import { initAndRegularContainers, type Pod, type Stored } from '@naru/api';
import type { DNSConfig, PortMapping } from '../runtime-service.ts';
import { specOf } from './pod-spec.ts';

/** Length limits for a pod's hostname; the kernel allows at most 64 characters. */
const HOSTNAME_LENGTH_MAX = 63;
const FQDN_LENGTH_MAX = 64;
/** Upstream's resolv.conf limits; excess entries are dropped. */
const NAMESERVERS_MAX = 3;
const SEARCHES_MAX = 32;
const SEARCH_LENGTH_MAX = 2048;

export interface NodeIPs {
  readonly nodeIP: string;
  /** The IP in the other family, on a dual-stack node. */
  readonly secondaryNodeIP?: string | undefined;
}

export const nodeIPsOf = ({ nodeIP, secondaryNodeIP }: NodeIPs): readonly string[] =>
  secondaryNodeIP === undefined ? [nodeIP] : [nodeIP, secondaryNodeIP];

/** The cluster's DNS settings. */
export interface ClusterNames {
  /** Addresses of the cluster DNS. If empty, pods use the node's nameservers. */
  readonly clusterDNS: readonly string[];
  readonly clusterDomain: string;
}

interface PodNames {
  /** The hostname that is set in the pod. */
  readonly hostname: string;
  /** The fully qualified domain name; undefined unless the pod has a subdomain. */
  readonly fqdn: string | undefined;
}

/** A pod's hostname and FQDN. @throws Error if setHostnameAsFQDN is set and the FQDN is too long for the kernel */
export function podNames(pod: Stored<Pod>, { clusterDomain }: ClusterNames): PodNames {
  const spec = specOf(pod);
  const override = spec.hostnameOverride;
  if (override !== undefined && override !== '') return { hostname: override, fqdn: undefined };
  const short = (spec.hostname ?? pod.metadata.name).slice(0, HOSTNAME_LENGTH_MAX).replace(/(?<![-.])[-.]+$/u, '');
  const { subdomain = '' } = spec;
  if (subdomain === '') return { hostname: short, fqdn: undefined };
  const fqdn = `${short}.${subdomain}.${pod.metadata.namespace}.svc.${clusterDomain}`;
  if (spec.setHostnameAsFQDN !== true) return { hostname: short, fqdn };
  if (fqdn.length > FQDN_LENGTH_MAX)
    throw new Error(
      `failed to construct FQDN from pod hostname and cluster domain, FQDN ${fqdn} is too long (${FQDN_LENGTH_MAX} characters is the max, ${fqdn.length} characters requested)`,
    );
  return { hostname: fqdn, fqdn };
}

/** Parses a resolv.conf. The `nameserver` and `options` lines accumulate, but only the last `search` line counts. */
export function parseResolvConf(text: string): DNSConfig {
  const lines = text
    .split('\n')
    .map((line) => line.trim().split(/\s+/u))
    .filter(([keyword = '']) => keyword !== '' && !/^[#;]/u.test(keyword));
  const of = (keyword: string): string[][] => lines.filter(([first]) => first === keyword).map((line) => line.slice(1));
  return {
    servers: of('nameserver').flatMap(([address]) => (address === undefined ? [] : [address])),
    searches: (of('search').at(-1) ?? []).filter((each) => each !== '.').map((each) => each.replace(/\.$/u, '')),
    options: mergeOptions(of('options').flat(), []),
  };
}

/** Whether the pod's dnsPolicy selects the cluster DNS. */
function wantsClusterDNS(pod: Stored<Pod>): boolean {
  const { dnsPolicy = 'ClusterFirst', hostNetwork } = specOf(pod);
  return dnsPolicy === 'ClusterFirstWithHostNet' || (dnsPolicy === 'ClusterFirst' && hostNetwork !== true);
}

/** Computes a pod's resolv.conf from its dnsPolicy and dnsConfig. */
export function dnsConfig(pod: Stored<Pod>, cluster: ClusterNames, node: DNSConfig): DNSConfig {
  const { dnsPolicy, dnsConfig: own } = specOf(pod);
  let base = node;
  if (dnsPolicy === 'None') base = { servers: [], searches: [], options: [] };
  else if (wantsClusterDNS(pod) && cluster.clusterDNS.length > 0) {
    const { clusterDomain } = cluster;
    const near =
      clusterDomain === ''
        ? []
        : [`${pod.metadata.namespace}.svc.${clusterDomain}`, `svc.${clusterDomain}`, clusterDomain];
    base = { servers: cluster.clusterDNS, searches: [...near, ...node.searches], options: ['ndots:5'] };
  }
  return withinLimits({
    servers: unique([...base.servers, ...(own?.nameservers ?? [])]),
    searches: unique([...base.searches, ...(own?.searches ?? [])]),
    options: mergeOptions(base.options, own?.options ?? []),
  });
}

const unique = (values: readonly string[]): string[] => [...new Set(values)];

/** Merges resolver options. A pod's option replaces the base option of the same name. */
function mergeOptions(
  options: readonly string[],
  own: readonly { readonly name?: string; readonly value?: string }[],
): string[] {
  const merged = new Map(options.map((each) => [each.split(':')[0] ?? '', each]));
  for (const { name = '', value } of own)
    merged.set(name, value === undefined || value === '' ? name : `${name}:${value}`);
  return [...merged.values()];
}

function withinLimits({ servers, searches, options }: DNSConfig): DNSConfig {
  const kept: string[] = [];
  let length = 0;
  for (const each of searches.slice(0, SEARCHES_MAX)) {
    length += each.length + 1;
    if (length - 1 > SEARCH_LENGTH_MAX) break;
    kept.push(each);
  }
  return { servers: servers.slice(0, NAMESERVERS_MAX), searches: kept, options };
}

const localNames = [
  '127.0.0.1\tlocalhost',
  '::1\tlocalhost ip6-localhost ip6-loopback',
  'fe00::0\tip6-localnet',
  'fe00::0\tip6-mcastprefix',
  'fe00::1\tip6-allnodes',
  'fe00::2\tip6-allrouters',
];

/** A pod's /etc/hosts: the node's file with hostNetwork, or else localhost and the pod's own names. hostAliases are appended. */
export function hostsFile(
  pod: Stored<Pod>,
  {
    names,
    podIPs,
    nodeHosts,
  }: { readonly names: PodNames; readonly podIPs: readonly string[]; readonly nodeHosts: string },
): string {
  const { hostAliases = [], hostNetwork } = specOf(pod);
  const { hostname, fqdn } = names;
  const own = podIPs.map((ip) => `${ip}\t${fqdn === undefined ? hostname : `${fqdn}\t${hostname}`}`);
  const head =
    hostNetwork === true
      ? `# Kubernetes-managed hosts file (host network).\n${nodeHosts}`
      : `${['# Kubernetes-managed hosts file.', ...localNames, ...own].join('\n')}\n`;
  if (hostAliases.length === 0) return head;
  const aliases = hostAliases.map(({ ip, hostnames = [] }) => [ip, ...hostnames].join('\t'));
  return `${head}\n# Entries added by HostAliases.\n${aliases.join('\n')}\n`;
}

/** A pod's hostPort mappings. A hostNetwork pod needs none, since it binds the node's ports directly. */
export function portMappings(pod: Stored<Pod>): readonly PortMapping[] {
  if (specOf(pod).hostNetwork === true) return [];
  return initAndRegularContainers(pod.spec).flatMap(({ ports = [] }) =>
    ports.flatMap(({ hostPort = 0, containerPort, protocol = 'TCP', hostIP = '' }) =>
      hostPort === 0
        ? []
        : [{ hostPort, containerPort, hostIp: hostIP, protocol: protocol as PortMapping['protocol'] }],
    ),
  );
}
