/** Compiles the rules of an HTTPRoute or GRPCRoute into checked matches and the routes that they lead to. */
import { keyOf, namespaceOf, type Stored } from '@naru/api';
import { messageOf } from '@naru/component';
import { RE2JS } from 're2js';
import { normalizePath } from '../model/normal-url.ts';
import { compilePattern, literalPrefix } from '../model/path-pattern.ts';
import { proxyChoiceOf, type Route, type Transport } from '../model/route.ts';
import { quote } from '../model/warning.ts';
import type { BackendTlsPolicies, PlannedPolicy } from './backend-tls-policy.ts';
import { yes, type Finding } from './finding.ts';
import type { BackendRef, GRPCRouteMatch, GatewayRoute, HTTPRouteMatch, RouteKind, RouteRule } from './objects.ts';
import { backendProblem, type Referents } from './references.ts';
import { check, compileFilters, compileTimeouts, headerValue } from './rule-values.ts';

/** A text, or an expression that must match the whole value. */
export type Wanted = string | RE2JS;
type Pairs = readonly (readonly [name: string, value: Wanted])[];
/** Compiles a regular expression. An invalid one makes its rule invalid, and matches all that it could have meant. */
type PatternOf = (expression: string) => RE2JS;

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
      readonly path: Wanted;
      readonly method: string | undefined;
      readonly queryParams: Pairs;
    }
  | {
      readonly kind: 'GRPCRoute';
      /** '' matches any service or method. */
      readonly service: Wanted;
      readonly method: Wanted;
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
  /** False if no rule is valid. The rules then only fail their requests. */
  readonly isAccepted: boolean;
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
  /** The BackendTLSPolicies that target its backends. */
  readonly policies: ReadonlySet<PlannedPolicy>;
}

const invalidPolicy = { status: 503, message: "the backend's BackendTLSPolicy is invalid; see its status" };

export const routeKey = ({ kind, route }: KindedRoute): string => `${kind} ${keyOf(route)}`;

/**
 * An invalid rule keeps its valid matches and fails their requests. Its filter may have been meant to protect a path, so those
 * requests must not fall through to a broader rule.
 */
export function compileRoute(
  source: KindedRoute,
  referents: Referents,
  tlsPolicies: BackendTlsPolicies,
): CompiledRoute {
  const { kind, route } = source;
  const namespace = namespaceOf(route);
  const unserved: Route = { ingress: routeKey(source), ...proxyChoiceOf(route), backend: undefined };
  const rules: Rule[] = [];
  const problems: string[] = [];
  const policies = new Set<PlannedPolicy>();
  const sizes = { total: 0 };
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
      if (backend === undefined) return { route: target, weight };
      const { name: portName, appProtocol } = referents.servicePort(backend.namespace, service, port) ?? {};
      const { policies: targeting, tls } = tlsPolicies.find(backend, portName);
      for (const each of targeting) policies.add(each);
      if (tls === 'invalid') return { route: { ...target, backend: undefined, refusal: invalidPolicy }, weight };
      const ofKind: Transport | undefined =
        kind === 'HTTPRoute' ? transport : { protocol: appProtocol === 'https' ? 'h2' : 'h2c' };
      return { route: { ...target, transport: tls === undefined ? ofKind : { ...ofKind, tls } }, weight };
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
    const patternOf: PatternOf = (expression) => {
      const pattern = compilePattern(expression, 0, sizes);
      if (typeof pattern !== 'string') return pattern;
      problem ??= `${quote(expression)} is not a valid RE2 expression: ${pattern}`;
      const start = expression.includes('|') ? '' : literalPrefix(expression).slice(0, 256);
      return RE2JS.compile(`${RE2JS.quote(start)}.*`, RE2JS.DOTALL);
    };
    const compiled = (attempt(() => (rule.matches?.length ? [...rule.matches] : [{}])) ?? []).flatMap((each) => {
      const match = attempt(() =>
        kind === 'HTTPRoute'
          ? httpMatch(each as HTTPRouteMatch, patternOf)
          : grpcMatch(each as GRPCRouteMatch, patternOf),
      );
      const prefix =
        match?.kind === 'HTTPRoute' && !match.isExact && typeof match.path === 'string' ? match.path || '/' : '';
      const targets = attempt(() => targetsOf(rule, prefix)) ?? [];
      return match === undefined ? [] : [{ match, targets }];
    });
    if (problem !== undefined) problems.push(`spec.rules[${i}]: ${problem}`);
    for (const { match, targets } of compiled)
      rules.push({ match, targets: problem === undefined ? targets : [{ route: unserved, weight: 1 }] });
  }
  const hasValidRule = problems.length === 0 || problems.length < written.length;
  return { rules, problems, hasValidRule, policies, resolvedRefs: unresolved ?? yes('ResolvedRefs') };
}

