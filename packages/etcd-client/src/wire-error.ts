import { EtcdError } from '@naru/etcd';

/** Converts a unary (`{error, code, message}`) or streaming (`{error: {grpc_code, message}}`) error body to an EtcdError. */
export function errorOf(value: unknown, statusCode: number): EtcdError {
  let source = (typeof value === 'object' && value !== null ? value : {}) as Record<string, unknown>;
  if (typeof source.error === 'object' && source.error !== null) source = source.error as Record<string, unknown>;
  const code = source.code ?? source.grpc_code;
  const message = source.message ?? source.error;
  if (typeof code !== 'number' || typeof message !== 'string')
    return new EtcdError('protocol', { message: `etcdclient: HTTP ${statusCode} without an etcd error` });
  return EtcdError.fromWire(code, message);
}

/** Like `errorOf`, for a raw body that may not be JSON. */
export function errorOfText(text: string, statusCode: number): EtcdError {
  try {
    return errorOf(JSON.parse(text), statusCode);
  } catch {
    return errorOf(undefined, statusCode);
  }
}

/** An endpoint rejected a request without processing it, or never received it, so even a write can be retried on another endpoint. */
export class EndpointRefusal extends Error {
  override readonly name = 'EndpointRefusal';
}

/** The server does not serve the request's path as JSON. */
export class MissingRoute extends EndpointRefusal {}

/** A response came from another store than the client's. The request has been processed there. */
export class OtherStore extends Error {
  override readonly name = 'OtherStore';

  constructor(url: string, found: bigint, own: bigint | undefined) {
    super(`${url} belongs to another store (cluster ID ${found.toString(16)}, not ${own?.toString(16)})`);
  }
}

/** Returns an EndpointRefusal if the response is from a learner, or from a port without a JSON gateway. */
export function refusalOf(body: Buffer | string, statusCode: number): EndpointRefusal | undefined {
  if (statusCode < 400) return undefined;
  const { code, message } = errorOfText(body.toString(), statusCode);
  if (code === 'notSupportedForLearner') return new EndpointRefusal(message);
  const lacksGateway = code === 'protocol' && (statusCode === 404 || statusCode === 415);
  return lacksGateway ? new MissingRoute(`no JSON gateway (HTTP ${statusCode})`) : undefined;
}

/** Whether an HTTP/1.1 request failed because the server opened with an HTTP/2 frame, as a gRPC-only port does. */
export function isHttp2Response(error: unknown): boolean {
  if (!(error instanceof Error) || error.name !== 'HTTPParserError') return false;
  return (error as { readonly data?: string }).data?.startsWith('\0') === true;
}

/** Errors of a TLS handshake in which the server's certificate was rejected. */
export const untrustedServerCodes: ReadonlySet<string> = new Set([
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'CERT_HAS_EXPIRED',
  'ERR_TLS_CERT_ALTNAME_INVALID',
]);

/** Errors from establishing a connection. Nothing was sent, so even a write can be retried on another endpoint. */
const notConnected: ReadonlySet<string> = new Set([
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'EADDRNOTAVAIL',
  'UND_ERR_CONNECT_TIMEOUT',
  ...untrustedServerCodes,
]);

/** True if the store never processed the request: no connection was established, or the endpoint refuses all requests. */
export function isNotConnected(error: unknown): boolean {
  if (error instanceof EndpointRefusal || isHttp2Response(error)) return true;
  return error instanceof Error && notConnected.has(String((error as NodeJS.ErrnoException).code));
}
