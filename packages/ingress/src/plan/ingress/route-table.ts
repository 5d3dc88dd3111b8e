/** The table that merges the rules of all Ingresses. */
import { equalJson, getOrInsert, type Ingress, type Stored } from '@naru/api';
import { encodePath, normalizeHost, normalizePath } from '../model/normal-url.ts';
import type { Protection } from '../model/protection.ts';
import {
  byAge,
  proxyChoiceOf,
  type CanaryRule,
  type CookieAffinity,
  type HeaderFilter,
  type Route,
  type RouteFilters,
  type Transport,
} from '../model/route.ts';
import { quote, type Warning } from '../model/warning.ts';
import { rulesOf, unavailable, type IngressRule, type IngressRules, type PathMatch } from './ingress-rules.ts';
import { PathTable } from './path-table.ts';

/** The key of a TLS Secret, as NAMESPACE/NAME. */
type SecretKey = string;

interface Entry {
  readonly source: IngressRules;
  readonly rule: IngressRule;
  route: Route;
  /** The same route for a host that has TLS. */
  redirecting?: Route;
}

interface Host {
  readonly paths: PathTable<Entry>;
  /** The same rules as a backend or another controller may read them; set only if one of them is protected. */
  readings?: readonly PathTable<Entry>[];
}

const pathTooLong: Route = {
  ingress: '',
  backend: undefined,
  refusal: { status: 414, message: 'the path is too long for the regular expressions of this host' },
};

/** Looks up the exact name, then a wildcard for its first label, then '' (any host). */
function findByHost<T>(byName: ReadonlyMap<string, T>, host: string): T | undefined {
  const dot = host.indexOf('.');
  return byName.get(host) ?? (dot < 1 ? undefined : byName.get(`*${host.slice(dot)}`)) ?? byName.get('');
}

export class RouteTable {
  /** The parsed Ingresses, oldest first. */
  readonly ingresses: readonly IngressRules[];
  readonly #hosts = new Map<string, Host>();
  readonly #secrets = new Map<string, SecretKey>();
  /** The names in `spec.tls`, with or without a Secret. */
  readonly #tlsHosts = new Map<string, true>();
  /** The hosts that answer 503, each with the Ingress that is the cause. */
  readonly #closedHosts = new Map<string, IngressRules>();
  /** The served rules, by their namespace, host and path as written. */
  readonly #entries = new Map<string, Entry[]>();
  /** All rules of each host, oldest first. */
  readonly #entriesByHost = new Map<string, Entry[]>();
  readonly #conflicts = new Map<IngressRules, Warning[]>();
  /** The default backend of an Ingress without rules. */
  readonly #catchAll = new PathTable<Entry>();
  /** The oldest default backend, for hosts that no rule matches. */
  #oldestDefault: Entry | undefined;

