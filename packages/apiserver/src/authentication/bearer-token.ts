import { isUtf8 } from 'node:buffer';
import { newUnauthorized } from '@naru/api';
import type { HttpRequest } from '@naru/component/http2';
import { offeredProtocols } from '@naru/component/web-socket';

/** The token of `Authorization: Bearer TOKEN`, or undefined. */
export function bearerToken(request: HttpRequest): string | undefined {
  const header = request.headers.authorization;
  if (header === undefined) return undefined;
  const match = /^bearer +(\S+)/iu.exec(header);
  return match?.[1];
}

const protocolHeader = 'sec-websocket-protocol';
const tokenProtocol = 'base64url.bearer.authorization.k8s.io.';

/**
 * Returns the bearer token in the WebSocket subprotocols, if any. Browsers send it there because they cannot set headers. The
 * token is removed from the request, so that backends never see it.
 * @throws StatusError Unauthorized for a malformed token.
 */
export function takeWebSocketToken(request: Pick<HttpRequest, 'headers' | 'headersDistinct'>): string | undefined {
  const { headers, headersDistinct } = request;
  if (headers[protocolHeader]?.includes(tokenProtocol) !== true || headers.upgrade?.toLowerCase() !== 'websocket')
    return undefined;
  const protocols = offeredProtocols(request);
  const others = protocols.filter((each) => !each.startsWith(tokenProtocol));
  const [encoded, ...more] = protocols.filter((each) => each.startsWith(tokenProtocol));
  const token = Buffer.from(encoded?.slice(tokenProtocol.length) ?? '', 'base64url');
  // The client must offer another subprotocol for the server to select.
  if (more.length > 0 || others.length === 0 || token.length === 0 || !isUtf8(token)) throw newUnauthorized();
  headers[protocolHeader] = others.join(',');
  headersDistinct[protocolHeader] = [others.join(',')];
  return token.toString();
}
