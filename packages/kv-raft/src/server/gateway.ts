import { isAscii } from 'node:buffer';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import type { SecureContextOptions } from 'node:tls';
import { fastify, type FastifyInstance, type FastifyReply } from 'fastify';
import * as etcd from '@naru/etcd';
import {
  keepParsingWhilePaused,
  messageOf,
  renewServer,
  withoutSchemas,
  type DynamicTls,
  type Logger,
} from '@naru/component';
import { EtcdError } from '@naru/etcd';
import type { AuthGuard, Credentials, CredentialsOf } from './auth-guard.ts';
import { adminOnly, authMethods, encodeAuthResponse } from './auth-methods.ts';
import type { AuthServer } from './auth-server.ts';
import { addBatchRoute } from './batch-route.ts';
import { clusterMethods, type ClusterServer } from './cluster-server.ts';
import { encodeError, toEtcdError } from './gateway-errors.ts';
import { endRpc, endRpcOnClose, startRpcs } from './gateway-metrics.ts';
import type { HealthChecks } from './health.ts';
import { addHealthRoutes } from './health-routes.ts';
import type { KvServer } from './kv-server.ts';
import type { LeaseServer } from './lease-server.ts';
import type { MaintenanceServer } from './maintenance-server.ts';
import type { RpcMetrics } from './rpc-metrics.ts';
import { addStreams, type StreamHandlers } from './streams.ts';
import { CLUSTER_VERSION, ETCD_VERSION } from './version.ts';

/** Allowance for JSON syntax and field names, on top of the base64 size of `--max-request-bytes`. */
const BODY_OVERHEAD_BYTES = 64 * 1024;

const REQUEST_TIMEOUT_MS = 300_000;
/** How many times per request timeout the server checks for expired requests. */
const CHECKS_PER_TIMEOUT = 10;

export interface GatewayOptions extends MonitoringOptions {
  readonly auth: AuthServer;
  readonly guard: AuthGuard;
  readonly credentialsOf: CredentialsOf;
  readonly cluster: ClusterServer;
  readonly kv: KvServer;
  readonly lease: LeaseServer;
  readonly maintenance: MaintenanceServer;
  readonly rpcs: RpcMetrics;
  readonly streams: Omit<StreamHandlers, 'connections' | 'credentialsOf' | 'rpcs'>;
}

export interface MonitoringOptions {
  readonly health: HealthChecks;
  readonly metrics: () => Promise<{ readonly contentType: string; readonly text: string }>;
  readonly requestBytesMax: number;
  /** How long a client may take to send a whole request. Streams are exempt. Default: 5 minutes, as in etcd. */
  readonly requestTimeoutMs?: number | undefined;
  readonly https?: { readonly tls: DynamicTls; readonly requestCert: boolean };
  readonly logger: Logger;
}

/** Creates a server for only `/metrics` and the health endpoints. The caller must call `listen`. */
export function createMetricsServer(options: MonitoringOptions): FastifyInstance {
  const app = newServer(options, new WeakSet());
  addMonitoring(app, options);
  return app;
}

/** Creates a server without routes. The connections in `streams` are exempt from the request timeout. */
function newServer(options: MonitoringOptions, streams: WeakSet<Socket>): FastifyInstance {
  const bodyLimit = Math.ceil((options.requestBytesMax * 4) / 3) + BODY_OVERHEAD_BYTES;
  const { requestTimeoutMs = REQUEST_TIMEOUT_MS } = options;
  const limits = {
    requestTimeout: requestTimeoutMs,
    connectionsCheckingInterval: requestTimeoutMs / CHECKS_PER_TIMEOUT,
  };
  // During shutdown, requests on open connections are still served.
  const base = {
    bodyLimit,
    forceCloseConnections: 'idle',
    return503OnClosing: false,
    schemaController: withoutSchemas,
    requestTimeout: requestTimeoutMs,
    clientErrorHandler(error: NodeJS.ErrnoException, socket: Socket) {
      const isLate = error.code === 'ERR_HTTP_REQUEST_TIMEOUT';
      if (isLate && streams.has(socket)) return;
      const refusal = error.code === 'HPE_HEADER_OVERFLOW' ? '431 Request Header Fields Too Large' : '400 Bad Request';
      // Send nothing on an unused connection: a client that is about to send a request would mistake this for the response.
      if (socket.writable && socket.bytesWritten === 0 && socket.bytesRead > 0)
        socket.write(`HTTP/1.1 ${isLate ? '408 Request Timeout' : refusal}\r\nconnection: close\r\n\r\n`);
      socket.destroySoon();
    },
  } as const;
  const { https } = options;
  const app = https === undefined ? fastify({ ...base, http: limits }) : newSecureServer(base, limits, https);
  app.setNotFoundHandler((_request, reply) => {
    void reply.code(404).type('text/plain; charset=utf-8').send('Not Found\n');
  });
  return app;
}

