/** TLS options and identity headers for requests to extension API servers. */
import type { ConnectionOptions } from 'node:tls';
import type { APIService } from '@naru/api';
import { trustedAuthorities, type TlsMaterial } from '@naru/component';
import { Agent } from 'undici';
import { encodeHeader } from '../authentication/header-text.ts';
import type { UserInfo } from '../authentication/authenticator.ts';
import { remoteServiceOf } from './api-services.ts';

const CONNECT_TIMEOUT_MS = 30_000;

/** The user of the aggregator's own requests, as upstream. */
export const aggregatorUser: UserInfo = { name: 'system:kube-aggregator', groups: ['system:masters'] };

/** TLS options that verify the extension API server by the APIService's CA bundle and present the proxy client certificate. */
export function tlsOf(apiService: APIService, own: TlsMaterial): ConnectionOptions {
  const { caBundle = '', insecureSkipTLSVerify = false } = apiService.spec ?? {};
  const { namespace = '', name = '' } = remoteServiceOf(apiService) ?? {};
  const { cert, key } = own;
  return {
    servername: `${name}.${namespace}.svc`,
    ...(insecureSkipTLSVerify ? {} : trustedAuthorities(Buffer.from(caBundle, 'base64').toString())),
    rejectUnauthorized: !insecureSkipTLSVerify,
    ...(cert === undefined || key === undefined ? {} : { cert, key }),
  };
}

export function newAgent(tls: ConnectionOptions): Agent {
  return new Agent({
    connect: { ...tls, timeout: CONNECT_TIMEOUT_MS } as NonNullable<Agent.Options['connect']>,
    // Over HTTP/2, undici would join the repeated X-Remote-Group headers into one value.
    allowH2: false,
    headersTimeout: 0,
    bodyTimeout: 0,
  });
}

/** Characters of an extra key that need no escaping in a header name. Capitals are escaped because header names ignore case. */
const tokenCharacter = /^[!#$&'*+\-.^_`|~0-9a-z]$/u;

function escapeHeaderKey(key: string): string {
  return [...Buffer.from(key)]
    .map((byte) => {
      const character = String.fromCharCode(byte);
      return tokenCharacter.test(character) ? character : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
    })
    .join('');
}

/** The X-Remote-* headers that pass the authenticated user to an extension API server. */
export function userHeaders({ name, uid = '', groups, extra }: UserInfo): Record<string, string[]> {
  const headers: Record<string, string[]> = { 'X-Remote-User': [encodeHeader(name)] };
  if (uid !== '') headers['X-Remote-Uid'] = [encodeHeader(uid)];
  if (groups.length > 0) headers['X-Remote-Group'] = groups.map(encodeHeader);
  for (const [key, values] of Object.entries(extra ?? {}))
    headers[`X-Remote-Extra-${escapeHeaderKey(key)}`] = values.map(encodeHeader);
  return headers;
}
