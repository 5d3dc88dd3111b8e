/** Translates the annotations of ingress-nginx into the settings of the route model. */
import { keyOf, namespaceOf, type Ingress } from '@naru/api';
import { compilePattern } from '../../model/path-pattern.ts';
import type { BasicAuth, Protection } from '../../model/protection.ts';
import type { CanaryRule, CookieAffinity, Cors, Transport } from '../../model/route.ts';
import { quote, type Warning } from '../../model/warning.ts';
import {
  AnnotationReader,
  boolean,
  integer,
  itemsOf,
  matching,
  oneOf,
  ranges,
  secretIn,
  type Syntax,
} from './annotation-reader.ts';
import { readExternalAuth } from './external-auth.ts';
import { readRequestLimits, readThrottle } from './limits.ts';
import { readProxySsl } from './proxy-ssl.ts';
import { readRedirects, type Redirects } from './redirects.ts';
import { judgeUnread } from './unsupported.ts';

/** The settings that a canary inherits from the Ingress whose traffic it shares. */
interface Forwarding {
  readonly isRegex?: boolean | undefined;
  readonly rewriteTarget?: string | undefined;
  readonly upstreamHost?: string | undefined;
  readonly forwardedPrefix?: string | undefined;
  /** By default, the hosts that any `spec.tls` names are redirected. `with-tls` adds the rules without a host, if their Ingress has TLS for them. */
  readonly httpsRedirect?: 'always' | 'with-tls' | 'never' | undefined;
  readonly cors?: Cors | undefined;
  readonly transport?: Transport | undefined;
}

export interface IngressSettings {
  readonly forwarding: Forwarding;
  readonly redirects?: Redirects | undefined;
  readonly protection?: Protection | undefined;
  /** Whether the other Ingresses of its hosts are unavailable too. */
  readonly closesHosts?: boolean | undefined;
  /** Whether its protection also covers the paths that continue the last segment of a `Prefix` path. */
  readonly hasStringPrefixes?: boolean | undefined;
  readonly affinity?: CookieAffinity | undefined;
  readonly canary?: CanaryRule | undefined;
  readonly warnings: readonly Warning[];
}

/** The longest delay of a Node timer, in seconds. */
const TIMEOUT_SECONDS_MAX = 2_147_483;

