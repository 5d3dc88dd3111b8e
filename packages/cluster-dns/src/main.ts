import { readFileSync } from 'node:fs';
import { formatIp, parseIp } from '@naru/api';
import { followKubeconfig } from '@naru/client';
import { parseHostPort, runMain, systemClock, UsageError, type FlagTable, type HostPort } from '@naru/component';
import { nameKey, parseName } from './message/resource-record.ts';
import { startDns } from './server.ts';

const DNS_PORT = 53;
const LABEL_LENGTH_MAX = 63;

const flags = {
  kubeconfig: { type: 'string', description: 'Path to a kubeconfig file with the API server address and credentials.' },
  master: { type: 'string', description: 'URL of the API server; overrides the one in the kubeconfig.' },
  'bind-address': { type: 'list', default: ['0.0.0.0'], description: 'IP addresses to listen on, for UDP and TCP.' },
  port: {
    type: 'integer',
    default: DNS_PORT,
    min: 0,
    max: 65_535,
    description: 'Port to listen on; 0 picks a free port.',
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
      'Upstream resolvers for names outside the cluster: ADDRESS, ADDRESS:PORT, or the absolute path of a resolv.conf file. If unset, such queries are refused.',
  },
  'stub-domains': {
    type: 'list',
    description:
      'Resolvers for specific domains, used instead of --forward: DOMAIN=ADDRESS or DOMAIN=ADDRESS:PORT. Repeat a domain to give it several resolvers.',
  },
  'cluster-ip': {
    type: 'string',
    description:
      'Create the Service kube-system/kube-dns with this ClusterIP, and point it at this server unless it has a selector. If unset, no Service is created.',
  },
  'advertise-address': {
    type: 'string',
    description: 'Endpoint address of this server in the kube-dns Service; defaults to the first --bind-address.',
  },
  'healthz-bind-address': {
    type: 'string',
    default: '127.0.0.1:8080',
    description: 'HOST:PORT on which to serve /healthz, /livez, /readyz and /metrics; empty disables them.',
  },
} as const satisfies FlagTable;

const invalid = (flag: string, value: string, why: string): UsageError =>
  new UsageError(`invalid argument ${JSON.stringify(value)} for "--${flag}" flag: ${why}`);

function parseAddress(flag: string, text: string): string {
  const ip = parseIp(text);
  if (ip === undefined) throw invalid(flag, text, 'must be an IP address');
  return formatIp(ip);
}

/** Whom a resolv.conf names. */
function readServers(file: string): readonly HostPort[] {
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    throw invalid('forward', file, error instanceof Error ? error.message : String(error));
  }
  return [...text.matchAll(/^nameserver\s+(\S+)/gmu)].map(([, address = '']) => parseServer('forward', address));
}

function parseServer(flag: string, text: string): HostPort {
  const { host, port } = parseHostPort(flag, text, { defaultPort: DNS_PORT });
  return { host: parseAddress(flag, host), port };
}

function parseDomain(flag: string, text: string): readonly string[] {
  const labels = parseName(text);
  if (labels.length === 0 || labels.some((label) => label.length > LABEL_LENGTH_MAX || !/^[\w-]+$/u.test(label)))
    throw invalid(flag, text, 'must be a domain name');
  return labels;
}

function parseStubDomains(texts: readonly string[], clusterDomain: string): ReadonlyMap<string, readonly HostPort[]> {
  const flag = 'stub-domains';
  const servers = new Map<string, readonly HostPort[]>();
  for (const text of texts) {
    const at = text.indexOf('=');
    if (at === -1) throw invalid(flag, text, 'must be DOMAIN=ADDRESS');
    const domain = nameKey(parseDomain(flag, text.slice(0, at)));
    if (`.${domain}`.endsWith(`.${clusterDomain}`)) throw invalid(flag, text, 'must be outside --cluster-domain');
    servers.set(domain, [...(servers.get(domain) ?? []), parseServer(flag, text.slice(at + 1))]);
  }
  return servers;
}

/** Where pods find this server. */
function parseService(
  clusterIP: string | undefined,
  advertised: string | undefined,
): { readonly clusterIP: string; readonly address: string } | undefined {
  if (clusterIP === undefined || clusterIP === '') return undefined;
  const address = parseAddress('advertise-address', advertised ?? '');
  if (address === '0.0.0.0' || address === '::')
    throw new UsageError('--cluster-ip requires an --advertise-address or --bind-address other than 0.0.0.0 or ::');
  return { clusterIP: parseAddress('cluster-ip', clusterIP), address };
}

void runMain({
  name: 'cluster-dns',
  description: 'Serves DNS records for the Services and pods of the cluster.',
  flags,
  async start(values, { logger, signal }) {
    if (values.kubeconfig === undefined && values.master === undefined)
      throw new UsageError('required flag: --kubeconfig');
    const addresses = values['bind-address'].map((each) => ({
      host: parseAddress('bind-address', each),
      port: values.port,
    }));
    const service = parseService(values['cluster-ip'], values['advertise-address'] ?? addresses[0]?.host);
    const zone = { domain: parseDomain('cluster-domain', values['cluster-domain']), ttl: Math.ceil(values.ttl / 1000) };
    const forward = (values.forward ?? []).flatMap((each) =>
      each.startsWith('/') ? readServers(each) : parseServer('forward', each),
    );
    const stubDomains = parseStubDomains(values['stub-domains'] ?? [], nameKey(zone.domain));
    const health = values['healthz-bind-address'];
    const healthz = health === '' ? undefined : parseHostPort('healthz-bind-address', health);
    const loaded =
      values.kubeconfig === undefined
        ? undefined
        : await followKubeconfig(values.kubeconfig, { clock: systemClock, logger, signal });
    const api = { ...loaded, server: values.master ?? loaded?.server ?? '' };
    return await startDns({ api, zone, addresses, forward, stubDomains, service, healthz, logger }, signal);
  },
});