function newSecureServer(
  base: object,
  limits: object,
  { tls, requestCert }: NonNullable<MonitoringOptions['https']>,
): FastifyInstance {
  const context = (): SecureContextOptions => ({ ...tls.current, minVersion: 'TLSv1.2' });
  // In order of preference: only clients that do not offer HTTP/1.1, such as gRPC clients, get HTTP/2.
  const handshake = { ALPNProtocols: ['http/1.1', 'h2'], requestCert, rejectUnauthorized: requestCert };
  const app = fastify({ ...base, https: { ...limits, ...context(), ...handshake } });
  renewServer(app.server, [tls], context);
  keepParsingWhilePaused(app.server);
  return app;
}

/** Creates the etcd v3 JSON gateway, with etcd 3.4's paths, bodies and errors. The caller must call `listen`. */
export function createGateway(options: GatewayOptions): FastifyInstance {
  const streams = new WeakSet<Socket>();
  const app = newServer(options, streams);
  const { guard, credentialsOf, rpcs } = options;
  startRpcs(app, rpcs, [...authMethods(options.auth), ...clusterMethods(options.cluster)]);
  // Parse every content type as JSON, as etcd does. curl defaults to application/x-www-form-urlencoded.
  app.removeAllContentTypeParsers();
  // fastify caches the lookup only for a named type.
  for (const type of ['application/json', '*'])
    app.addContentTypeParser(type, { parseAs: 'buffer' }, (_request, body, done) => {
      rpcs.bytes.received += body.length;
      try {
        const text = body.toString(isAscii(body as Buffer) ? 'latin1' : 'utf8');
        // An empty body is the empty message.
        done(null, text.trim() === '' ? {} : JSON.parse(text));
      } catch (error) {
        done(jsonError(error), undefined);
      }
    });
  app.setErrorHandler((error, request, reply) => {
    const known = toEtcdError(error, options.logger, request.url);
    endRpc(request, known.grpcCode);
    sendJson(reply.code(known.httpStatus), encodeError(known));
  });
  app.addHook('onRoute', (route) => {
    if (!adminOnly.has(route.url)) return;
    route.preHandler = async (request) => await guard.checkAdmin(credentialsOf(request));
  });
  app.addHook('preHandler', (request, _reply, done) => {
    if (request.method === 'POST') options.cluster.checkLearnerSupports(request.url, request.body);
    done();
  });
  addCalls(app, options);
  addBatchRoute(app, options);
  addStreams(app, { ...options.streams, credentialsOf, rpcs, connections: streams }, options.requestBytesMax);
  addVersion(app);
  addMonitoring(app, options);
  return app;
}

type Call = (body: unknown, credentials: Credentials) => Promise<string> | string;

