/** Connections and identity headers for requests to extension API servers. */
import type { APIService } from '@naru/api';
import type { TlsMaterial } from '@naru/component';
import { lenientAgent } from '@naru/component/lenient-agent';
import { buildConnector, type Agent } from 'undici';
import { encodeHeader } from '../authentication/header-text.ts';
import type { UserInfo } from '../authentication/authenticator.ts';
import { verifyingConnector } from '../webhook/verifying-connector.ts';
import { remoteServiceOf } from './api-services.ts';

const CONNECT_TIMEOUT_MS = 30_000;

/** The user of the aggregator's own requests, as upstream. */
export const aggregatorUser: UserInfo = { name: 'system:kube-aggregator', groups: ['system:masters'] };

function connectionOf(
  apiService: APIService,
  { cert, key }: TlsMaterial,
): buildConnector.BuildOptions & { servername: string } {
  const { namespace = '', name = '' } = remoteServiceOf(apiService) ?? {};
  const own = cert === undefined || key === undefined ? {} : { cert, key };
  return { servername: `${name}.${namespace}.svc`, timeout: CONNECT_TIMEOUT_MS, allowH2: false, ...own };
}

/** Presents the proxy client certificate, but does not verify the extension API server. */
export function insecureConnectorOf(apiService: APIService, own: TlsMaterial): buildConnector.connector {
  return buildConnector({ ...connectionOf(apiService, own), rejectUnauthorized: false });
}

/** Presents the proxy client certificate, and verifies the extension API server as its APIService says. */
export function connectorOf(apiService: APIService, own: TlsMaterial, now: () => number): buildConnector.connector {
  const { caBundle = '', insecureSkipTLSVerify = false } = apiService.spec ?? {};
  if (insecureSkipTLSVerify) return insecureConnectorOf(apiService, own);
  const connection = connectionOf(apiService, own);
  const ca = Buffer.from(caBundle, 'base64').toString();
  return verifyingConnector({ ca, serverName: connection.servername, now, connection });
}

export function newAgent(connect: buildConnector.connector): Agent {
  return lenientAgent(connect, {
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