  /**
   * When two Ingresses conflict, the older one wins.
   * @param previous a table whose parsed Ingresses are reused if they have not changed
   */
  constructor(ingresses: readonly Stored<Ingress>[], previous?: RouteTable) {
    const parsed = new Map(previous?.ingresses.map((each) => [each.object, each]));
    this.ingresses = withSharedExpressions(ingresses.toSorted(byAge).map((each) => parsed.get(each) ?? rulesOf(each)));
    for (const each of this.ingresses)
      if (each.settings.closesHosts === true && each.settings.canary === undefined)
        for (const host of each.hosts) this.#closedHosts.set(host, each);
    for (const { host, secret } of this.ingresses.flatMap(({ tls }) => tls)) {
      if (host !== '') this.#tlsHosts.set(host, true);
      if (secret !== undefined && !this.#secrets.has(host)) this.#secrets.set(host, secret);
    }
    for (const each of this.ingresses) if (each.settings.canary === undefined) this.#add(each);
    for (const each of this.ingresses)
      if (each.settings.canary !== undefined) this.#addCanary(each, each.settings.canary);
    for (const each of this.ingresses) if (each.settings.redirects?.hasWwwAlias === true) this.#addWwwAliases(each);
    this.#addReadings();
  }

  /**
   * Finds the route for a request. Only the rules and the default backend of the best-matching host apply.
   * @param path the request path, without the query
   */
  match(host: string, path: string): Route | undefined {
    const name = normalizeHost(host);
    const rules = findByHost(this.#hosts, name);
    const entry =
      rules?.paths.find(normalizePath(path)) ??
      this.#catchAll.find('/') ??
      (rules === this.#hosts.get('') ? this.#oldestDefault : undefined);
    if (entry === 'too-long') return pathTooLong;
    if (entry === undefined) return undefined;
    const route = this.#routeOf(entry, name);
    if (rules?.readings === undefined) return route;
    const { protections: own = [] } = route;
    const others = rules.readings.flatMap((table) => readingsOf(path).map((each) => table.find(each)));
    if (!others.every((each) => each !== 'too-long')) return pathTooLong;
    const more = others.flatMap((each) => each?.rule.protection ?? []).filter((each) => !own.includes(each));
    return more.length === 0 ? route : { ...route, protections: [...own, ...new Set(more)] };
  }

  /** The hosts that have rules or TLS. */
  hostnames(): readonly string[] {
    return [...this.#hosts.keys(), ...this.#tlsHosts.keys()];
  }

  /** The exact paths and prefixes that apply to a host; undefined if a regular expression does. */
  pathsOf(host: string): readonly string[] | undefined {
    const rules = findByHost(this.#hosts, host);
    return rules === undefined ? [] : rules.paths.literals();
  }

  /** How a rule names this host. Rules without a host do not count. */
  claimOf(host: string): 'exact' | 'wildcard' | undefined {
    const name = normalizeHost(host);
    if (findByHost(this.#hosts, name) === this.#hosts.get('')) return undefined;
    return this.#hosts.has(name) ? 'exact' : 'wildcard';
  }

  /** The key of the TLS Secret for an SNI server name. */
  secretFor(serverName: string): SecretKey | undefined {
    return findByHost(this.#secrets, normalizeHost(serverName));
  }

  /** The problems of an Ingress, including its conflicts with others. */
  warningsOf(source: IngressRules): readonly Warning[] {
    return [...source.warnings, ...(this.#conflicts.get(source) ?? [])];
  }

  /** A rule for a wildcard or for any host serves hosts with and without TLS. */
  #routeOf(entry: Entry, host: string): Route {
    if (findByHost(this.#tlsHosts, host) === undefined || entry.source.settings.forwarding.httpsRedirect === 'never')
      return entry.route;
    return (entry.redirecting ??= { ...entry.route, requiresHttps: true });
  }

  #add(source: IngressRules): void {
    for (const host of source.hosts) if (!this.#hosts.has(host)) this.#hosts.set(host, { paths: new PathTable() });
    for (const host of source.hosts) {
      const cause = this.#closedHosts.get(host);
      if (cause !== undefined && source.settings.closesHosts !== true)
        append(this.#conflicts, source, {
          reason: 'UnsupportedProtection',
          message: `Requests for ${host || 'any host'} get 503 because the Ingress ${cause.key} restricts the whole host in a way that naru does not implement`,
        });
    }
    for (const written of source.rules) {
      const { host, match, backend } = written;
      const rule =
        host !== undefined && this.#closedHosts.has(host) ? { ...written, protection: unavailable } : written;
      const entry = { source, rule, route: routeOf(source, rule) };
      const paths = host === undefined ? this.#catchAll : this.#hosts.get(host)?.paths;
      const winner = paths?.add(match, entry) ?? entry;
      if (host !== undefined) append(this.#entriesByHost, host, entry);
      if (winner === entry) append(this.#entries, placeOf(source, rule), entry);
      else if (winner.source !== source)
        append(this.#conflicts, source, {
          reason: 'PathConflict',
          message: `${describe(rule)} is served by the older Ingress ${winner.source.key}, with the annotations of that Ingress`,
        });
      if (match.type === 'Default' && backend !== undefined) this.#oldestDefault ??= entry;
    }
  }

  #addCanary(source: IngressRules, canaryRule: CanaryRule): void {
    const warn = (message: string): void => append(this.#conflicts, source, { reason: 'CanaryIgnored', message });
    const compared = new Set<IngressRules>();
    for (const rule of source.rules) {
      const entries = this.#entries.get(placeOf(source, rule)) ?? [];
      if (entries.length === 0)
        warn(`${describe(rule)} is not served: a canary needs an Ingress in its namespace that serves the same rule`);
      for (const entry of entries) {
        const { route: main } = entry;
        if (main.canary !== undefined) {
          if (main.canary.route.ingress !== source.key)
            warn(`${describe(rule)} already has the older canary ${main.canary.route.ingress}`);
          continue;
        }
        const own = routeOf(source, rule);
        const affinity = source.settings.affinity === undefined ? main.affinity : affinityOf(source, entry.rule);
        const { filters = { responseHeaders: [], prefix: '', requestHeaders: [] } } = main;
        const requestHeaders = [...filters.requestHeaders, ...withoutPassword(rule.protection)];
        const inherited = transportOf(entry.source, rule);
        const transport = own.transport?.tls === undefined ? inherited : { ...inherited, tls: own.transport.tls };
        const route = { ...own, filters: { ...filters, requestHeaders }, transport, affinity };
        entry.route = { ...main, canary: { rule: canaryRule, route } };
        if (!compared.has(entry.source) && overrides(source, entry.source))
          warn(`A canary uses the rewrite, redirect, CORS and proxy annotations of ${entry.source.key}, not its own`);
        compared.add(entry.source);
      }
    }
  }

  #addWwwAliases(source: IngressRules): void {
    for (const hostname of source.hosts.filter((each) => /^[^*]/u.test(each))) {
      const host = hostname.startsWith('www.') ? hostname.slice('www.'.length) : `www.${hostname}`;
      if (this.#hosts.has(host)) continue;
      const redirect = { hostname, statusCode: 308 };
      const rule: IngressRule = {
        host,
        path: undefined,
        match: { type: 'Default' },
        backend: undefined,
        protection: undefined,
        redirect,
      };
      const paths = new PathTable<Entry>();
      paths.add(rule.match, { source, rule, route: routeOf(source, rule) });
      this.#hosts.set(host, { paths });
    }
  }

  #addReadings(): void {
    for (const [name, entries] of this.#entriesByHost) {
      const host = this.#hosts.get(name);
      if (host === undefined || entries.every(({ rule }) => rule.protection === undefined)) continue;
      const tableOf = (matchOf: (rule: IngressRule) => PathMatch): PathTable<Entry> => {
        const table = new PathTable<Entry>();
        for (const entry of entries) {
          const match = matchOf(entry.rule);
          const isLiteral = match.type === 'Exact' || match.type === 'Prefix';
          table.add(isLiteral ? { ...match, path: match.path.toLowerCase() } : match, entry);
        }
        return table;
      };
      const hasWiderMatch = entries.some(({ rule }) => rule.widerMatch !== undefined);
      host.readings = [
        tableOf(({ match }) => match),
        ...(hasWiderMatch ? [tableOf(({ match, widerMatch = match }) => widerMatch)] : []),
      ];
    }
  }
}

/** As in ingress-nginx, `use-regex` and `rewrite-target` apply to the other Ingresses of a host too. */
function withSharedExpressions(ingresses: readonly IngressRules[]): readonly IngressRules[] {
  const all = new Set(ingresses.flatMap(({ regexHosts }) => regexHosts));
  return ingresses.map((each) => {
    const own = new Set(each.regexHosts);
    const inherited = each.hosts.filter((host) => all.has(host) && !own.has(host));
    return equalJson(inherited, each.inheritedRegexHosts) ? each : rulesOf(each.object, inherited);
  });
}

/**
 * The paths, in lowercase, that a backend may take a request's path for. Some ignore case, drop `;parameters` or read a backslash
 * as a slash. A request must satisfy the protection of each of these paths.
 */
function readingsOf(path: string): readonly string[] {
  const plain = normalizePath(path).toLowerCase();
  if (!/[;\\]/u.test(plain)) return [plain];
  return [plain, plain.replaceAll('\\', '/')].flatMap((each) =>
    [each, each.replaceAll(/;[^/]*/gu, '')].map(normalizePath),
  );
}

function append<K, V>(map: Map<K, V[]>, key: K, value: V): void {
  getOrInsert(map, key, () => []).push(value);
}

const placeOf = ({ object }: IngressRules, { host, path }: IngressRule): string =>
  JSON.stringify([object.metadata.namespace, host, path]);

const describe = ({ host = '', path }: IngressRule): string =>
  `${path === undefined ? 'The default backend' : `The path ${quote(path)}`}${host === '' ? '' : ` of ${host}`}`;

/** Whether a canary has a forwarding setting that differs from that of the main Ingress. */
function overrides(canary: IngressRules, main: IngressRules): boolean {
  const inherited = new Map(Object.entries(main.settings.forwarding));
  return Object.entries(canary.settings.forwarding).some(
    ([name, value]) => Boolean(value) && JSON.stringify(value) !== JSON.stringify(inherited.get(name)),
  );
}

function affinityOf({ settings: { affinity } }: IngressRules, { match }: IngressRule): CookieAffinity | undefined {
  if (affinity === undefined || affinity.path !== undefined) return affinity;
  const isLiteral = (match.type === 'Exact' || match.type === 'Prefix') && /^\/[^;]*$/u.test(match.path);
  return { ...affinity, path: isLiteral ? encodePath(match.path) : '/' };
}

/** As in ingress-nginx, the backend does not see the basic auth password. */
const withoutPassword = (protection: Protection | undefined): readonly HeaderFilter[] =>
  protection?.basicAuth === undefined ? [] : [{ remove: ['authorization'] }];

/** Without a name in the annotations, the backend's certificate must have one of its Service. */
function transportOf({ settings }: IngressRules, { backend }: IngressRule): Transport | undefined {
  const { transport } = settings.forwarding;
  const { tls } = transport ?? {};
  if (backend === undefined || tls?.verification?.dnsNames.length !== 0) return transport;
  const name = `${backend.service}.${backend.namespace}.svc`;
  const verification = { ...tls.verification, dnsNames: [name, `${name}.cluster.local`] };
  return { ...transport, tls: { ...tls, verification } };
}

function routeOf(source: IngressRules, rule: IngressRule): Route {
  const { rewriteTarget: target, upstreamHost, forwardedPrefix, cors, httpsRedirect } = source.settings.forwarding;
  const { host = '', match, backend, protection, redirect } = rule;
  const path =
    match.type === 'Regex' && target !== undefined && target !== match.path
      ? { type: 'ReplaceRegexMatch', replaceRegexMatch: { pattern: match.pattern, target } }
      : undefined;
  const requestHeaders = [
    ...(forwardedPrefix === undefined ? [] : [{ set: [{ name: 'x-forwarded-prefix', value: forwardedPrefix }] }]),
    ...withoutPassword(protection),
  ];
  const filters: RouteFilters = {
    requestHeaders,
    responseHeaders: [],
    urlRewrite: { ...(path && { path }), ...(upstreamHost === undefined ? {} : { hostname: upstreamHost }) },
    redirect,
    cors,
    prefix: '',
  };
  return {
    ingress: source.key,
    ...proxyChoiceOf(source.object),
    backend,
    requiresHttps:
      httpsRedirect === 'always' ||
      (httpsRedirect === 'with-tls' && host === '' && source.tls.some((each) => each.host === '')),
    filters: (path ?? upstreamHost ?? requestHeaders[0] ?? redirect ?? cors) === undefined ? undefined : filters,
    transport: transportOf(source, rule),
    protections: protection && [protection],
    affinity: affinityOf(source, rule),
  };
}
