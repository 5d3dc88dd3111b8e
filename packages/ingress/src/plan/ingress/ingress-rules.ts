/** Parses one Ingress into checked rules. A problem in it affects only these rules. */
import { keyOf, namespaceOf, type Ingress, type Stored } from '@naru/api';
import { normalizePath } from '../model/normal-url.ts';
import { literalPrefix, PathPattern, type ProgramSizes } from '../model/path-pattern.ts';
import type { Protection } from '../model/protection.ts';
import { proxyChoiceProblem, type Backend, type Redirect } from '../model/route.ts';
import { quote, type Warning } from '../model/warning.ts';
import { settingsOf, type IngressSettings } from './annotations/nginx-annotations.ts';

export type PathMatch =
  /** `path` is normalized; a prefix has no trailing slash. */
  | {
      readonly type: 'Exact' | 'Prefix';
      readonly path: string;
      /** Whether a prefix may also end within a segment, as an nginx location does. */
      readonly isStringPrefix?: boolean;
    }
  | { readonly type: 'Regex'; readonly path: string; readonly pattern: PathPattern }
  | { readonly type: 'Default' };

export interface IngressRule {
  /** Empty for any host. Undefined for the default backend of an Ingress without rules. */
  readonly host: string | undefined;
  /** The path as written, by which a canary finds its rule. Undefined for a default backend. */
  readonly path: string | undefined;
  readonly match: PathMatch;
  /** Undefined if the backend is not a Service. */
  readonly backend: Backend | undefined;
  readonly protection: Protection | undefined;
  /** How ingress-nginx or Traefik reads the path, if that covers more requests than the path's type does in Kubernetes. */
  readonly widerMatch?: PathMatch | undefined;
  readonly redirect?: Redirect | undefined;
}

export interface IngressRules {
  readonly object: Stored<Ingress>;
  /** NAMESPACE/NAME */
  readonly key: string;
  readonly settings: IngressSettings;
  /** The hosts of `spec.rules`, including those without paths. */
  readonly hosts: readonly string[];
  /** The hosts on which this Ingress turns the paths of all Ingresses into regular expressions. */
  readonly regexHosts: readonly string[];
  /** The argument of `rulesOf`. */
  readonly inheritedRegexHosts: readonly string[];
  readonly rules: readonly IngressRule[];
  /** The TLS hosts, each with its Secret as NAMESPACE/NAME, if it has one. */
  readonly tls: readonly { readonly host: string; readonly secret: string | undefined }[];
  readonly warnings: readonly Warning[];
}

type Spec = NonNullable<Ingress['spec']>;
type IngressBackend = NonNullable<Spec['defaultBackend']>;

export const unavailable: Protection = { isUnavailable: true };

/** ACME servers fetch HTTP-01 challenges without credentials. As in ingress-nginx, the path of the rule decides, not that of a request. */
const ACME_PATH = '/.well-known/acme-challenge';

const failure = (consequence: string, error: unknown): Warning => ({
  reason: 'InvalidIngress',
  message: `${consequence}: ${String(error)}`,
});

/**
 * Never throws.
 * @param inheritedRegexHosts those of its hosts that are among the `regexHosts` of other Ingresses
 */
export function rulesOf(object: Stored<Ingress>, inheritedRegexHosts: readonly string[] = []): IngressRules {
  let settings: IngressSettings;
  try {
    settings = settingsOf(object);
  } catch (error) {
    const warning = failure('Requests get 503 because the annotations cannot be read', error);
    settings = { forwarding: {}, protection: unavailable, warnings: [warning] };
  }
  const base = { object, key: keyOf(object), settings, inheritedRegexHosts };
  try {
    return { ...base, ...parseSpec(base) };
  } catch (error) {
    const warning = failure('The Ingress is not served because its spec cannot be read', error);
    return { ...base, hosts: [], regexHosts: [], rules: [], tls: [], warnings: [warning] };
  }
}

type Base = Pick<IngressRules, 'object' | 'key' | 'settings' | 'inheritedRegexHosts'>;