function addCalls(app: FastifyInstance, options: GatewayOptions): void {
  const { kv, lease, maintenance, credentialsOf, rpcs } = options;
  const grant: Call = async (body, credentials) =>
    etcd.encodeLeaseGrantResponse(await lease.grant(etcd.decodeLeaseGrantRequest(body), credentials));
  const revoke: Call = async (body, credentials) =>
    etcd.encodeHeaderResponse(await lease.revoke(etcd.decodeLeaseRequest(body).id, credentials));
  const timeToLive: Call = async (body, credentials) =>
    etcd.encodeLeaseTimeToLiveResponse(await lease.timeToLive(etcd.decodeLeaseRequest(body), credentials));
  const leases: Call = async () => etcd.encodeLeaseLeasesResponse(await lease.leases());
  const calls: Record<string, Call> = {
    '/v3/kv/range': async (body, credentials) =>
      etcd.encodeRangeResponse(await kv.range(etcd.decodeRangeRequest(body), credentials, 'json')),
    '/v3/kv/put': async (body, credentials) =>
      etcd.encodePutResponse(await kv.put(etcd.decodePutRequest(body), credentials)),
    '/v3/kv/deleterange': async (body, credentials) =>
      etcd.encodeDeleteRangeResponse(await kv.deleteRange(etcd.decodeDeleteRangeRequest(body), credentials, 'json')),
    '/v3/kv/txn': async (body, credentials) =>
      etcd.encodeTxnResponse(await kv.txn(etcd.decodeTxnRequest(body), credentials, 'json')),
    '/v3/kv/compaction': async (body, credentials) =>
      etcd.encodeHeaderResponse(await kv.compact(etcd.decodeCompactionRequest(body), credentials)),
    '/v3/lease/grant': grant,
    '/v3/lease/revoke': revoke,
    '/v3/kv/lease/revoke': revoke,
    '/v3/lease/timetolive': timeToLive,
    '/v3/kv/lease/timetolive': timeToLive,
    '/v3/lease/leases': leases,
    '/v3/kv/lease/leases': leases,
    '/v3/maintenance/status': () => etcd.encodeStatusResponse(maintenance.status()),
    '/v3/maintenance/hash': async (body) => {
      const { header, hash } = await maintenance.hashKv(etcd.decodeHashRequest(body).revision);
      return `{"header":${etcd.encodeHeader(header)},"hash":${hash}}`;
    },
    '/v3/maintenance/alarm': async (body, credentials) =>
      etcd.encodeAlarmResponse(await maintenance.alarm(etcd.decodeAlarmRequest(body), credentials)),
    '/v3/maintenance/transfer-leadership': async (body) =>
      etcd.encodeHeaderResponse(await maintenance.moveLeader(etcd.decodeMoveLeaderRequest(body).targetId)),
    // Defragmentation is a no-op, because compaction already frees the memory.
    '/v3/maintenance/defragment': () => '{}',
  };
  for (const { gateway, run } of authMethods(options.auth))
    calls[gateway] = async (body, credentials) => encodeAuthResponse(await run(body, credentials));
  for (const { gateway, run } of clusterMethods(options.cluster))
    calls[gateway] = async (body) => etcd.encodeMemberChangeResponse(await run(body));
  for (const [path, call] of Object.entries(calls))
    app.post(path, async (request, reply) => {
      const text = await call(request.body ?? {}, credentialsOf(request));
      // Bypass fastify: Node sends the headers and a string body in one write, whereas a Buffer body would take a second.
      reply.hijack();
      const bytes = Buffer.byteLength(text);
      rpcs.bytes.sent += bytes;
      endRpc(request, 'OK');
      reply.raw.writeHead(200, {
        'content-type': 'application/json',
        'content-length': bytes,
        [etcd.BATCH_HEADER]: '1',
      });
      // ASCII is the same in both encodings, and Node copies latin1 without scanning it.
      reply.raw.end(text, bytes === text.length ? 'latin1' : 'utf8');
    });
  app.post('/v3/maintenance/snapshot', async (_request, reply) => {
    endRpcOnClose(reply);
    await reply.header('content-type', 'application/json').send(Readable.from(snapshotLines(maintenance, rpcs)));
    return reply;
  });
}

/** Streams a backup as one JSON line per chunk. */
async function* snapshotLines(maintenance: MaintenanceServer, rpcs: RpcMetrics): AsyncGenerator<string> {
  for await (const { blob, remainingBytes } of maintenance.snapshot()) {
    const remaining = remainingBytes === 0 ? '' : `"remaining_bytes":"${remainingBytes}",`;
    yield rpcs.sending(`{"result":{${remaining}"blob":"${Buffer.from(blob).toString('base64')}"}}\n`);
  }
}

/** Sends a Buffer, because fastify would add a charset for a string, and etcd's content type has none. */
function sendJson(reply: FastifyReply, text: string): void {
  void reply.header('content-type', 'application/json').send(Buffer.from(text));
}

function addVersion(app: FastifyInstance): void {
  app.get('/version', async (_request, reply) => {
    sendJson(reply, `{"etcdserver":"${ETCD_VERSION}","etcdcluster":"${CLUSTER_VERSION}"}`);
    return reply;
  });
}

function addMonitoring(app: FastifyInstance, options: MonitoringOptions): void {
  addHealthRoutes(app, options.health);
  app.get('/metrics', async (_request, reply) => {
    const { contentType, text } = await options.metrics();
    void reply.type(contentType);
    return text;
  });
}

/** Converts a JSON parse error to an EtcdError. A truncated body gets the message of Go's JSON decoder. */
function jsonError(error: unknown): EtcdError {
  const message = messageOf(error);
  const cut = /end of JSON|Unterminated/u.test(message);
  return new EtcdError('invalidRequest', { message: cut ? 'unexpected EOF' : message, cause: error });
}
