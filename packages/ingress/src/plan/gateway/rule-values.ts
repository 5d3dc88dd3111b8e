/** Checks the values of a route rule that reach a request or response. Each function throws an Error that names the field. */
import { Buffer } from 'node:buffer';
import { isDns1123Subdomain, isValidPortNum, parseGoDurationMs } from '@naru/api';
import { encodePath } from '../model/normal-url.ts';
import type { HeaderFilter, Redirect, RouteFilters, Transport, UrlRewrite } from '../model/route.ts';
import type { RouteFilter, RouteRule } from './objects.ts';

/** The longest delay of a Node timer; about 25 days. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;
const redirectCodes: ReadonlySet<number> = new Set([301, 302, 303, 307, 308]);
const token = /^[\w!#$%&'*+.^`|~-]+$/u;
const controlCharacter = /[^\t -~\u{80}-\u{10FFFF}]/u;

export function check(isValid: boolean, message: string): void {
  if (!isValid) throw new Error(message);
}

/** A header value as Node sends and receives it: one character for each byte of its UTF-8 encoding. */
export function headerValue(name: string, value: string): string {
  check(typeof name === 'string' && token.test(name), `${JSON.stringify(name)} is not a valid header name`);
  check(
    typeof value === 'string' && !controlCharacter.test(value),
    `the value of header ${name} must be text without line breaks or other control characters`,
  );
  return Buffer.from(value).toString('latin1');
}

export function compileFilters(filters: readonly RouteFilter[], prefix: string): RouteFilters {
  const requestHeaders: HeaderFilter[] = [];
  const responseHeaders: HeaderFilter[] = [];
  let urlRewrite: UrlRewrite | undefined;
  let redirect: Redirect | undefined;
  for (const filter of filters)
    switch (filter.type) {
      case 'RequestHeaderModifier':
        requestHeaders.push(headerFilter(filter.requestHeaderModifier ?? {}));
        break;
      case 'ResponseHeaderModifier':
        responseHeaders.push(headerFilter(filter.responseHeaderModifier ?? {}));
        break;
      case 'URLRewrite':
        urlRewrite ??= rewriteFilter(filter.urlRewrite ?? {});
        break;
      case 'RequestRedirect':
        redirect ??= redirectFilter(filter.requestRedirect ?? {});
        break;
      default:
        throw new Error(`filters of type ${filter.type} are not supported`);
    }
  return { requestHeaders, responseHeaders, urlRewrite, redirect, prefix };
}

function headerFilter({ set = [], add = [], remove = [] }: HeaderFilter): HeaderFilter {
  const checked = (headers: typeof set): typeof set =>
    headers.map(({ name, value }) => {
      check(!/^(?:content-length|transfer-encoding)$/iu.test(name), `header ${name} frames the body and cannot be set`);
      return { name, value: headerValue(name, value) };
    });
  for (const name of remove) headerValue(name, '');
  return { set: checked(set), add: checked(add), remove };
}

function rewriteFilter({ hostname, path }: UrlRewrite): UrlRewrite {
  const host = hostname === undefined ? {} : { hostname };
  check(
    hostname === undefined || (typeof hostname === 'string' && isDns1123Subdomain(hostname).length === 0),
    `${JSON.stringify(hostname)} is not a valid hostname`,
  );
  if (path === undefined) return host;
  const { type, replaceFullPath = '', replacePrefixMatch = '' } = path;
  if (type === 'ReplaceFullPath') return { ...host, path: { type, replaceFullPath: encodedPath(replaceFullPath) } };
  check(type === 'ReplacePrefixMatch', `path modifiers of type ${type} are not supported`);
  return { ...host, path: { type, replacePrefixMatch: encodedPath(replacePrefixMatch) } };
}

function encodedPath(path: string): string {
  if (path === '') return '/';
  check(
    path.startsWith('/') && !controlCharacter.test(path),
    `the replacement path ${JSON.stringify(path)} must start with / and have no control characters`,
  );
  return encodePath(path);
}

function redirectFilter(redirect: Redirect): Redirect {
  const { scheme, port, statusCode = 302 } = redirect;
  check(scheme === undefined || scheme === 'http' || scheme === 'https', `redirect scheme ${scheme} is not supported`);
  check(port === undefined || isValidPortNum(port).length === 0, `redirect port ${port} is invalid`);
  check(redirectCodes.has(statusCode), `redirect status code ${statusCode} is not supported`);
  return {
    ...rewriteFilter(redirect),
    statusCode,
    ...(scheme === undefined ? {} : { scheme }),
    ...(port === undefined ? {} : { port }),
  };
}

export function compileTimeouts({ request, backendRequest }: RouteRule['timeouts'] = {}): Transport | undefined {
  if (request === undefined && backendRequest === undefined) return undefined;
  return {
    requestTimeoutMs: durationMs('request', request),
    backendRequestTimeoutMs: durationMs('backendRequest', backendRequest),
    // The rule's timeouts replace the proxy's, which would otherwise end a request that the rule allows to take longer.
    readTimeoutMs: 0,
  };
}

function durationMs(field: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const ms = (typeof text === 'string' ? parseGoDurationMs(text) : undefined) ?? -1;
  check(ms >= 0, `timeouts.${field} must be a duration such as 10s`);
  return Math.min(Math.ceil(ms), TIMEOUT_MS_MAX);
}
