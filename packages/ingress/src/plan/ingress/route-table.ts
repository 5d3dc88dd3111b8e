/** The table that merges the rules of all Ingresses. */
import type { Ingress, Stored } from '@naru/api';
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
} from '../model/route.ts';
import { quote, type Warning } from '../model/warning.ts';
import { rulesOf, type IngressRule, type IngressRules } from './ingress-rules.ts';
import { PathTable } from './path-table.ts';

/** The key of a TLS Secret, as NAMESPACE/NAME. */
type SecretKey = string;

interface Entry {
  readonly source: IngressRules;
  readonly rule: IngressRule;
  route: Route;
}

interface Host {
  readonly paths: PathTable<Entry>;
  /** The same rules in lowercase; set only if one of them is protected. */
  caseless?: PathTable<Entry>;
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
  readonly #tlsHosts = new Map<string, true>();
  /** The served rules, by their namespace, host and path as written. */
  readonly #entries = new Map<string, Entry[]>();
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
    this.ingresses = ingresses.toSorted(byAge).map((each) => parsed.get(each) ?? rulesOf(each));
    for (const { host, secret } of this.ingresses.flatMap(({ tls }) => tls)) {
      this.#tlsHosts.set(host, true);
      if (secret !== undefined && !this.#secrets.has(host)) this.#secrets.set(host, secret);
    }
    for (const each of this.ingresses) if (each.settings.canary === undefined) this.#add(each);
    for (const each of this.ingresses)
      if (each.settings.canary !== undefined) this.#addCanary(each, each.settings.canary);
    this.#addCaseless();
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
    if (entry === undefined || rules?.caseless === undefined) return entry?.route;
    const { caseless } = rules;
    const { protections: own = [] } = entry.route;
    const others = readingsOf(path).map((each) => caseless.find(each));
    if (!others.every((each) => each !== 'too-long')) return pathTooLong;
    const more = others.flatMap((each) => each?.rule.protection ?? []).filter((each) => !own.includes(each));
    return more.length === 0 ? entry.route : { ...entry.route, protections: [...own, ...new Set(more)] };
  }

  /** The hosts that have rules or a TLS Secret. */
  hostnames(): readonly string[] {
    return [...this.#hosts.keys(), ...this.#secrets.keys()];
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

  #add(source: IngressRules): void {
    for (const host of source.hosts) if (!this.#hosts.has(host)) this.#hosts.set(host, { paths: new PathTable() });
    for (const rule of source.rules) {
      const { host, match, backend } = rule;
      const hasTls = findByHost(this.#tlsHosts, host ?? '') === true;
      const entry = { source, rule, route: routeOf(source, rule, { hasTls }) };
      const paths = host === undefined ? this.#catchAll : this.#hosts.get(host)?.paths;
      const winner = paths?.add(match, entry) ?? entry;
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
        const own = routeOf(source, rule, { hasTls: false });
        const affinity = source.settings.affinity === undefined ? main.affinity : affinityOf(source, entry.rule);
        const { filters = { responseHeaders: [], prefix: '', requestHeaders: [] } } = main;
        const requestHeaders = [...filters.requestHeaders, ...withoutPassword(rule.protection)];
        const route = { ...own, filters: { ...filters, requestHeaders }, transport: main.transport, affinity };
        entry.route = { ...main, canary: { rule: canaryRule, route } };
        if (!compared.has(entry.source) && overrides(source, entry.source))
          warn(`A canary uses the rewrite, redirect, CORS and proxy annotations of ${entry.source.key}, not its own`);
        compared.add(entry.source);
      }
    }
  }

  #addCaseless(): void {
    const byHost = Map.groupBy([...this.#entries.values()].flat(), ({ rule }) =>
      rule.host === undefined ? undefined : this.#hosts.get(rule.host),
    );
    for (const [host, entries] of byHost) {
      if (host === undefined || entries.every(({ rule }) => rule.protection === undefined)) continue;
      host.caseless = new PathTable();
      for (const entry of entries) {
        const { match } = entry.rule;
        const isLiteral = match.type === 'Exact' || match.type === 'Prefix';
        host.caseless.add(isLiteral ? { ...match, path: match.path.toLowerCase() } : match, entry);
      }
    }
  }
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
  const values = map.get(key);
  if (values === undefined) map.set(key, [value]);
  else values.push(value);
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

function routeOf(source: IngressRules, rule: IngressRule, { hasTls }: { readonly hasTls: boolean }): Route {
  const { rewriteTarget: target, upstreamHost, forwardedPrefix, cors, transport, ...rest } = source.settings.forwarding;
  const { match, backend } = rule;
  const protection = backend === undefined ? { isUnavailable: true } : rule.protection;
  const path =
    match.type === 'Regex' && target !== undefined && target !== match.path
      ? { type: 'ReplaceRegexMatch', replaceRegexMatch: { pattern: match.pattern, target } }
      : undefined;
  const requiresHttps = rest.httpsRedirect === 'always' || (rest.httpsRedirect === 'with-tls' && hasTls);
  const requestHeaders = [
    ...(forwardedPrefix === undefined ? [] : [{ set: [{ name: 'x-forwarded-prefix', value: forwardedPrefix }] }]),
    ...withoutPassword(protection),
  ];
  const filters: RouteFilters = {
    requestHeaders,
    responseHeaders: [],
    urlRewrite: { ...(path && { path }), ...(upstreamHost === undefined ? {} : { hostname: upstreamHost }) },
    requiresHttps,
    cors,
    prefix: '',
  };
  return {
    ingress: source.key,
    ...proxyChoiceOf(source.object),
    backend,
    filters: requiresHttps || (path ?? upstreamHost ?? requestHeaders[0] ?? cors) !== undefined ? filters : undefined,
    transport,
    protections: protection && [protection],
    affinity: affinityOf(source, rule),
  };
}
