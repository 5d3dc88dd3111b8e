import { GrpcStatusError } from '../../errors.ts';
import { GrpcClient, type CallOptions } from '../../grpc/grpc-client.ts';

type CriService = 'RuntimeService' | 'ImageService';

/** A gRPC client for a CRI runtime's Unix socket. */
export class CriClient extends GrpcClient<CriService> {
  readonly path: string;

  /** @param endpoint the socket's path, with or without `unix://` */
  constructor(endpoint: string) {
    const path = endpoint.replace(/^unix:\/\//u, '');
    super({ path, proto: 'cri-v1.proto', package: 'runtime.v1', peer: 'container runtime' });
    this.path = path;
  }

  override async call<T>(service: CriService, method: string, request?: object, options?: CallOptions): Promise<T> {
    try {
      return await super.call<T>(service, method, request, options);
    } catch (error) {
      // cri-dockerd passes on Docker's error for an unknown container or sandbox, with the status Unknown instead of NotFound.
      if (error instanceof GrpcStatusError && error.message.includes('No such container'))
        throw new GrpcStatusError(error.status, 'not-found', error.message);
      throw error;
    }
  }
}
