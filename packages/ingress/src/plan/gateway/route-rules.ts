/** Compiles the rules of an HTTPRoute or GRPCRoute into checked matches and the routes that they lead to. */
import { keyOf, namespaceOf, type Stored } from '@naru/api';
import { messageOf } from '@naru/component';
import { normalizePath } from '../model/normal-url.ts';
import { proxyChoiceOf, type Route } from '../model/route.ts';
import { yes, type Finding } from './finding.ts';
import type { BackendRef, GRPCRouteMatch, GatewayRoute, HTTPRouteMatch, RouteKind, RouteRule } from './objects.ts';
import { backendProblem, type Referents } from './references.ts';
import { check, compileFilters, compileTimeouts, headerValue } from './rule-values.ts';

type Pairs = readonly (readonly [name: string, value: string])[];

export type Match = {
  /** Names are lowercase. */
  readonly headers: Pairs;
  /** Compared element by element; the larger wins. */
  readonly precedence: readonly number[];
} & (
  | {
      readonly kind: 'HTTPRoute';
      readonly isExact: boolean;
      /** Normalized. A prefix has no trailing slash. */
      readonly path: string;
      readonly method: string | undefined;
      readonly queryParams: Pairs;
    }
  | {
      readonly kind: 'GRPCRoute';
      /** '' matches any service or method. */
      readonly service: string;
      readonly method: string;
    }
);

export interface Rule {
  readonly match: Match;
  /** Not empty; the weights are positive. */
  readonly targets: readonly { readonly route: Route; readonly weight: number }[];
}

/** The rules of one route on one listener. */
export interface Attachment {
  readonly rules: readonly Rule[];
  /** Each of the route's hostnames that the listener admits, and its intersection with the listener's. */
  readonly hostnames: readonly { readonly own: string; readonly common: string }[];
}

export interface KindedRoute {
  readonly kind: RouteKind;
  readonly route: Stored<GatewayRoute>;
}

export interface CompiledRoute {
  readonly rules: readonly Rule[];
  /** One message for each invalid rule. */
  readonly problems: readonly string[];
  readonly hasValidRule: boolean;
  readonly resolvedRefs: Finding;
}

export const routeKey = ({ kind, route }: KindedRoute): string => `${kind} ${keyOf(route)}`;

/**
 * An invalid rule keeps its valid matches and fails their requests. Its filter may have been meant to protect a path, so those
 * requests must not fall through to a broader rule.
 */