/** Whether a match of this type is a regular expression. */
function isPattern(type: string, literalTypes: readonly string[]): boolean {
  check(type === 'RegularExpression' || literalTypes.includes(type), `matches of type ${type} are not supported`);
  return type === 'RegularExpression';
}

/** Precedence: exact path, longest prefix or expression, method match, most headers, most query parameters. */
function httpMatch({ path: wanted = {}, method, ...match }: HTTPRouteMatch, patternOf: PatternOf): Match {
  const { type = 'PathPrefix', value = '/' } = wanted;
  const isExact = type === 'Exact';
  const pattern = isPattern(type, ['Exact', 'PathPrefix']) ? patternOf(value) : undefined;
  check(pattern !== undefined || value.startsWith('/'), `the path ${JSON.stringify(value)} must start with /`);
  const path = pattern === undefined ? normalizePath(value) : value;
  const headers = headerPairs(match.headers, patternOf);
  const queryParams = pairsOf(match.queryParams, (each) => [each.name, each.value], patternOf);
  return {
    kind: 'HTTPRoute',
    isExact,
    path: pattern ?? (isExact ? path : path.replace(/\/$/u, '')),
    method,
    headers,
    queryParams,
    precedence: [0, isExact ? 1 : 0, path.length, method === undefined ? 0 : 1, headers.length, queryParams.length],
  };
}

/** Precedence: before the HTTPRoutes of the same hostname, then longest service, longest method, most headers. */
function grpcMatch(match: GRPCRouteMatch, patternOf: PatternOf): Match {
  const { type = 'Exact', service: written = '', method = '' } = match.method ?? {};
  const hasPatterns = isPattern(type, ['Exact']);
  const wanted = (text: string): Wanted => (hasPatterns && text !== '' ? patternOf(text) : text);
  const service = hasPatterns ? written : written.replace(/^\./u, '');
  const headers = headerPairs(match.headers, patternOf);
  check(typeof method === 'string', 'the method must be a string');
  return {
    kind: 'GRPCRoute',
    service: wanted(service),
    method: wanted(method),
    headers,
    precedence: [1, service.length, method.length, headers.length],
  };
}

type ValueMatches = NonNullable<HTTPRouteMatch['headers']>;

function headerPairs(headers: ValueMatches | undefined, patternOf: PatternOf): Pairs {
  return pairsOf(headers, ({ name, value }) => [name.toLowerCase(), headerValue(name, value)], patternOf);
}

/** Of several entries with one name, only the first counts. */
function pairsOf(
  matches: ValueMatches | undefined,
  pairOf: (match: ValueMatches[number]) => readonly [name: string, value: string],
  patternOf: PatternOf,
): Pairs {
  const pairs = new Map<string, Wanted>();
  for (const match of matches ?? []) {
    const [name, value] = pairOf(match);
    check(typeof name === 'string' && typeof value === 'string', 'a header or query match needs a name and a value');
    if (!pairs.has(name)) pairs.set(name, isPattern(match.type ?? 'Exact', ['Exact']) ? patternOf(value) : value);
  }
  return [...pairs];
}
