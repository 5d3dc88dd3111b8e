import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import type * as Grpc from '@grpc/grpc-js';
import { messageOf } from '@naru/component';
import { GrpcStatusError } from '../errors.ts';
import { commonOptions, grpcLibrary } from './grpc-library.ts';
import { methodsOf, type GrpcService } from './grpc-service.ts';

type Request = Record<string, unknown>;
type Answer = object | AsyncIterable<object>;

/** A streaming method returns an async iterable. A thrown error becomes the status Unknown, unless it is a GrpcStatusError. */
type Handler = (request: Request) => Answer | Promise<Answer>;

/** Serves one gRPC service on a Unix socket. grpc-js is loaded at the first connection: most nodes have no device plugin. */
export class GrpcServer implements AsyncDisposable {
  readonly #listener = createServer((socket) => this.#accept(socket));
  readonly #sockets = new Set<Socket>();
  readonly #register: (server: Grpc.Server) => void;
  #injector: Grpc.ConnectionInjector | undefined;

  private constructor(register: (server: Grpc.Server) => void) {
    this.#register = register;
  }

  /** Replaces an existing socket at `path`. `handlers` is keyed by method name. */
  static async listen(
    path: string,
    service: GrpcService,
    handlers: Readonly<Record<string, Handler>>,
  ): Promise<GrpcServer> {
    const methodOf = await methodsOf(service);
    const server = new GrpcServer((grpcServer) => {
      for (const [name, handler] of Object.entries(handlers)) {
        const method = methodOf(name);
        if (method === undefined) continue;
        const handle: Grpc.handleServerStreamingCall<Request, object> = (call) => void respond(call, handler);
        // On the wire, a unary response is a stream of one message.
        grpcServer.register(method.path, handle, method.response.serialize, method.request.deserialize, 'serverStream');
      }
    });
    rmSync(path, { force: true });
    await once(server.#listener.listen(path), 'listening');
    return server;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = once(this.#listener.close(), 'close');
    for (const socket of this.#sockets) socket.destroy();
    this.#injector?.destroy();
    await closed;
  }

  #accept(socket: Socket): void {
    this.#sockets.add(socket.once('close', () => this.#sockets.delete(socket)));
    if (this.#injector === undefined) {
      const grpc = grpcLibrary();
      const server = new grpc.Server(commonOptions);
      this.#register(server);
      this.#injector = server.createConnectionInjector(grpc.ServerCredentials.createInsecure());
    }
    this.#injector.injectConnection(socket);
  }
}

async function respond(call: Grpc.ServerWritableStream<Request, object>, handler: Handler): Promise<void> {
  try {
    const answer = await handler(call.request);
    for await (const message of Symbol.asyncIterator in answer ? answer : [answer]) {
      if (call.cancelled) return;
      call.write(message);
    }
    call.end();
  } catch (error) {
    call.emit(
      'error',
      Object.assign(new Error(messageOf(error)), error instanceof GrpcStatusError && { code: error.status }),
    );
  }
}
