/** Matches requests against the routes of one Gateway. */
import { getOrInsert } from '@naru/api';
import { normalizeHost, normalizePath } from '../model/normal-url.ts';
import { MATCH_STEPS_MAX } from '../model/path-pattern.ts';
import type { Protection } from '../model/protection.ts';
import type { RequestAttributes, Route } from '../model/route.ts';
import { hostPatterns, specificity } from './hostnames.ts';
import type { ListenerPlan } from './listeners.ts';
import type { Match, Rule, Wanted } from './route-rules.ts';

interface RankedRule extends Rule {
  /** Breaks ties in favor of the route that names the host more specifically. */
  readonly hostRank: number;
}

interface ListenerRules {
  readonly secret: string | undefined;
  /** By hostname, sorted by precedence so that the first match wins. */
  readonly rules: Map<string, RankedRule[]>;
}

const tooLong: Route = {
  ingress: '',
  backend: undefined,
  refusal: { status: 414, message: 'the request is too long for the regular expressions of this host' },
};

/** The routes of the listeners that one Gateway serves on one port. */
export class HttpRouteTable {
  /** By listener hostname. */
  readonly #listeners = new Map<string, ListenerRules>();
  readonly #random: () => number;

  /** @param random returns a number in [0, 1), for weighted backend selection */
  constructor(listeners: readonly ListenerPlan[], random: () => number) {
    this.#random = random;
    for (const { listener, secret, protection, attachments } of listeners) {
      const { hostname = '' } = listener;
      const entry = getOrInsert(this.#listeners, hostname, () => ({ secret, rules: new Map<string, RankedRule[]>() }));
      for (const { rules, hostnames } of attachments.values())
        for (const { own, common } of hostnames) {
          const list = getOrInsert(entry.rules, common, () => []);
          for (const rule of rules) list.push({ ...withProtection(rule, protection), hostRank: specificity(own) });
        }
    }
    for (const { rules } of this.#listeners.values()) for (const list of rules.values()) list.sort(byPrecedence);
  }

  /** The hostnames that have routes. */
  hostnames(): readonly string[] {
    return [...this.#listeners.values()].flatMap(({ rules }) => [...rules.keys()]);
  }

  /** The hostnames of the routes and of the listeners. */
  allHostnames(): readonly string[] {
    return [...this.#listeners.keys(), ...this.hostnames()];
  }

  /** The exact paths and prefixes that apply to a host; undefined if the path alone does not decide the route. */
  pathsOf(host: string): readonly string[] | undefined {
    const patterns = hostPatterns(host);
    const listener = this.#listenerFor(patterns);
    const paths = patterns
      .flatMap((each) => listener?.rules.get(each) ?? [])
      .map(({ match, targets }) => {
        if (match.kind === 'GRPCRoute' || typeof match.path !== 'string' || targets.length > 1) return undefined;
        return match.method === undefined && match.headers.length + match.queryParams.length === 0
          ? match.path
          : undefined;
      });
    return paths.every((each) => each !== undefined) ? paths : undefined;
  }

  /** Only the most specific listener for the host applies. Its routes are tried from the most specific hostname to the least. */
  match(request: RequestAttributes): Route | undefined {
    const patterns = hostPatterns(normalizeHost(request.host));
    const listener = this.#listenerFor(patterns);
    const path = normalizePath(request.path);
    let parameters: URLSearchParams | undefined;
    const parameter = (name: string): string | null => (parameters ??= new URLSearchParams(request.query)).get(name);
    let steps = 0;
    const has: Has = (wanted, value) => {
      if (typeof wanted === 'string' || typeof value !== 'string') return wanted === value;
      steps += value.length * wanted.programSize();
      return steps <= MATCH_STEPS_MAX && wanted.matches(value);
    };
    for (const pattern of patterns) {
      const rule = listener?.rules.get(pattern)?.find(({ match }) => matches(match, request, path, parameter, has));
      if (steps > MATCH_STEPS_MAX) return tooLong;
      if (rule !== undefined) return this.#pick(rule);
    }
    return undefined;
  }

  /** The TLS Secret for an SNI server name, as NAMESPACE/NAME. */
  secretFor(serverName: string): string | undefined {
    return this.#listenerFor(hostPatterns(normalizeHost(serverName)))?.secret;
  }

  #listenerFor(patterns: readonly string[]): ListenerRules | undefined {
    const hostname = patterns.find((each) => this.#listeners.has(each));
    return hostname === undefined ? undefined : this.#listeners.get(hostname);
  }

  #pick({ targets }: Rule): Route | undefined {
    const total = targets.reduce((sum, { weight }) => sum + weight, 0);
    let rest = this.#random() * total;
    return targets.find(({ weight }) => (rest -= weight) < 0)?.route ?? targets[0]?.route;
  }
}

function withProtection(rule: Rule, protection: Protection | undefined): Rule {
  if (protection === undefined) return rule;
  const targets = rule.targets.map(({ route, weight }) => ({ route: { ...route, protections: [protection] }, weight }));
  return { ...rule, targets };
}

function byPrecedence(a: RankedRule, b: RankedRule): number {
  for (const [i, rank] of a.match.precedence.entries()) {
    const difference = (b.match.precedence[i] ?? 0) - rank;
    if (difference !== 0) return difference;
  }
  return b.hostRank - a.hostRank;
}

type Has = (wanted: Wanted, value: string | null | undefined) => boolean;

function matches(
  match: Match,
  request: RequestAttributes,
  path: string,
  parameter: (name: string) => string | null,
  has: Has,
): boolean {
  if (match.kind === 'GRPCRoute') {
    if (headerOf(request, 'content-type')?.startsWith('application/grpc') !== true) return false;
    const [, service, method] = path.split('/');
    if (match.service !== '' && !has(match.service, service)) return false;
    if (match.method !== '' && !has(match.method, method)) return false;
  } else {
    const isBelow = !match.isExact && typeof match.path === 'string' && path.startsWith(`${match.path}/`);
    if (!isBelow && !has(match.path, path)) return false;
    if (match.method !== undefined && match.method !== request.method) return false;
    if (match.queryParams.some(([name, value]) => !has(value, parameter(name)))) return false;
  }
  return match.headers.every(([name, value]) => has(value, headerOf(request, name)));
}

function headerOf({ host, headers }: RequestAttributes, name: string): string | undefined {
  if (name === 'host') return host;
  const value = Object.hasOwn(headers, name) ? headers[name] : undefined;
  return typeof value === 'string' ? value : value?.join(', ');
}
