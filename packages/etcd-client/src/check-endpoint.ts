import { Client } from 'undici';
import { clientTlsOptions, DynamicTls, timeoutSignal, type TlsMaterial } from '@naru/component';
import { encodeRangeRequest, type EtcdErrorCode } from '@naru/etcd';
import { errorOfText, isHttp2Response, untrustedServerCodes } from './wire-error.ts';

/** The client's TLS settings. `cert` and `key` are the client certificate, for mutual TLS. */
export type EtcdTls = TlsMaterial | DynamicTls;

/** Default timeout for checking one endpoint. */
const CHECK_TIMEOUT_MS = 5000;
/** Maximum response size. The expected response is an empty range or an error. */
const RESPONSE_BYTES_MAX = 64 * 1024;

/** The reason a client cannot use an endpoint. */
export interface EndpointProblem {
  /** `unreachable`, `unavailable` and `learner` may be transient. The others require a configuration change. */
  readonly cause:
    | 'unreachable'
    | 'unavailable'
    | 'learner'
    | 'tls'
    | 'unauthorized'
    | 'certificateUsers'
    | 'grpcOnly'
    | 'noGateway';
  /** One line with the URL, the cause and the remedy. */
  readonly message: string;
}

interface CheckOptions {
  readonly tls?: EtcdTls | undefined;
  /** The key prefix that the client will use. Default `/registry`. */
  readonly prefix?: string | undefined;
  /** Default 5 s. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

const unauthorizedCodes: ReadonlySet<EtcdErrorCode> = new Set(['userEmpty', 'userNotFound', 'permissionDenied']);

const grpcOnly: EndpointProblem = {
  cause: 'grpcOnly',
  message:
    "the port serves only gRPC, and naru needs the JSON gateway. Use the URL in etcd's --listen-client-http-urls",
};

/** Empty for plain HTTP, which need not load the system's CAs. */
export function tlsOptionsFor(url: string, tls: EtcdTls): TlsMaterial {
  return url.startsWith('https:') ? clientTlsOptions(DynamicTls.of(tls).current) : {};
}

/**
 * Checks an endpoint with one linearizable read through its JSON gateway. Resolves within `timeoutMs`, to undefined if the
 * read succeeded. Rejects only with the signal's reason.
 */
export async function checkEndpoint(url: string, options: CheckOptions = {}): Promise<EndpointProblem | undefined> {
  const { tls = {}, prefix = '/registry', timeoutMs = CHECK_TIMEOUT_MS, signal } = options;
  const timeout = timeoutSignal(timeoutMs);
  const stop = signal === undefined ? timeout : AbortSignal.any([timeout, signal]);
  let client: Client | undefined;
  let problem: EndpointProblem | undefined;
  try {
    const connect = { ...tlsOptionsFor(url, tls), signal: stop };
    client = new Client(new URL(url).origin, { connect, maxResponseSize: RESPONSE_BYTES_MAX });
    const { statusCode, body } = await client.request({
      method: 'POST',
      path: '/v3/kv/range',
      headers: { 'content-type': 'application/json', 'grpc-metadata-hasleader': 'true' },
      body: encodeRangeRequest({ key: Buffer.from(`${prefix.replace(/\/$/u, '')}/health`) }),
      signal: stop,
    });
    problem = problemOfResponse(statusCode, await body.text(), prefix);
  } catch (error) {
    signal?.throwIfAborted();
    problem = problemOfFailure(timeout.aborted ? new Error('timed out') : (error as Error), url);
  } finally {
    await client?.destroy();
  }
  return problem === undefined ? undefined : { ...problem, message: `etcd endpoint ${url}: ${problem.message}` };
}

function problemOfResponse(statusCode: number, text: string, prefix: string): EndpointProblem | undefined {
  if (statusCode === 200 && /^\{\s*"header":/u.test(text)) return undefined;
  if (statusCode === 415) return grpcOnly;
  if (text.startsWith('CommonName of client'))
    return {
      cause: 'certificateUsers',
      message:
        "etcd has authentication enabled, and its JSON gateway rejects client certificates as users. Run 'etcdctl auth disable' and restrict access with --client-cert-auth and a CA used only for etcd",
    };
  const { code, message } = errorOfText(text, statusCode);
  if (code === 'notSupportedForLearner')
    return {
      cause: 'learner',
      message: 'the member is a learner. Promote it, or add a voting member to --etcd-servers',
    };
  if (unauthorizedCodes.has(code))
    return {
      cause: 'unauthorized',
      message: `the store has authentication enabled and refuses this client (${message}). On kv-raft, set --client-cert-auth and use an --etcd-certfile whose common name is a user with read and write access to ${prefix}, such as root. On etcd, run 'etcdctl auth disable'`,
    };
  // etcd's gateway is a gRPC client of its own server, and presents the serving certificate as its client certificate.
  if (/\b(?:tls|x509|transport): |connection (?:closed|reset)|broken pipe/u.test(message))
    return {
      cause: 'tls',
      message: `etcd's JSON gateway cannot connect to its own gRPC server (${message}). With --trusted-ca-file, etcd's --cert-file must be signed by that CA and allow client authentication`,
    };
  if (code === 'protocol' && statusCode < 500)
    return {
      cause: 'noGateway',
      message: `there is no etcd JSON gateway (HTTP ${statusCode}). Use a client URL, not a peer or metrics URL, and start etcd with --enable-grpc-gateway; in a --config-file, set enable-grpc-gateway: true`,
    };
  return { cause: 'unavailable', message: `the member cannot serve reads (${message}). Check its log and its quorum` };
}

function problemOfFailure(error: NodeJS.ErrnoException, url: string): EndpointProblem {
  const { code = '' } = error;
  if (isHttp2Response(error)) return grpcOnly;
  if (untrustedServerCodes.has(code))
    return {
      cause: 'tls',
      message: `its certificate is not trusted (${code}). Check --etcd-cafile, and that the certificate is valid for this host`,
    };
  if (/^ERR_SSL_(?=.*ALERT_).*(?:CERTIFICATE|UNKNOWN_CA|HANDSHAKE_FAILURE)/u.test(code))
    return {
      cause: 'tls',
      message: `it requires a trusted client certificate (${code}). Set --etcd-certfile and --etcd-keyfile to one signed by the store's --trusted-ca-file`,
    };
  const isRejected = code === 'UND_ERR_SOCKET' || code === 'ECONNRESET' || code.startsWith('ERR_SSL_');
  const secure = 'Check that the port serves HTTPS, and that the store trusts --etcd-certfile';
  const remedy = url.startsWith('https:') ? secure : 'If the port serves TLS, use https://';
  return {
    cause: 'unreachable',
    message: isRejected
      ? `the connection was closed without a response (${code}). ${remedy}`
      : `cannot be reached (${code === '' ? error.message : code}). Check the URL, and that the member is running`,
  };
}
