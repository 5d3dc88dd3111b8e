/** Reads `auth-url` and the annotations that belong to it. */
import type { ExternalAuth } from '../../model/protection.ts';
import { isUrlTemplate, URL_VARIABLES } from '../../model/url-template.ts';
import { itemsOf, matching, type AnnotationReader, type Syntax } from './annotation-reader.ts';

/**
 * The client chooses the value of `$host`, so such a URL is never resolved: it is routed by the rules of that host.
 * @param hosts those of the Ingress's rules
 */
const authUrl = (
  hosts: readonly string[],
): Syntax<Pick<ExternalAuth, 'server' | 'ingressPort' | 'authority' | 'target'>> => ({
  expected: `an HTTP URL whose host is a name, an address or $host, and whose only variables are ${URL_VARIABLES}`,
  parse(text) {
    const [, scheme = '', authority = '', rest = ''] =
      /^(https?|\$scheme):\/\/([^/?#@]+)([/?][^#]*)?$/u.exec(text) ?? [];
    if (authority === '' || !isUrlTemplate(text)) return undefined;
    const parts = { authority, target: rest.startsWith('/') ? rest : `/${rest}` };
    const url = authority.includes('$') ? null : URL.parse(`${scheme}://${authority}`);
    const name = url?.hostname.replaceAll(/[[\]]|\.$/gu, '') ?? '';
    if (/^\$(?:(?:best_)?http_host|host(?::\d+)?)$/u.test(authority) || (name !== '' && hosts.includes(name)))
      return { ...parts, server: undefined, ingressPort: Number(/:(\d+)$/u.exec(authority)?.[1]) || undefined };
    if (url === null) return undefined;
    const isEncrypted = scheme === 'https';
    return { ...parts, server: { name, port: Number(url.port || (isEncrypted ? 443 : 80)), isEncrypted } };
  },
});

const signInUrl: Syntax<string> = {
  expected: `a URL whose only variables are ${URL_VARIABLES}`,
  parse: (text) => (isUrlTemplate(text) ? text : undefined),
};

const headerNames: Syntax<readonly string[]> = {
  expected: 'a comma-separated list of header names',
  parse(text) {
    const names = itemsOf(text.toLowerCase());
    return names.every((each) => /^[\w-]{1,256}$/u.test(each)) ? names : undefined;
  },
};

export function readExternalAuth(reader: AnnotationReader, hosts: readonly string[]): ExternalAuth | undefined {
  if (!['auth-signin', 'auth-response-headers'].some((each) => reader.hasValue(each)) && !reader.has('auth-url'))
    return undefined;
  if (!reader.has('auth-url')) reader.refuse('auth-url', 'is missing');
  const url = reader.strict('auth-url', authUrl(hosts));
  const method = reader.optional('auth-method', matching(/^(?:GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS)$/u, 'a method'));
  const signIn = reader.optional('auth-signin', signInUrl);
  const parameter = reader.optional('auth-signin-redirect-param', matching(/^[\w.-]{1,64}$/u, 'a parameter name'));
  // Without the list, the backend would receive a client's copies of the headers.
  const responseHeaders = reader.strict('auth-response-headers', headerNames) ?? [];
  return (
    url && { ...url, method: method ?? 'GET', signIn: signIn && withReturnUrl(signIn, parameter), responseHeaders }
  );
}

/** Adds the parameter that leads back to the requested page, unless the URL has it. */
function withReturnUrl(url: string, parameter = 'rd'): string {
  const start = url.indexOf('?');
  if (start !== -1 && new URLSearchParams(url.slice(start)).get(parameter)) return url;
  return `${url}${start === -1 ? '?' : '&'}${parameter}=$scheme://$http_host$escaped_request_uri`;
}
