import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';
import { apiAccessFromFlags, kubeconfigFlags } from '@naru/client';
import {
  invalidArgument,
  messageOf,
  parseBindAddress,
  parseCidrFlag,
  parseHostPort,
  parseIpFlag,
  readAsciiText,
  UsageError,
  type Environment,
  type FlagTable,
  type FlagValues,
  type HostPort,
} from '@naru/component';
import { isEncodable, nameKey, parseName } from './message/resource-record.ts';
import type { DnsOptions } from './server.ts';
import { DEFAULT_CACHE_TTL_SECONDS } from './upstream-cache.ts';

const DNS_PORT = 53;

export const flags = {
  ...kubeconfigFlags,
  'bind-address': { type: 'list', default: ['0.0.0.0'], description: 'IP addresses to listen on, for UDP and TCP.' },
  port: {
    type: 'integer',
    default: DNS_PORT,
    min: 0,
    max: 65_535,
    description: 'Port to listen on; 0 picks a free port.',
  },
  'allowed-clients': {
    type: 'list',
    description:
      "CIDRs to answer, besides the Nodes' addresses. Other clients get no response. If unset, all are answered.",
  },
  'cluster-domain': { type: 'string', default: 'cluster.local', description: 'DNS domain of the cluster.' },
  ttl: {
    type: 'duration',
    default: 5000,
    description: 'TTL of records in the cluster domain, and of negative answers.',
  },
  forward: {
    type: 'list',
    description:
      'Upstream resolvers for names outside the cluster: ADDRESS, ADDRESS:PORT, or the absolute path of a resolv.conf file, whose changes apply within seconds. If unset, such queries are refused.',
  },
  'stub-domains': {
    type: 'list',
    description:
      'Resolvers for specific domains, used instead of --forward: DOMAIN=ADDRESS or DOMAIN=ADDRESS:PORT. Repeat a domain to give it several resolvers.',
  },
  hosts: {
    type: 'list',
    description:
      'Fixed names outside the cluster domain: NAME=ADDRESS, or NAME=HOSTNAME for the IPv4 address that HOSTNAME has at startup. Repeat a name to give it several addresses.',
  },
  'cache-ttl': {
    type: 'duration',
    default: DEFAULT_CACHE_TTL_SECONDS * 1000,
    description: 'Longest time for which a response from an upstream resolver is cached; 0 disables the cache.',
  },
  'cluster-ip': {
    type: 'string',
    description:
      'Create the Service kube-system/kube-dns with this ClusterIP, and add this server to its endpoints unless it has a selector. If unset, no Service is created.',
  },
  'advertise-address': {
    type: 'string',
    description: 'Endpoint address of this server in the kube-dns Service; defaults to the first --bind-address.',
  },
  'reuse-port': {
    type: 'boolean',
    default: false,
    description:
      'Bind with SO_REUSEPORT, so that a new process can start before the old one stops. It then binds once its caches have synced. Linux only.',
  },
  'healthz-bind-address': {
    type: 'string',
    default: '127.0.0.1:8080',
    description: 'HOST:PORT on which to serve /healthz, /livez, /readyz and /metrics; empty disables them.',
  },
} as const satisfies FlagTable;

