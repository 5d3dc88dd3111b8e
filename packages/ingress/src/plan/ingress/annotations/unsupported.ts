/** Decides about the annotations that no feature has read: those of other ingress controllers, and unimplemented ones of ingress-nginx. */
import { wellKnownAnnotations } from '@naru/api';
import type { Warning } from '../../model/warning.ts';
import { itemsOf, NGINX_PREFIX } from './annotation-reader.ts';
import { nginxAnnotations, type Treatment } from './annotation-table.ts';

/** The annotation domains of ingress controllers, including their subdomains. The first covers nginx, Traefik, ALB and Azure. */
const controllerDomains = [
  'ingress.kubernetes.io',
  'apisix.apache.org',
  'contour.heptio.com',
  'f5.com',
  'haproxy-ingress.github.io',
  'haproxy.com',
  'haproxy.org',
  'higress.io',
  'ingress.cilium.io',
  'ingress.citrix.com',
  'ingress.gcp.kubernetes.io',
  'ingress.pomerium.io',
  'konghq.com',
  'networking.gke.io',
  'nginx.com',
  'nginx.org',
  'projectcontour.io',
  'router.openshift.io',
  'traefik.io',
];

/** Parts of annotation names that restrict access, or that include configuration which may do so. */
const protectionNames = [
  /auth|jwt|oidc|ldap|saml/u,
  /(?:white|black|allow|deny|block)[-_]?list|source[-_]?range|inbound-cidrs|security-groups|^allow(?:ed)?_/u,
  /verify-client|client-ca|ca-secret|server-ca$|ssl-verify|tls\.options/u,
  /modsecurity|owasp|waf|app-protect/u,
  /rate-?limit|^limit-|(?:permanent|temporal|request)-redirect$|^redirect-to$/u,
  /snippet|middleware|plugin|policies|^policy$|^config-|^skipper-(?:filter|predicate|routes)/u,
];
/**
 * Parts of names that only tune a proxy. Charts often have such names in ingress-nginx's prefix, taken from its ConfigMap, from
 * another controller or from an old version.
 */
const tuningNames = [
  /timeout|buffer|size|keep-?alive|retr(?:y|ies)|websocket|http2|http-version|gzip|brotli|compress|cache/u,
  /-log(?:$|-)|tracing|telemetry|influxdb|affinity|session-cookie|cors|base-url|^hsts|underscores|forwarded|class$/u,
];
/** The switches with which other controllers keep an Ingress off plain HTTP. */
const httpsOnlyNames =
  /^(?:(?:force-)?ssl-redirect|redirect-to-https|http-to-https|force-https|redirect-entry-point|router\.tls)$/u;

type Annotation = readonly [key: string, value: string];
/** `implies-https`: the annotation makes the Ingress HTTPS-only, but what it asks for beyond that is ignored. */
type Verdict = Exclude<Treatment, 'implemented'> | 'https-only' | 'implies-https' | 'not-an-instruction';

const isOff = (value: string): boolean => /^(?:false|off|none|disabled|)$/u.test(value);
const mayRestrict = (name: string): boolean => protectionNames.some((each) => each.test(name));

function isOfController(key: string): boolean {
  if (/^(?:kubernetes\.io\/ingress\.|zalando\.org\/skipper-|traefik\.[^/]*$)/u.test(key))
    return key !== wellKnownAnnotations.ingressClass;
  const domain = `.${key.slice(0, Math.max(key.indexOf('/'), 0))}`;
  return controllerDomains.some((each) => domain.endsWith(`.${each}`));
}

/** An unknown name is refused unless it is evidently harmless. */
function ofNginx(name: string, value: string): Verdict {
  const treatment = nginxAnnotations.get(name);
  if (treatment !== undefined) return treatment === 'implemented' || isOff(value) ? 'ignored' : treatment;
  const isSwitchedOff = value === '' || (/^(?:enable|use)-/u.test(name) && isOff(value));
  return isSwitchedOff || (!mayRestrict(name) && tuningNames.some((each) => each.test(name))) ? 'ignored' : 'refused';
}