export function compileRoute(source: KindedRoute, referents: Referents): CompiledRoute {
  const { kind, route } = source;
  const namespace = namespaceOf(route);
  const unserved: Route = { ingress: routeKey(source), ...proxyChoiceOf(route), backend: undefined };
  const rules: Rule[] = [];
  const problems: string[] = [];
  let unresolved: Finding | undefined;

  const targetsOf = (rule: RouteRule, prefix: string): Rule['targets'] => {
    const { filters = [], backendRefs = [] } = rule;
    const transport = compileTimeouts(rule.timeouts);
    const base = { ...unserved, filters: compileFilters(filters, prefix), ...(transport && { transport }) };
    const targetOf = (ref: BackendRef): Rule['targets'][number] => {
      const { name: service, port = 0, weight = 1, filters: own = [] } = ref;
      check(Number.isInteger(weight) && weight >= 0, `the weight of backend ${service} must not be negative`);
      const problem = backendProblem({ kind, namespace }, ref, referents);
      unresolved ??= problem;
      const backend = problem === undefined ? { namespace: ref.namespace ?? namespace, service, port } : undefined;
      const all = own.length === 0 ? base.filters : compileFilters([...filters, ...own], prefix);
      const target = { ...base, backend, filters: all };
      if (kind === 'HTTPRoute' || backend === undefined) return { route: target, weight };
      const isEncrypted = referents.servicePort(backend.namespace, service, port)?.appProtocol === 'https';
      return { route: { ...target, transport: { protocol: isEncrypted ? 'h2' : 'h2c' } }, weight };
    };
    const targets = backendRefs.map(targetOf).filter(({ weight }) => weight > 0);
    for (const field of ['retry', 'sessionPersistence'] as const)
      check(rule[field] === undefined, `${field} is not supported`);
    return targets.length === 0 ? [{ route: base, weight: 1 }] : targets;
  };

  const written = route.spec.rules ?? (kind === 'HTTPRoute' ? [{}] : []);
  for (const [i, rule] of written.entries()) {
    let problem: string | undefined;
    const attempt = <T>(compile: () => T): T | undefined => {
      try {
        return compile();
      } catch (error) {
        problem ??= messageOf(error);
        return undefined;
      }
    };
    const compiled = (attempt(() => (rule.matches?.length ? [...rule.matches] : [{}])) ?? []).flatMap((each) => {
      const match = attempt(() =>
        kind === 'HTTPRoute' ? httpMatch(each as HTTPRouteMatch) : grpcMatch(each as GRPCRouteMatch),
      );
      const prefix = match?.kind === 'HTTPRoute' && !match.isExact ? match.path || '/' : '';
      const targets = attempt(() => targetsOf(rule, prefix)) ?? [];
      return match === undefined ? [] : [{ match, targets }];
    });
    if (problem !== undefined) problems.push(`spec.rules[${i}]: ${problem}`);
    for (const { match, targets } of compiled)
      rules.push({ match, targets: problem === undefined ? targets : [{ route: unserved, weight: 1 }] });
  }
  const hasValidRule = problems.length === 0 || problems.length < written.length;
  return { rules, problems, hasValidRule, resolvedRefs: unresolved ?? yes('ResolvedRefs') };
}

/** Precedence: exact path, longest prefix, method match, most headers, most query parameters. */
function httpMatch({ path: wanted = {}, method, ...match }: HTTPRouteMatch): Match {
  const { type = 'PathPrefix', value = '/' } = wanted;
  const isExact = type === 'Exact';
  check(isExact || type === 'PathPrefix', `path matches of type ${type} are not supported`);
  check(value.startsWith('/'), `the path ${JSON.stringify(value)} must start with /`);
  const path = normalizePath(value);
  const headers = headerPairs(match.headers);
  const queryParams = pairsOf(match.queryParams, (each) => [each.name, each.value]);
  return {
    kind: 'HTTPRoute',
    isExact,
    path: isExact ? path : path.replace(/\/$/u, ''),
    method,
    headers,
    queryParams,
    precedence: [0, isExact ? 1 : 0, path.length, method === undefined ? 0 : 1, headers.length, queryParams.length],
  };
}

/** Precedence: before the HTTPRoutes of the same hostname, then longest service, longest method, most headers. */
function grpcMatch(match: GRPCRouteMatch): Match {
  const { type = 'Exact', service: written = '', method = '' } = match.method ?? {};
  check(type === 'Exact', `method matches of type ${type} are not supported`);
  const service = written.replace(/^\./u, '');
  const headers = headerPairs(match.headers);
  return {
    kind: 'GRPCRoute',
    service,
    method,
    headers,
    precedence: [1, service.length, method.length, headers.length],
  };
}

type ValueMatches = NonNullable<HTTPRouteMatch['headers']>;

function headerPairs(headers: ValueMatches | undefined): Pairs {
  return pairsOf(headers, ({ name, value }) => [name.toLowerCase(), headerValue(name, value)]);
}

/** Of several entries with one name, only the first counts. */
function pairsOf(matches: ValueMatches | undefined, pairOf: (match: ValueMatches[number]) => Pairs[number]): Pairs {
  const pairs = new Map<string, string>();
  for (const match of matches ?? []) {
    check((match.type ?? 'Exact') === 'Exact', `header and query matches of type ${match.type} are not supported`);
    const [name, value] = pairOf(match);
    check(typeof name === 'string' && typeof value === 'string', 'a header or query match needs a name and a value');
    if (!pairs.has(name)) pairs.set(name, value);
  }
  return [...pairs];
}
