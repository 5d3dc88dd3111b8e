import { GrpcClient } from '../../grpc/grpc-client.ts';

type CriService = 'RuntimeService' | 'ImageService';

/** A gRPC client for a CRI runtime's Unix socket. */
export class CriClient extends GrpcClient<CriService> {
  /** @param path the socket's path, without `unix://` */
  constructor(path: string) {
    super({ path, proto: 'cri-v1.proto', package: 'runtime.v1', peer: 'container runtime' });
  }
}