/** Reads the nameservers of a resolv.conf file. */
function readServers(file: string): readonly HostPort[] {
  let text: string;
  try {
    text = readAsciiText(file);
  } catch (error) {
    throw invalidArgument('forward', file, messageOf(error));
  }
  return [...text.matchAll(/^nameserver[ \t]+([^\s#;]+)/gmu)].map(([, address = '']) =>
    parseServer('forward', address),
  );
}

/** How long the content of a resolv.conf is trusted. It changes with the host's network, and may still be empty at boot. */
const REREAD_MS = 5000;

/** A file is read again when a query needs it. While it is unreadable or has no servers, the last ones stay. */
function forwardOptions(
  texts: readonly string[],
  { clock, logger }: Environment,
): Pick<DnsOptions, 'forward' | 'currentForward'> {
  const isFile = (text: string): boolean => text.startsWith('/');
  const read = (): readonly HostPort[] =>
    texts.flatMap((each) => (isFile(each) ? readServers(each) : parseServer('forward', each)));
  let forward = read();
  let readAt = clock.monotonic();
  const currentForward = (): readonly HostPort[] => {
    if (clock.monotonic() - readAt < REREAD_MS) return forward;
    readAt = clock.monotonic();
    try {
      const servers = read();
      if (servers.length > 0) forward = servers;
    } catch (error) {
      logger.warn({ err: messageOf(error) }, 'failed to read the upstream resolvers');
    }
    return forward;
  };
  return { forward, ...(texts.some(isFile) && { currentForward }) };
}

/** An IPv6 address may have a zone: `fe80::1%eth0`, or `[fe80::1%eth0]:53`. */
function parseServer(flag: string, text: string): HostPort {
  const [scope = '', zone] = /(?<=:[\da-f.]{0,15})%([\w.-]+)(?=$|\]:\d+$)/iu.exec(text) ?? [];
  const { host, port } = parseHostPort(flag, text.replace(scope, ''), { defaultPort: DNS_PORT });
  const address = parseIpFlag(flag, host);
  if (zone === undefined) return { host: address, port };
  if (!address.includes(':')) throw invalidArgument(flag, text, 'only an IPv6 address can have a zone');
  return { host: `${address}%${interfaceName(zone)}`, port };
}

/** A zone is the name or the index of an interface, but Node's sockets understand only names. */
function interfaceName(zone: string): string {
  if (!/^[1-9]\d*$/u.test(zone)) return zone;
  const found = Object.entries(networkInterfaces()).find(([, addresses]) =>
    addresses?.some(({ scopeid }) => scopeid === Number(zone)),
  );
  return found?.[0] ?? zone;
}

function parseDomain(flag: string, text: string): readonly string[] {
  const labels = parseName(text);
  if (labels.length === 0 || !isEncodable(labels) || labels.some((label) => !/^[\w-]+$/u.test(label)))
    throw invalidArgument(flag, text, 'must be a domain name');
  return labels;
}

/** Splits `DOMAIN=ADDRESS`. */
function parseEntry(flag: string, text: string, clusterDomain: string): readonly [string, string] {
  const at = text.indexOf('=');
  if (at === -1) throw invalidArgument(flag, text, 'must be DOMAIN=ADDRESS');
  const domain = nameKey(parseDomain(flag, text.slice(0, at)));
  if (`.${domain}`.endsWith(`.${clusterDomain}`)) throw invalidArgument(flag, text, 'must be outside --cluster-domain');
  return [domain, text.slice(at + 1)];
}

function parseStubDomains(texts: readonly string[], clusterDomain: string): ReadonlyMap<string, readonly HostPort[]> {
  const flag = 'stub-domains';
  const servers = new Map<string, readonly HostPort[]>();
  for (const [domain, server] of texts.map((each) => parseEntry(flag, each, clusterDomain)))
    servers.set(domain, [...(servers.get(domain) ?? []), parseServer(flag, server)]);
  return servers;
}

/** A hostname that does not resolve is left out, since the cluster's own names must work regardless. */
async function resolveHosts(
  texts: readonly string[],
  clusterDomain: string,
  { logger }: Environment,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const flag = 'hosts';
  const hosts = new Map<string, readonly string[]>();
  for (const [name, target] of texts.map((each) => parseEntry(flag, each, clusterDomain))) {
    const address = /:|^[\d.]*$/u.test(target)
      ? parseIpFlag(flag, target)
      : await lookup(nameKey(parseDomain(flag, target)), 4).then(
          (found) => found.address,
          (error: unknown) => logger.warn({ err: messageOf(error), host: name }, 'failed to resolve a host'),
        );
    if (address !== undefined) hosts.set(name, [...(hosts.get(name) ?? []), address]);
  }
  return hosts;
}

function parseService(clusterIP: string | undefined, advertised: string | undefined): DnsOptions['service'] {
  if (clusterIP === undefined || clusterIP === '') return undefined;
  const address = parseIpFlag('advertise-address', advertised ?? '');
  if (address === '0.0.0.0' || address === '::')
    throw new UsageError('--cluster-ip requires an --advertise-address or --bind-address other than 0.0.0.0 or ::');
  return { clusterIP: parseIpFlag('cluster-ip', clusterIP), address };
}

/** Validates the flags and reads the files that they name. @throws UsageError */
export async function toOptions(values: FlagValues<typeof flags>, environment: Environment): Promise<DnsOptions> {
  const addresses = values['bind-address'].map((each) => ({
    host: parseIpFlag('bind-address', each),
    port: values.port,
  }));
  const domain = parseDomain('cluster-domain', values['cluster-domain']);
  const hosts = await resolveHosts(values.hosts ?? [], nameKey(domain), environment);
  return {
    addresses,
    allowedClients: values['allowed-clients']?.length
      ? values['allowed-clients'].map((each) => parseCidrFlag('allowed-clients', each))
      : undefined,
    service: parseService(values['cluster-ip'], values['advertise-address'] ?? addresses[0]?.host),
    zone: { domain, ttl: Math.ceil(values.ttl / 1000), hosts },
    ...forwardOptions(values.forward ?? [], environment),
    stubDomains: parseStubDomains(values['stub-domains'] ?? [], nameKey(domain)),
    cacheTtl: Math.max(0, Math.ceil(values['cache-ttl'] / 1000)),
    reusePort: values['reuse-port'],
    healthz: parseBindAddress(values, 'healthz-bind-address'),
    api: await apiAccessFromFlags(values, environment),
  };
}