function ofOtherController(name: string, value: string): Verdict {
  if (name === 'ingress.allow-http') return value === 'false' ? 'https-only' : 'ignored';
  if (isOff(value)) return 'ignored';
  if (httpsOnlyNames.test(name)) return 'https-only';
  // Any TLS setting turns off a Traefik router's plain HTTP.
  if (name.startsWith('router.tls.') && !mayRestrict(name)) return 'implies-https';
  // `Path` matches less than a prefix. The requests that `PathRegexp` would match may reach any other Ingress of the host.
  if (name === 'router.pathmatcher' && value !== 'pathprefix') return value === 'path' ? 'refused' : 'refused-for-host';
  if (name === 'listen-ports') return value.includes('"http"') ? 'ignored' : 'https-only';
  if (name === 'insecure-termination') return value === 'allow' ? 'ignored' : 'https-only';
  if (/^(?:router\.entrypoints|frontend-entry-points|protocols)$/u.test(name)) {
    const items = itemsOf(value);
    if (items.some((each) => /^(?:web|http|grpc|ws)$/u.test(each))) return 'ignored';
    // Any other entry point may be a private one.
    return items.some((each) => /^(?:websecure|https|grpcs|wss)$/u.test(each)) ? 'https-only' : 'refused';
  }
  return mayRestrict(name) ? 'refused' : 'ignored';
}

function verdictOf([key, value]: Annotation): Verdict {
  if (!isOfController(key)) return 'not-an-instruction';
  const name = key.slice(key.indexOf('/') + 1).toLowerCase();
  const isNginx = key.startsWith(NGINX_PREFIX);
  // Names are case-sensitive, so an implemented one in another case was not applied.
  if (isNginx && key !== NGINX_PREFIX + name) return 'refused';
  return (isNginx ? ofNginx : ofOtherController)(name, value.trim().toLowerCase());
}

export interface UnreadAnnotations {
  readonly warnings: readonly Warning[];
  /** Whether the Ingress, or every Ingress of its hosts, must answer 503. */
  readonly unavailable: 'ingress' | 'hosts' | undefined;
  readonly isHttpsOnly: boolean;
  /** Whether the 503 must cover what Traefik takes a `Prefix` path for: any path that starts with it, such as /admin.php for /admin. */
  readonly hasStringPrefixes: boolean;
}

export function judgeUnread(unread: readonly Annotation[]): UnreadAnnotations {
  const groups = Object.groupBy(unread, verdictOf);
  const { 'implies-https': ofTls = [], 'refused-for-host': ofHost = [] } = groups;
  const ignored = [...(groups.ignored ?? []), ...ofTls];
  const refused = [...(groups.refused ?? []), ...ofHost];
  const keys = (entries: readonly Annotation[]): string =>
    entries
      .map(([key]) => key)
      .toSorted()
      .join(', ');
  const warnings: Warning[] = [];
  if (refused.length > 0)
    warnings.push({
      reason: 'UnsupportedProtection',
      message: `Requests get 503 because naru does not implement annotations that may restrict access. Remove them to serve the Ingress without them: ${keys(refused)}`,
    });
  if (ignored.length > 0)
    warnings.push({
      reason: 'UnsupportedAnnotation',
      message: `Ignoring annotations that naru does not implement, or whose feature is not enabled on this Ingress: ${keys(ignored)}`,
    });
  const unavailable = ofHost.length > 0 ? 'hosts' : refused.length > 0 ? 'ingress' : undefined;
  return {
    warnings,
    unavailable,
    isHttpsOnly: groups['https-only'] !== undefined || ofTls.length > 0,
    hasStringPrefixes: refused.some(([key]) => key.startsWith('traefik.')),
  };
}
