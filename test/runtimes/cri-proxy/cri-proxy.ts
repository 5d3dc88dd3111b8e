/** A CRI server that forwards to containerd, and changes the calls in which another runtime differs from it. */
import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import type * as Grpc from '@grpc/grpc-js';
import { messageOf } from '@naru/component';
import { GrpcStatusError } from '../../../packages/kubelet/src/errors.ts';
import { commonOptions, grpcLibrary } from '../../../packages/kubelet/src/grpc/grpc-library.ts';
import { methodsOf } from '../../../packages/kubelet/src/grpc/grpc-service.ts';
import { CriClient } from '../../../packages/kubelet/src/runtime/cri/cri-client.ts';

export const UNKNOWN = 2;
export const UNIMPLEMENTED = 12;

const services = {
  RuntimeService:
    `Version Status RuntimeConfig UpdateRuntimeConfig GetContainerEvents RunPodSandbox StopPodSandbox RemovePodSandbox
    PodSandboxStatus ListPodSandbox CreateContainer StartContainer StopContainer RemoveContainer ListContainers ContainerStatus
    UpdateContainerResources ReopenContainerLog ExecSync Exec Attach PortForward ListContainerStats ListPodSandboxStats`.split(
      /\s+/u,
    ),
  ImageService: ['ListImages', 'ImageStatus', 'PullImage', 'RemoveImage', 'ImageFsInfo'],
};

/** Calls containerd. */
export type Forward = <T extends object = object>(method: string, request: object) => Promise<T>;

export interface Personality extends Disposable {
  /** Replacements by method name. Undefined ends the response without a message. */
  readonly handlers: Readonly<Record<string, (request: never) => Promise<object | undefined>>>;
  /** Changes the error of any call. */
  readonly translateError?: (error: unknown) => unknown;
  /** Drops the state that the runtime keeps only in memory. */
  readonly restart?: () => void;
}

export function forwardTo(client: CriClient): Forward {
  return async (method, request) =>
    await client.call(services.ImageService.includes(method) ? 'ImageService' : 'RuntimeService', method, request);
}

export class CriProxy implements AsyncDisposable {
  readonly #path: string;
  readonly #client: CriClient;
  readonly #personality: Personality;
  readonly #sockets = new Set<Socket>();
  readonly #listener: Server;
  readonly #server = new (grpcLibrary().Server)(commonOptions);
  readonly #injector = this.#server.createConnectionInjector(grpcLibrary().ServerCredentials.createInsecure());

  private constructor(path: string, containerd: string, personality: (forward: Forward) => Personality) {
    this.#path = path;
    this.#client = new CriClient(containerd);
    this.#personality = personality(forwardTo(this.#client));
    this.#listener = createServer((socket) => {
      this.#sockets.add(socket.once('close', () => this.#sockets.delete(socket)));
      this.#injector.injectConnection(socket);
    });
  }

  static async start(
    { path, containerd }: { readonly path: string; readonly containerd: string },
    personality: (forward: Forward) => Personality,
  ): Promise<CriProxy> {
    const proxy = new CriProxy(path, containerd, personality);
    for (const [service, names] of Object.entries(services)) {
      const methodOf = await methodsOf({ proto: 'cri-v1.proto', package: 'runtime.v1', name: service });
      for (const name of names) {
        const method = methodOf(name);
        if (method === undefined) throw new Error(`CRI has no method ${name}`);
        const handle: Grpc.handleServerStreamingCall<object, object> = (call) => void proxy.#respond(name, call);
        proxy.#server.register(
          method.path,
          handle,
          method.response.serialize,
          method.request.deserialize,
          'serverStream',
        );
      }
    }
    await once(proxy.#listener.listen(path), 'listening');
    return proxy;
  }

  /** Restarts the runtime's daemon. Its containers keep running. */
  async restart(): Promise<void> {
    await this.#close();
    this.#personality.restart?.();
    await once(this.#listener.listen(this.#path), 'listening');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#close();
    this.#injector.destroy();
    this.#client[Symbol.dispose]();
    this.#personality[Symbol.dispose]();
  }

  async #close(): Promise<void> {
    const closed = once(this.#listener.close(), 'close');
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  async #respond(name: string, call: Grpc.ServerWritableStream<object, object>): Promise<void> {
    const { handlers, translateError = (error: unknown) => error } = this.#personality;
    const handler = handlers[name] ?? (async (request: object) => await forwardTo(this.#client)(name, request));
    try {
      const answer = await handler(call.request as never);
      if (answer !== undefined) call.write(answer);
      call.end();
    } catch (thrown) {
      const error = translateError(thrown);
      call.emit('error', {
        code: error instanceof GrpcStatusError ? error.status : UNKNOWN,
        details: messageOf(error),
      });
    }
  }
}
