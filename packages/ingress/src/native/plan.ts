/**
 * Decides what nginx or HAProxy serves itself. Pure. The rules are not interpreted again: the route table is asked for one sample
 * of each set of hosts and paths that it treats alike.
 */
import { createPrivateKey, hash } from 'node:crypto';
import type { HostPort, TlsMaterial } from '@naru/component';
import type { Backend, BackendProtocol, RequestAttributes, Route } from '../plan/model/route.ts';
import type { Endpoints } from '../plan/request/endpoints.ts';
import { CONNECT_TIMEOUT_MS } from '../proxy/limits.ts';

/** Stands for no timeout. HAProxy accepts up to 24.8 days. */
export const FOREVER_MS = 24 * 86_400_000;

/** Only such hostnames and paths reach a configuration. nginx before 1.23.4 mismatches longer paths. */
const plainHostname = /^(?=.{1,253}$)(?:\*\.)?[a-z\d_-]+(?:\.[a-z\d_-]+)*$/u;
const plainPath = /^(?:\/[\w.~:@/-]{0,200})?$/u;
/** A label or path segment that no plain rule names. */
const OTHER = '!';

/**
 * PCRE for a part of a path that a proxy and a backend may resolve differently: an empty or dot segment, a backslash, or an escape
 * that can decode to part of a plain path. If a host has several rules, the built-in proxy normalizes such a path.
 */
export const AMBIGUOUS_PATH = String.raw`//|/[.][.]?(?:[/?#]|$)|\x5c|%(?!20|[89a-fA-F])`;
/** PCRE for an Upgrade header whose tunnel would carry further HTTP requests, which no rule would see. */
export const HTTP_UPGRADE = '(?i)(?:^|[ ,])(?:h2|http|tls)';

export interface Certificate {
  /** Derived from the content. */
  readonly file: string;
  /** The private key and the certificate chain. */
  readonly pem: string;
}

export function certificateOf({ cert = '', key = '' }: TlsMaterial): Certificate {
  // Certificates in the key's file must not join the chain. `trim` removes a byte order mark, which would hide the first one.
  const pem = `${createPrivateKey(key).export({ type: 'pkcs8', format: 'pem' }).toString()}${cert.trim()}\n`;
  return { file: `${hash('sha256', pem).slice(0, 32)}.pem`, pem };
}

/** The routes of the shared HTTP port, the shared HTTPS port, or one port of a Gateway's own address. */
export interface Site {
  readonly name: string;
  readonly isEncrypted: boolean;
  /** The value of X-Forwarded-Port; defaults to the listener's port. */
  readonly publicPort?: number;
  /** Every hostname on which a route or a certificate depends. */
  hostnames(): Iterable<string>;
  /** The exact paths and prefixes of a host's rules; undefined if a rule depends on anything else. */
  pathsOf(host: string): readonly string[] | undefined;
  match(request: RequestAttributes): Route | undefined;
  certificateFor(serverName: string): Certificate | undefined;
}

export interface Upstream {
  readonly name: string;
  /** IP:PORT, and the address to connect from. Without servers, the built-in proxy answers. */
  readonly servers: readonly { readonly address: string; readonly source: string | undefined }[];
  readonly protocol: BackendProtocol;
  /** 0 means no limit. */
  readonly bodyBytesMax: number;
  readonly connectTimeoutMs: number;
  readonly readTimeoutMs: number;
  readonly sendTimeoutMs: number;
}

export interface NativePath {
  /** A prefix is one of the path as a string. An exact path wins, and then the longest prefix. */
  readonly path: string;
  readonly isExact: boolean;
  /** Undefined if no rule matches. */
  readonly upstream: Upstream | undefined;
}

export interface NativeHost {
  /** A name, `*.DOMAIN` for one more label, `**.DOMAIN` for several, or empty for all other hosts. */
  readonly name: string;
  readonly certificate: Certificate | undefined;
  /** Empty if the host passes through to the built-in proxy. */
  readonly paths: readonly NativePath[];
  /** Why the host passes through, if it has rules. */
  readonly reason?: string;
}

