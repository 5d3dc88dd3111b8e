/** Every annotation of ingress-nginx 1.15, and what naru does with it. docs/reference/annotations.md lists the same. */

/**
 * - `implemented`
 * - `refused`: it may restrict access, so its Ingress answers 503.
 * - `refused-for-host`: the same for all Ingresses of its hosts, because ingress-nginx applies it to the whole host.
 * - `ignored`: a request that ingress-nginx would refuse gains nothing from that.
 */
export type Treatment = 'implemented' | 'refused' | 'refused-for-host' | 'ignored';

const names: Readonly<Record<Treatment, string>> = {
  implemented: `
    affinity affinity-canary-behavior affinity-mode allowlist-source-range app-root auth-method auth-realm auth-response-headers
    auth-secret auth-secret-type auth-signin auth-signin-redirect-param auth-type auth-url backend-protocol canary canary-by-cookie
    canary-by-header canary-by-header-pattern canary-by-header-value canary-weight canary-weight-total cors-allow-credentials
    cors-allow-headers cors-allow-methods cors-allow-origin cors-expose-headers cors-max-age denylist-source-range enable-cors
    force-ssl-redirect from-to-www-redirect limit-allowlist limit-burst-multiplier limit-connections limit-rate limit-rate-after
    limit-rpm limit-rps limit-whitelist permanent-redirect permanent-redirect-code proxy-body-size proxy-connect-timeout
    proxy-read-timeout proxy-send-timeout proxy-ssl-ciphers proxy-ssl-name proxy-ssl-protocols proxy-ssl-secret
    proxy-ssl-server-name proxy-ssl-verify proxy-ssl-verify-depth rewrite-target satisfy session-cookie-domain
    session-cookie-expires session-cookie-max-age session-cookie-name session-cookie-path session-cookie-samesite
    session-cookie-secure ssl-redirect temporal-redirect temporal-redirect-code upstream-vhost use-regex whitelist-source-range
    x-forwarded-prefix`,
  refused: `
    auth-proxy-set-headers auth-snippet auth-tls-error-page auth-tls-match-cn auth-tls-pass-certificate-to-upstream
    auth-tls-verify-client auth-tls-verify-depth configuration-snippet custom-headers enable-modsecurity enable-owasp-core-rules
    modsecurity-snippet stream-snippet`,
  'refused-for-host': 'auth-tls-secret server-snippet ssl-ciphers',
  ignored: `
    auth-always-set-cookie auth-cache-duration auth-cache-key auth-keepalive auth-keepalive-requests auth-keepalive-share-vars
    auth-keepalive-timeout auth-request-redirect client-body-buffer-size connection-proxy-header custom-http-errors default-backend
    disable-proxy-intercept-errors enable-access-log enable-global-auth enable-opentelemetry enable-rewrite-log fastcgi-index
    fastcgi-params-configmap http2-push-preload load-balance mirror-host mirror-request-body mirror-target
    modsecurity-transaction-id opentelemetry-operation-name opentelemetry-trust-incoming-span preserve-trailing-slash
    proxy-buffer-size proxy-buffering proxy-buffers-number proxy-busy-buffers-size proxy-cookie-domain proxy-cookie-path
    proxy-http-version proxy-max-temp-file-size proxy-next-upstream proxy-next-upstream-timeout proxy-next-upstream-tries
    proxy-redirect-from proxy-redirect-to proxy-request-buffering relative-redirects server-alias service-upstream
    session-cookie-change-on-failure session-cookie-conditional-samesite-none ssl-passthrough ssl-prefer-server-ciphers
    upstream-hash-by upstream-hash-by-subset upstream-hash-by-subset-size use-port-in-redirects`,
};

/** By the name after the prefix. */
export const nginxAnnotations: ReadonlyMap<string, Treatment> = new Map(
  Object.entries(names).flatMap(([treatment, list]) =>
    list
      .trim()
      .split(/\s+/u)
      .map((name) => [name, treatment as Treatment] as const),
  ),
);
