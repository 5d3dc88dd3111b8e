import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { messageOf, type BacklogLimit } from '@naru/component';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { EtcdError, decodeLeaseRequest, encodeLeaseKeepAliveResponse, grpcCodes, isEtcdError } from '@naru/etcd';
import type { AuthGuard, CredentialsOf } from './auth-guard.ts';
import { endRpc, endRpcOnClose } from './gateway-metrics.ts';
import { JsonSplitter } from './json-splitter.ts';
import type { LeaderMonitor } from './leader-monitor.ts';
import type { LeaseServer } from './lease-server.ts';
import type { RpcMetrics } from './rpc-metrics.ts';
import { jsonLines, WatchSession, type WatchSessionOptions } from './watch-session.ts';

export interface StreamHandlers {
  readonly lease: LeaseServer;
  readonly watch: Omit<WatchSessionOptions, 'output' | 'encoding' | 'access'>;
  readonly guard: AuthGuard;
  readonly backlogLimit: BacklogLimit;
  readonly rpcs: RpcMetrics;
  readonly credentialsOf: CredentialsOf;
  readonly leaderMonitor: LeaderMonitor;
  /** Collects the connections that carry a stream, which exempts them from the request timeout. */
  readonly connections: WeakSet<Socket>;
}

/** The HTTP header for the gRPC metadata key `hasleader`. */
const HAS_LEADER_HEADER = 'grpc-metadata-hasleader';

/** Handles one message of a stream. If it returns a promise, the next message waits for it. */
type Receive = (message: unknown) => void | Promise<void>;

/** Adds the bidirectional streaming routes, watch and lease keepalive. They read JSON objects and write JSON lines. */
export function addStreams(app: FastifyInstance, handlers: StreamHandlers, requestBytesMax: number): void {
  const { rpcs } = handlers;
  const input = { bytesMax: requestBytesMax, rpcs };
  void app.register(async (scope) => {
    const open = new Set<ServerResponse>();
    const noteOpen = (reply: FastifyReply): void => {
      const { raw } = reply;
      endRpcOnClose(reply);
      open.add(raw);
      if (raw.socket !== null) handlers.connections.add(raw.socket);
      raw.once('close', () => open.delete(raw));
    };
    // End open streams on shutdown, so that their clients fail over to another member.
    scope.addHook('preClose', (done) => {
      for (const raw of open) raw.end(() => raw.socket?.destroySoon());
      done();
    });
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser('*', (_request, payload, done) => done(null, payload));
    scope.post('/v3/watch', (request, reply) => {
      reply.hijack();
      noteOpen(reply);
      const { raw } = reply;
      const needsLeader = request.headers[HAS_LEADER_HEADER] === 'true';
      if (needsLeader && !handlers.leaderMonitor.hasLeader) return sendError(reply, new EtcdError('noLeader'));
      const fail = (error: EtcdError): void => {
        endRpc(request, error.grpcCode);
        // An error line cannot follow an unfinished line.
        if (session.isMidResponse) raw.destroy();
        else sendError(reply, error);
      };
      const session: WatchSession<string> = new WatchSession({
        ...handlers.watch,
        output: {
          get writable(): boolean {
            return !raw.writableEnded && !raw.destroyed;
          },
          get writableLength(): number {
            return raw.writableLength;
          },
          write: (response) => void raw.write(rpcs.sending(response)),
          fail,
        },
        encoding: jsonLines,
        access: { guard: handlers.guard, credentials: handlers.credentialsOf(request) },
      });
      if (needsLeader)
        raw.once(
          'close',
          handlers.leaderMonitor.add(() => fail(new EtcdError('noLeader'))),
        );
      raw.once('close', handlers.backlogLimit.trackSocket(request.raw.socket));
      raw.on('drain', () => session.drained());
      raw.once('close', () => session[Symbol.dispose]());
      void receive(request, reply, input, (message) => session.receive(message), fail);
    });
    for (const path of ['/v3/lease/keepalive', '/v3/kv/lease/keepalive'])
      scope.post(path, (request, reply) => {
        reply.hijack();
        noteOpen(reply);
        const keepAlive: Receive = async (message) => {
          const response = await handlers.lease.keepAlive(decodeLeaseRequest(message).id);
          reply.raw.write(rpcs.sending(`{"result":${encodeLeaseKeepAliveResponse(response)}}\n`));
        };
        void receive(request, reply, input, keepAlive).then(() => reply.raw.end());
      });
  });
}

/** Passes each request message to `handle`. An error ends the stream and is sent as its last line. Never rejects. */
async function receive(
  request: FastifyRequest,
  reply: FastifyReply,
  { bytesMax, rpcs }: { readonly bytesMax: number; readonly rpcs: RpcMetrics },
  handle: Receive,
  fail = (error: EtcdError): void => sendError(reply, error),
): Promise<void> {
  const { raw } = reply;
  raw.setHeader('content-type', 'application/json');
  raw.on('error', () => raw.destroy());
  const splitter = new JsonSplitter(bytesMax);
  try {
    for await (const chunk of request.raw as AsyncIterable<Buffer>) {
      rpcs.bytes.received += chunk.length;
      for (const text of splitter.push(chunk)) await handle(JSON.parse(text));
    }
    if (!splitter.idle) throw new SyntaxError('unexpected EOF');
  } catch (error) {
    if (raw.destroyed) return;
    const known = isEtcdError(error) ? error : new EtcdError('invalidRequest', { message: messageOf(error) });
    fail(known);
  }
}

/** Ends a stream with the error as its last line. */
function sendError({ request, raw }: FastifyReply, error: EtcdError): void {
  endRpc(request, error.grpcCode);
  if (!raw.headersSent) raw.statusCode = error.httpStatus;
  raw.end(encodeStreamError(error));
}

function encodeStreamError(error: EtcdError): string {
  return `{"error":{"grpc_code":${grpcCodes[error.grpcCode]},"http_code":${error.httpStatus},"message":${JSON.stringify(
    error.message,
  )},"http_status":${JSON.stringify(httpStatusTexts[error.httpStatus] ?? '')}}}\n`;
}

const httpStatusTexts: Readonly<Record<number, string>> = {
  400: 'Bad Request',
  401: 'Unauthorized',
  403: 'Forbidden',
  404: 'Not Found',
  408: 'Request Timeout',
  412: 'Precondition Failed',
  429: 'Too Many Requests',
  500: 'Internal Server Error',
  503: 'Service Unavailable',
};
