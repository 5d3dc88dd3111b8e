import { GrpcStatusError } from '../../errors.ts';
import { GrpcClient, type CallOptions } from '../../grpc/grpc-client.ts';
import type { KubeletMetrics } from '../../kubelet-metrics.ts';
import { measureCall } from '../runtime-metrics.ts';

type CriService = 'RuntimeService' | 'ImageService';

/** A gRPC client for a CRI runtime's Unix socket. */
export class CriClient extends GrpcClient<CriService> {
  readonly path: string;
  readonly #metrics: KubeletMetrics | undefined;

  /** @param endpoint the socket's path, with or without `unix://` */
  constructor(endpoint: string, metrics?: KubeletMetrics) {
    const path = endpoint.replace(/^unix:\/\//u, '');
    super({ path, proto: 'cri-v1.proto', package: 'runtime.v1', peer: 'container runtime' });
    this.path = path;
    this.#metrics = metrics;
  }

  override async call<T>(service: CriService, method: string, request?: object, options?: CallOptions): Promise<T> {
    try {
      return await measureCall(
        this.#metrics,
        method,
        async () => await super.call<T>(service, method, request, options),
      );
    } catch (error) {
      // cri-dockerd passes on Docker's error for an unknown container or sandbox, with the status Unknown instead of NotFound.
      if (error instanceof GrpcStatusError && error.message.includes('No such container'))
        throw new GrpcStatusError(error.status, 'not-found', error.message);
      throw error;
    }
  }
}
