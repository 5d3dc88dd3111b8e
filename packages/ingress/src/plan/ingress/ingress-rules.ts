/** Parses one Ingress into checked rules. A problem in it affects only these rules. */
import { keyOf, namespaceOf, type Ingress, type Stored } from '@naru/api';
import { normalizePath } from '../model/normal-url.ts';
import { literalPrefix, PathPattern, type ProgramSizes } from '../model/path-pattern.ts';
import type { Protection } from '../model/protection.ts';
import { proxyChoiceProblem, type Backend } from '../model/route.ts';
import { quote, type Warning } from '../model/warning.ts';
import { settingsOf, type IngressSettings } from './annotations/nginx-annotations.ts';

export type PathMatch =
  /** `path` is normalized; a prefix has no trailing slash. */
  | { readonly type: 'Exact' | 'Prefix'; readonly path: string }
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
}

export interface IngressRules {
  readonly object: Stored<Ingress>;
  /** NAMESPACE/NAME */
  readonly key: string;
  readonly settings: IngressSettings;
  /** The hosts of `spec.rules`, including those without paths. */
  readonly hosts: readonly string[];
  readonly rules: readonly IngressRule[];
  /** The TLS hosts, each with its Secret as NAMESPACE/NAME, if it has one. */
  readonly tls: readonly { readonly host: string; readonly secret: string | undefined }[];
  readonly warnings: readonly Warning[];
}

type Spec = NonNullable<Ingress['spec']>;
type IngressBackend = NonNullable<Spec['defaultBackend']>;

const unavailable: Protection = { isUnavailable: true };

const failure = (consequence: string, error: unknown): Warning => ({
  reason: 'InvalidIngress',
  message: `${consequence}: ${String(error)}`,
});

/** Never throws. */
export function rulesOf(object: Stored<Ingress>): IngressRules {
  let settings: IngressSettings;
  try {
    settings = settingsOf(object);
  } catch (error) {
    const warning = failure('Requests get 503 because the annotations cannot be read', error);
    settings = { forwarding: {}, protection: unavailable, warnings: [warning] };
  }
  const base = { object, key: keyOf(object), settings };
  try {
    return { ...base, ...parseSpec(object, settings) };
  } catch (error) {
    const warning = failure('The Ingress is not served because its spec cannot be read', error);
    return { ...base, hosts: [], rules: [], tls: [], warnings: [warning] };
  }
}

function parseSpec(
  object: Stored<Ingress>,
  settings: IngressSettings,
): Pick<IngressRules, 'hosts' | 'rules' | 'tls' | 'warnings'> {
  const { spec } = object;
  const namespace = namespaceOf(object);
  const warnings = [...settings.warnings];
  const ofProxy = proxyChoiceProblem(object);
  if (ofProxy !== undefined) warnings.push({ reason: 'InvalidAnnotation', message: ofProxy });
  const targetOf = (field: string, given: IngressBackend | undefined): Pick<IngressRule, 'backend' | 'protection'> => {
    const { service } = given ?? {};
    const port = service?.port?.name || service?.port?.number;
    if (service !== undefined && port !== undefined)
      return { backend: { namespace, service: service.name, port }, protection: settings.protection };
    const message = `Requests for ${field} get 503 because it is not a Service port; resource backends are not supported`;
    warnings.push({ reason: 'UnsupportedBackend', message });
    return { backend: undefined, protection: settings.protection };
  };
  const rules: IngressRule[] = [];
  const sizes = { total: 0 };
  for (const [i, { host = '', http }] of (spec?.rules ?? []).entries())
    for (const [j, { path: given, pathType, backend }] of (http?.paths ?? []).entries()) {
      const path = given || '/';
      const rule = { host, path, ...targetOf(`spec.rules[${i}].http.paths[${j}].backend`, backend) };
      const match = matchOf({ path, pathType }, settings, sizes);
      if (typeof match !== 'string') {
        rules.push({ ...rule, match });
        continue;
      }
      // Skipping a protected path would hand its requests to a rule without protection.
      const prefix = settings.protection === undefined ? undefined : literalPrefix(path);
      const guard =
        prefix === undefined ? undefined : PathPattern.compile({ path: prefix.slice(0, 256), pathType: '' });
      if (typeof guard === 'object')
        rules.push({ ...rule, match: { type: 'Regex', path, pattern: guard }, protection: unavailable });
      const consequence =
        prefix === undefined ? 'is not served' : `makes paths that start with ${quote(prefix)} get 503`;
      const message = `The path ${quote(path)} ${consequence}, because it is not a valid RE2 expression: ${match}`;
      warnings.push({ reason: 'InvalidPath', message });
    }
  const hosts = [...new Set((spec?.rules ?? []).map(({ host = '' }) => host))];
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
  return { hosts, rules, tls, warnings };
}

/** Returns the reason if the path is not a valid regular expression. */
function matchOf(
  rule: { readonly path: string; readonly pathType: string },
  { forwarding: { isRegex, rewriteTarget } }: IngressSettings,
  sizes: ProgramSizes,
): PathMatch | string {
  const { path, pathType } = rule;
  if (isRegex === true || (rewriteTarget !== undefined && rewriteTarget !== path)) {
    const pattern = PathPattern.compile(rule, sizes);
    return typeof pattern === 'string' ? pattern : { type: 'Regex', path, pattern };
  }
  const normal = normalizePath(path);
  return pathType === 'Exact' ? { type: 'Exact', path: normal } : { type: 'Prefix', path: normal.replace(/\/$/u, '') };
}