function parseSpec({ object, settings, inheritedRegexHosts }: Base): Omit<IngressRules, keyof Base> {
  const { spec } = object;
  const namespace = namespaceOf(object);
  const warnings = [...settings.warnings];
  const ofProxy = proxyChoiceProblem(object);
  if (ofProxy !== undefined) warnings.push({ reason: 'InvalidAnnotation', message: ofProxy });
  const { protection, redirects } = settings;
  const targetOf = (
    field: string,
    given: IngressBackend | undefined,
  ): Pick<IngressRule, 'backend' | 'protection' | 'redirect'> => {
    if (redirects?.all !== undefined) return { backend: undefined, protection, redirect: redirects.all };
    const { service } = given ?? {};
    const port = service?.port?.name || service?.port?.number;
    if (service !== undefined && port !== undefined)
      return { backend: { namespace, service: service.name, port }, protection };
    const message = `Requests for ${field} get 503 because it is not a Service port; resource backends are not supported`;
    warnings.push({ reason: 'UnsupportedBackend', message });
    return { backend: undefined, protection: unavailable };
  };
  const hosts = [...new Set((spec?.rules ?? []).map(({ host = '' }) => host))];
  const regexHosts = (spec?.rules ?? [])
    .filter(({ http }) => http?.paths?.some(({ path }) => isExpression(path || '/', settings)))
    .map(({ host = '' }) => host);
  const withExpressions = new Set([...regexHosts, ...inheritedRegexHosts]);
  const rules: IngressRule[] = [];
  if (redirects?.root !== undefined && settings.canary === undefined)
    for (const host of hosts)
      rules.push({
        host,
        path: '/',
        match: { type: 'Exact', path: '/' },
        backend: undefined,
        protection,
        redirect: redirects.root,
      });
  const [sizes, nginxSizes] = [{ total: 0 }, { total: 0 }];
  for (const [i, { host = '', http }] of (spec?.rules ?? []).entries())
    for (const [j, { path: given, pathType, backend }] of (http?.paths ?? []).entries()) {
      const path = given || '/';
      const target = targetOf(`spec.rules[${i}].http.paths[${j}].backend`, backend);
      const isChallenge = normalizePath(path).startsWith(ACME_PATH);
      const rule = { host, path, ...target, ...(isChallenge && { protection: withoutLogin(target.protection) }) };
      const isBesideExpression = withExpressions.has(host);
      // Kubernetes defines the other types, so they do not change with another Ingress's annotations.
      const isRegex = isExpression(path, settings) || (isBesideExpression && pathType === 'ImplementationSpecific');
      const match = isRegex ? regexMatch({ path, pathType }, sizes) : literalMatch({ path, pathType });
      if (typeof match !== 'string') {
        const differs = isBesideExpression && (!isRegex || pathType === 'Exact');
        const inNginx = differs ? regexMatch({ path, pathType: '' }, nginxSizes) : undefined;
        const inTraefik =
          settings.hasStringPrefixes === true && pathType === 'Prefix'
            ? literalMatch({ path, pathType: 'ImplementationSpecific' })
            : undefined;
        rules.push({ ...rule, match, widerMatch: typeof inNginx === 'object' ? inNginx : inTraefik });
        continue;
      }
      // Skipping a protected path would hand its requests to a rule without protection.
      const prefix = (protection ?? redirects?.all) === undefined ? undefined : literalPrefix(path);
      const guard =
        prefix === undefined ? undefined : PathPattern.compile({ path: prefix.slice(0, 256), pathType: '' });
      if (typeof guard === 'object')
        rules.push({ ...rule, match: { type: 'Regex', path, pattern: guard }, protection: unavailable });
      const consequence =
        prefix === undefined ? 'is not served' : `makes paths that start with ${quote(prefix)} get 503`;
      const message = `The path ${quote(path)} ${consequence}, because it is not a valid RE2 expression: ${match}`;
      warnings.push({ reason: 'InvalidPath', message });
    }
  if (spec?.defaultBackend !== undefined) {
    const target = targetOf('spec.defaultBackend', spec.defaultBackend);
    for (const host of hosts.length > 0 ? hosts : [undefined])
      rules.push({ host, path: undefined, match: { type: 'Default' }, ...target });
  }
  // A TLS entry without hosts applies to all hosts in the Ingress's rules. Of several, the first with a Secret wins.
  const hostless = (spec?.tls ?? []).filter((entry) => (entry.hosts ?? []).length === 0);
  const general = hostless.find(({ secretName = '' }) => secretName !== '') ?? hostless[0];
  const tls = (spec?.tls ?? []).flatMap((entry) => {
    const { secretName = '' } = entry;
    const named = entry === general ? (hosts.length > 0 ? hosts : ['']) : (entry.hosts ?? []);
    return named.map((host) => ({ host, secret: secretName === '' ? undefined : `${namespace}/${secretName}` }));
  });
  return { hosts, regexHosts: settings.canary === undefined ? regexHosts : [], rules, tls, warnings };
}

const withoutLogin = (protection: Protection | undefined): Protection | undefined =>
  protection && { ...protection, basicAuth: undefined, externalAuth: undefined };

const isExpression = (path: string, { forwarding: { isRegex, rewriteTarget } }: IngressSettings): boolean =>
  isRegex === true || (rewriteTarget !== undefined && rewriteTarget !== path);

interface PathRule {
  readonly path: string;
  readonly pathType: string;
}

/** Returns the reason if the path is not a valid regular expression. */
function regexMatch(rule: PathRule, sizes: ProgramSizes): PathMatch | string {
  const pattern = PathPattern.compile(rule, sizes);
  return typeof pattern === 'string' ? pattern : { type: 'Regex', path: rule.path, pattern };
}

function literalMatch({ path, pathType }: PathRule): PathMatch {
  const normal = normalizePath(path);
  if (pathType === 'Exact') return { type: 'Exact', path: normal };
  if (normal.endsWith('/')) return { type: 'Prefix', path: normal.slice(0, -1) };
  return { type: 'Prefix', path: normal, isStringPrefix: pathType === 'ImplementationSpecific' };
}
