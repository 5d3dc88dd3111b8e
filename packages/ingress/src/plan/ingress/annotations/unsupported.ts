/** Recognizes the annotations of ingress controllers that naru does not implement. */
import { wellKnownAnnotations } from '@naru/api';
import type { Warning } from '../../model/warning.ts';
import { NGINX_PREFIX } from './annotation-reader.ts';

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
  /verify-client|client-ca|ca-secret-client|tls\.options/u,
  /modsecurity|owasp|waf|app-protect/u,
  /snippet|middleware|plugin|policies|^policy$|^config-|^skipper-(?:filter|predicate|routes)/u,
];
/** ingress-nginx annotations that have such a name but restrict nothing. */
const harmlessNames: ReadonlySet<string> = new Set([
  'auth-always-set-cookie',
  'auth-cache-duration',
  'auth-cache-key',
  'auth-keepalive',
  'auth-keepalive-requests',
  'auth-keepalive-timeout',
  'auth-realm',
  'auth-secret-type',
  'enable-global-auth',
  'limit-allowlist',
  'limit-whitelist',
  'modsecurity-transaction-id',
]);

const nameOf = (key: string): string => key.slice(key.indexOf('/') + 1).toLowerCase();

function isOfController(key: string): boolean {
  if (/^(?:kubernetes\.io\/ingress\.|zalando\.org\/skipper-|traefik\.[^/]*$)/u.test(key))
    return key !== wellKnownAnnotations.ingressClass;
  const domain = `.${key.slice(0, Math.max(key.indexOf('/'), 0))}`;
  return controllerDomains.some((each) => domain.endsWith(`.${each}`));
}

function isProtection(key: string, value: string): boolean {
  const name = nameOf(key);
  if (/^(?:false|off|none|)$/iu.test(value.trim())) return false;
  if (key.startsWith(NGINX_PREFIX) && harmlessNames.has(name)) return false;
  return protectionNames.some((each) => each.test(name));
}

/** Warns about the annotations of known controllers among those that naru has not applied. */
export function unsupportedAnnotations(unread: readonly (readonly [key: string, value: string])[]): Warning[] {
  const known = unread.filter(([key]) => isOfController(key));
  const { protection, other } = Object.groupBy(known, (each) => (isProtection(...each) ? 'protection' : 'other'));
  const keys = (entries: typeof known): string =>
    entries
      .map(([key]) => key)
      .toSorted()
      .join(', ');
  const warnings: Warning[] = [];
  if (protection !== undefined)
    warnings.push({
      reason: 'UnsupportedProtection',
      message: `Requests get 503 because naru does not implement annotations that may restrict access. Remove them to serve the Ingress without them: ${keys(protection)}`,
    });
  if (other !== undefined)
    warnings.push({
      reason: 'UnsupportedAnnotation',
      message: `Ignoring annotations that naru does not implement, or whose feature is not enabled on this Ingress: ${keys(other)}`,
    });
  return warnings;
}
