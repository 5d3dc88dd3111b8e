/** Decides which requests the dashboard serves. Pods and other sites can reach a port on localhost too. */
import { createHash, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { offeredProtocols } from '@naru/component/web-socket';
import { TOKEN_PROTOCOL_PREFIX } from './protocol.ts';

/** Any port is allowed, because Compose and SSH tunnels change it. Any other name could be a DNS rebinding attack. */
const loopbackHost = /^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d{1,5})?$/u;

export const securityHeaders = {
  'content-security-policy': [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "connect-src 'self'",
    "img-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
  ].join('; '),
  'cache-control': 'no-store',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
} as const;

/** The reason to refuse a request that names another host or comes from another origin. */
export function checkOrigin({ host = '', origin }: IncomingHttpHeaders): string | undefined {
  if (!loopbackHost.test(host)) return 'the dashboard is served only as 127.0.0.1 or localhost';
  return origin === undefined || origin === `http://${host}` ? undefined : 'cross-origin requests are not allowed';
}

const digestOf = (text: string): Buffer => createHash('sha256').update(text).digest();

const matches = (given: string, secret: string): boolean => timingSafeEqual(digestOf(given), digestOf(secret));

export function hasToken(headers: IncomingHttpHeaders, token: string): boolean {
  const offered = offeredProtocols({ headers }).find((each) => each.startsWith(TOKEN_PROTOCOL_PREFIX));
  return (
    matches(headers.authorization ?? '', `Bearer ${token}`) || matches(offered ?? '', TOKEN_PROTOCOL_PREFIX + token)
  );
}