export interface NativeSite extends Pick<Site, 'name' | 'isEncrypted' | 'publicPort'> {
  readonly addresses: readonly HostPort[];
  /** The first that matches applies. */
  readonly hosts: readonly NativeHost[];
}

export interface PlanOptions {
  readonly endpoints: (backend: Backend) => Endpoints | undefined;
  readonly sourceFor: (backendHost: string) => string | undefined;
  /** Why this proxy cannot serve an upstream, if so. */
  readonly unsupported: (upstream: Upstream) => string | undefined;
  readonly timeoutMs: number;
}

export function planSite(site: Site, addresses: readonly HostPort[], options: PlanOptions): NativeSite {
  const { name, isEncrypted, publicPort } = site;
  const rank = (each: string): number => (each.startsWith('*') ? each.length : Infinity);
  const hosts = [...new Set(site.hostnames())]
    .filter((each) => plainHostname.test(each))
    .sort((a, b) => rank(b) - rank(a) || (a < b ? -1 : 1))
    .flatMap((each) => (each.startsWith('*') ? [each, `*${each}`] : [each]))
    .concat('')
    .map((each): NativeHost => {
      const sample = each.replace('**', '*.*').replaceAll('*', OTHER) || OTHER;
      const host = { name: each, certificate: isEncrypted ? site.certificateFor(sample) : undefined };
      const paths = planPaths(site, sample, options);
      return typeof paths === 'string' ? { ...host, paths: [], reason: paths } : { ...host, paths };
    });
  return { name, isEncrypted, ...(publicPort === undefined ? {} : { publicPort }), addresses, hosts };
}

/** Returns the reason if the host needs the built-in proxy. */
function planPaths(site: Site, host: string, options: PlanOptions): readonly NativePath[] | string {
  const literals = site.pathsOf(host);
  if (literals === undefined) return 'regular expression, weights or a match on more than the path';
  if (!literals.every((each) => plainPath.test(each))) return 'long path or special characters';
  const bases = [...new Set(['', ...literals.map((each) => each.replace(/\/$/u, ''))])].sort();
  const exact = [...new Set([...bases, ...literals])].filter((each) => each !== '').sort();
  const routeAfter = (prefix: string): Route | undefined => routeAt(site, host, prefix + OTHER);
  const endsWithinSegment = (path: string): boolean =>
    path !== '' && routeAfter(path) !== routeAfter(path.slice(0, -1));
  const candidates = [
    ...exact.map((path) => ({ path, isExact: true })),
    ...bases.map((path) => ({ path: `${path}/`, isExact: false })),
    ...bases.filter(endsWithinSegment).map((path) => ({ path, isExact: false })),
  ];
  const paths: NativePath[] = [];
  for (const { path, isExact } of candidates) {
    const route = routeAt(site, host, isExact ? path : path + OTHER);
    const upstream = route && (unsupported(route, site) ?? upstreamOf(route, options));
    if (typeof upstream === 'string') return upstream;
    paths.push({ path, isExact, upstream });
  }
  return paths.some(({ upstream }) => upstream !== undefined) ? paths : [];
}

/** The route of a host whose rules depend only on the path. */
export const routeAt = (site: Site, host: string, path: string): Route | undefined =>
  site.match({ method: 'GET', host, path, query: '', headers: {}, isEncrypted: site.isEncrypted });