const token = matching(/^[\w!#$%&'*+.^`|~-]{1,256}$/u, 'a header or cookie name');
const text: Syntax<string> = { expected: 'text', parse: (value) => value };
const plainPath = matching(/^\/[\w%&'()*+,./:=@~-]{0,1024}$/u, 'a path without variables');
const hostName = matching(/^[\w.-]{1,253}(?::\d{1,5})?$/u, 'a host name');

const names: Syntax<string> = {
  expected: 'a comma-separated list of names',
  parse: (value) =>
    value.length <= 4096 && itemsOf(value).every((each) => token.parse(each) !== undefined)
      ? value.replaceAll(/\s+/gu, ' ')
      : undefined,
};

const timeout: Syntax<number> = {
  expected: 'a number of seconds',
  parse(value) {
    const seconds = integer.parse(value.replace(/s$/u, ''));
    return seconds === undefined ? undefined : Math.min(seconds, TIMEOUT_SECONDS_MAX) * 1000;
  },
};

const size: Syntax<number> = {
  expected: 'a size such as 512k, 8m or 1g',
  parse(value) {
    const [, digits, unit = ''] = /^(\d{1,15})([kmg]?)$/u.exec(value.toLowerCase()) ?? [];
    return digits === undefined ? undefined : Number(digits) * 1024 ** ['', 'k', 'm', 'g'].indexOf(unit);
  },
};

const rewriteTarget: Syntax<string> = {
  expected: 'a path whose only variables are $1 to $9',
  parse(value) {
    const target = value.replaceAll(/\$\{(\d)\}/gu, '$$$1');
    return target.length > 1024 || /^https?:\/\/|\$(?![1-9])|[\s\p{Cc}#]|^[^?]*\?[!-~]*[^!-~]/u.test(target)
      ? undefined
      : target;
  },
};

export function settingsOf(ingress: Ingress): IngressSettings {
  const reader = new AnnotationReader(ingress.metadata.annotations ?? {});
  const forwarding = readForwarding(reader, namespaceOf(ingress));
  const redirects = readRedirects(reader);
  const affinity = readAffinity(reader);
  const canary = readCanary(reader);
  const protection = readProtection(reader, ingress);
  const { warnings, unavailable, isHttpsOnly, hasStringPrefixes } = judgeUnread(reader.unread());
  const isUnavailable = reader.isUnavailable || unavailable !== undefined;
  return {
    forwarding: isHttpsOnly ? { ...forwarding, httpsRedirect: 'always' } : forwarding,
    redirects,
    affinity,
    canary,
    protection: isUnavailable ? { isUnavailable } : protection,
    closesHosts: unavailable === 'hosts',
    hasStringPrefixes,
    warnings: [...reader.warnings, ...warnings],
  };
}

/** Returns undefined if none of the object's fields is set. */
const ifAnySet = <T extends object>(object: T): T | undefined =>
  Object.values(object).some((each) => each !== undefined) ? object : undefined;

function readForwarding(reader: AnnotationReader, namespace: string): Forwarding {
  const isForced = reader.strictIfSet('force-ssl-redirect', boolean) === true;
  const withTls = reader.optional('ssl-redirect', boolean);
  const protocol = reader.strictIfSet(
    'backend-protocol',
    oneOf({ HTTP: 'http', HTTPS: 'https', GRPC: 'h2c', GRPCS: 'h2' }),
  );
  // Like ingress-nginx without --enable-ssl-passthrough, naru ends TLS. A backend that expects TLS must not get plain text then.
  if (protocol !== 'https' && protocol !== 'h2' && reader.optional('ssl-passthrough', boolean) === true)
    reader.refuse(
      'ssl-passthrough',
      'is not implemented. With backend-protocol HTTPS, naru ends TLS and encrypts the request again',
    );
  return {
    isRegex: reader.optional('use-regex', boolean) === true,
    // Without its rewrite, an Ingress would expose other paths of the backend than intended.
    rewriteTarget: reader.strict('rewrite-target', rewriteTarget) || undefined,
    upstreamHost: reader.optional('upstream-vhost', hostName),
    forwardedPrefix: reader.optional('x-forwarded-prefix', plainPath),
    httpsRedirect: isForced ? 'always' : withTls === undefined ? undefined : withTls ? 'with-tls' : 'never',
    cors: readCors(reader),
    transport: ifAnySet({
      protocol,
      tls: readProxySsl(reader, namespace),
      throttle: readThrottle(reader),
      bodyBytesMax: reader.optional('proxy-body-size', size),
      connectTimeoutMs: reader.optional('proxy-connect-timeout', timeout),
      readTimeoutMs: reader.optional('proxy-read-timeout', timeout),
      sendTimeoutMs: reader.optional('proxy-send-timeout', timeout),
    }),
  };
}

function readProtection(reader: AnnotationReader, ingress: Ingress): Protection | undefined {
  const allow = reader.strict('allowlist-source-range', ranges(1));
  // The former name of the same annotation.
  const whitelist = reader.strict('whitelist-source-range', ranges(1));
  if (allow !== undefined && whitelist !== undefined)
    reader.ignore('whitelist-source-range', 'allowlist-source-range takes precedence');
  const isSatisfiedByAny = reader.optional('satisfy', oneOf({ all: false, any: true }));
  const rules = ifAnySet({
    allow: allow ?? whitelist,
    deny: reader.strict('denylist-source-range', ranges(0)),
    basicAuth: readBasicAuth(reader, namespaceOf(ingress)),
    externalAuth: readExternalAuth(reader, ingress.spec?.rules?.flatMap(({ host }) => host ?? []) ?? []),
    limits: readRequestLimits(reader, keyOf(ingress)),
  });
  return rules && { ...rules, isSatisfiedByAny };
}

function readBasicAuth(reader: AnnotationReader, namespace: string): BasicAuth | undefined {
  if (!reader.has('auth-type') && !reader.has('auth-secret')) return undefined;
  for (const name of ['auth-type', 'auth-secret']) if (!reader.has(name)) reader.refuse(name, 'is missing');
  reader.strict('auth-type', matching(/^basic$/u, 'basic'));
  const secret = reader.strict('auth-secret', secretIn(namespace));
  const format = reader.strict('auth-secret-type', oneOf({ 'auth-file': 'auth-file', 'auth-map': 'auth-map' }));
  const realm = reader.optional('auth-realm', matching(/^\P{Cc}{1,256}$/u, 'one line of text')) ?? '';
  return secret === undefined ? undefined : { namespace, secret, format: format ?? 'auth-file', realm };
}

function readCors(reader: AnnotationReader): Cors | undefined {
  if (reader.optional('enable-cors', boolean) !== true) return undefined;
  const { valid = [], invalid } = Object.groupBy(
    itemsOf(reader.optional('cors-allow-origin', text)?.toLowerCase() ?? '*'),
    (each) => (/^(?:\*|null|[a-z][a-z\d+.-]*:\/\/(?:\*\.)?[a-z\d.-]+(?::\d+)?)$/u.test(each) ? 'valid' : 'invalid'),
  );
  if (invalid !== undefined)
    reader.ignore('cors-allow-origin', `${quote(invalid.join(', '))} is not SCHEME://HOST[:PORT]; other items apply`);
  const exposed = reader.optional('cors-expose-headers', names);
  const hasCredentials = reader.optional('cors-allow-credentials', boolean) ?? !reader.has('cors-allow-credentials');
  return {
    origins: valid,
    headers: {
      'access-control-allow-methods':
        reader.optional('cors-allow-methods', names) ?? 'GET, PUT, POST, DELETE, PATCH, OPTIONS',
      'access-control-allow-headers':
        reader.optional('cors-allow-headers', names) ??
        'DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization',
      'access-control-max-age': String(reader.optional('cors-max-age', integer) ?? 1_728_000),
      ...(hasCredentials ? { 'access-control-allow-credentials': 'true' } : {}),
      ...(exposed === undefined ? {} : { 'access-control-expose-headers': exposed }),
    },
  };
}

function readAffinity(reader: AnnotationReader): CookieAffinity | undefined {
  if (reader.optional('affinity', matching(/^cookie$/u, 'cookie')) === undefined) return undefined;
  const expiresSeconds = reader.optional('session-cookie-expires', integer);
  return {
    name: reader.optional('session-cookie-name', token) ?? 'INGRESSCOOKIE',
    isPersistent: reader.optional('affinity-mode', oneOf({ balanced: false, persistent: true })) ?? false,
    path: reader.optional('session-cookie-path', plainPath),
    domain: reader.optional('session-cookie-domain', hostName),
    sameSite: reader.optional('session-cookie-samesite', oneOf({ None: 'None', Lax: 'Lax', Strict: 'Strict' })),
    isSecure: reader.optional('session-cookie-secure', boolean) ?? false,
    maxAgeSeconds: reader.optional('session-cookie-max-age', integer) ?? expiresSeconds,
  };
}

function readCanary(reader: AnnotationReader): CanaryRule | undefined {
  if (reader.optional('canary', boolean) !== true) return undefined;
  const header = reader.optional('canary-by-header', token)?.toLowerCase();
  const pattern: Syntax<Exclude<CanaryRule['headerValue'], string | undefined>> = {
    expected: 'an RE2 regular expression',
    parse(value) {
      const compiled = compilePattern(value);
      return typeof compiled === 'string' ? undefined : compiled;
    },
  };
  // As in ingress-nginx, the total is at least 100.
  const total = Math.max(reader.optional('canary-weight-total', integer) ?? 100, 100);
  return {
    header,
    headerValue:
      header === undefined
        ? undefined
        : (reader.optional('canary-by-header-value', text) ?? reader.optional('canary-by-header-pattern', pattern)),
    cookie: reader.optional('canary-by-cookie', token),
    share: Math.min((reader.optional('canary-weight', integer) ?? 0) / total, 1),
    isSticky: reader.optional('affinity-canary-behavior', oneOf({ sticky: true, legacy: false })) ?? true,
  };
}
