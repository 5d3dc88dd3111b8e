import type { Socket } from 'node:net';
import type { GrpcServer, GrpcServerOptions } from './grpc-server.ts';

/** Loads the gRPC server on the first connection, so that a member with only JSON gateway clients never loads it. */
export class LazyGrpcServer implements AsyncDisposable {
  readonly #options: GrpcServerOptions;
  #server: Promise<GrpcServer> | undefined;

  constructor(options: GrpcServerOptions) {
    this.#options = options;
  }

  /** Takes over a connection that starts with the HTTP/2 preface. */
  accept(socket: Socket): void {
    const onError = (): void => void socket.destroy();
    socket.on('error', onError);
    this.#server ??= import('./grpc-server.ts').then((loaded) => new loaded.GrpcServer(this.#options));
    this.#server.then(
      (server) => {
        if (!socket.destroyed) server.accept(socket);
      },
      (error: unknown) => {
        this.#options.logger.error({ err: error }, 'failed to load the gRPC server');
        socket.destroy();
      },
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await (await this.#server)?.[Symbol.asyncDispose]();
  }
}