function unsupported(route: Route, { isEncrypted }: Site): string | undefined {
  const { filters, transport } = route;
  // The type makes a new field of the model an error here, so that none is ignored.
  type Field = keyof Route | keyof NonNullable<typeof filters> | keyof NonNullable<typeof transport>;
  type Expressed = 'ingress' | 'backend' | 'filters' | 'transport' | 'prefix' | keyof Upstream;
  const reasons: Record<Exclude<Field, Expressed>, unknown> = {
    needsBuiltInProxy: route.needsBuiltInProxy === true && 'annotation',
    refusal: route.refusal && 'invalid rule',
    protections: route.protections?.length && 'access rules',
    affinity: route.affinity && 'session affinity',
    canary: route.canary && 'canary',
    requestHeaders: filters?.requestHeaders.length && 'header filter',
    responseHeaders: filters?.responseHeaders.length && 'header filter',
    urlRewrite: (filters?.urlRewrite?.hostname ?? filters?.urlRewrite?.path) !== undefined && 'rewrite',
    redirect: filters?.redirect && 'redirect',
    requiresHttps: route.requiresHttps === true && !isEncrypted && 'redirect',
    tls: transport?.tls && 'TLS to the backend',
    throttle: transport?.throttle && 'rate limit',
    cors: filters?.cors && 'CORS',
    requestTimeoutMs: transport?.requestTimeoutMs && 'request timeout',
    backendRequestTimeoutMs: transport?.backendRequestTimeoutMs && 'request timeout',
  };
  return Object.values(reasons).find((each) => typeof each === 'string');
}

function upstreamOf({ backend, transport = {} }: Route, options: PlanOptions): Upstream | string {
  if (backend === undefined) return 'invalid backend';
  const { addresses = [], protocol: ofService = 'http', isSticky, external } = options.endpoints(backend) ?? {};
  if (isSticky === true) return 'session affinity';
  if (external !== undefined) return 'external name';
  const { protocol = ofService, bodyBytesMax = 0 } = transport;
  const servers = addresses.map((address) => ({
    address,
    source: options.sourceFor(address.slice(0, address.lastIndexOf(':')).replaceAll(/[[\]]/gu, '')),
  }));
  const bounded = (ms: number): number => Math.min(Math.ceil(ms) || FOREVER_MS, FOREVER_MS);
  const timeouts = {
    connectTimeoutMs: bounded(transport.connectTimeoutMs ?? CONNECT_TIMEOUT_MS),
    readTimeoutMs: bounded(transport.readTimeoutMs ?? options.timeoutMs),
    sendTimeoutMs: bounded(transport.sendTimeoutMs ?? options.timeoutMs),
  };
  const parts = [backend.namespace, backend.service, backend.port, protocol, ...Object.values(timeouts)];
  if (!parts.every((each) => /^[a-z\d-]{1,63}$/u.test(String(each)))) return 'invalid backend';
  const upstream = { name: parts.join('_'), servers, protocol, bodyBytesMax, ...timeouts };
  return options.unsupported(upstream) ?? upstream;
}

export function upstreamsOf(sites: readonly NativeSite[]): readonly Upstream[] {
  const all = sites.flatMap(({ hosts }) => hosts).flatMap(({ paths }) => paths.flatMap((each) => each.upstream ?? []));
  return [...new Map(all.map((each) => [each.name, each])).values()];
}

/** PCRE for a wildcard `NativeHost.name`, without anchors. */
export const wildcardPattern = (name: string): string =>
  name.replaceAll('.', '[.]').replace('**', '.+').replace('*', '[^.]+');

/** Keeps the certificates and the hosts' rules that `keeps` accepts. It gets a key that changes with the part's content. */
export function filterParts(sites: readonly NativeSite[], keeps: (part: string) => boolean): readonly NativeSite[] {
  const filterHost = (host: NativeHost): NativeHost => {
    const { name, certificate, paths } = host;
    const hasRules = paths.length === 0 || keeps(JSON.stringify([name, paths]));
    if (certificate !== undefined && !keeps(certificate.file))
      return { name, certificate: undefined, paths: hasRules ? paths : [], reason: 'certificate refused' };
    return hasRules ? host : { name, certificate, paths: [], reason: 'configuration refused' };
  };
  return sites.map((site) => ({ ...site, hosts: site.hosts.map(filterHost) }));
}
