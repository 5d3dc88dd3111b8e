import { GrpcStatusError } from '../../errors.ts';
import { GrpcClient, type CallOptions } from '../../grpc/grpc-client.ts';

/** What a driver may be able to do on nodes. */
type NodeCapability =
  | 'STAGE_UNSTAGE_VOLUME'
  | 'GET_VOLUME_STATS'
  | 'EXPAND_VOLUME'
  | 'VOLUME_CONDITION'
  | 'SINGLE_NODE_MULTI_WRITER'
  | 'VOLUME_MOUNT_GROUP';

interface Capabilities {
  readonly capabilities: readonly { readonly rpc?: { readonly type: NodeCapability } }[];
}

/** What a driver says of the node that it runs on. */
export interface CsiNodeInfo {
  readonly nodeId: string;
  readonly maxVolumesPerNode: number;
  readonly accessibleTopology?: { readonly segments: Readonly<Record<string, string>> };
}

/** gRPC's status codes by number, as Go programs print them. */
const statusNames = (
  'OK Canceled Unknown InvalidArgument DeadlineExceeded NotFound AlreadyExists PermissionDenied ResourceExhausted ' +
  'FailedPrecondition Aborted OutOfRange Unimplemented Internal Unavailable DataLoss Unauthenticated'
).split(' ');
/** After these the operation may still be in progress in the driver (upstream's isFinalError). */
const uncertain = new Set(['Canceled', 'DeadlineExceeded', 'Unavailable', 'ResourceExhausted', 'Aborted']);

/** Whether the driver has said that a call failed for good, so that there is nothing to undo. */
export function isFinalError(error: unknown): boolean {
  return error instanceof GrpcStatusError && !uncertain.has(statusNames[error.status] ?? '');
}

/** The part of a CSI driver that runs on this node. */
export class CsiDriver implements Disposable {
  readonly name: string;
  readonly #client: GrpcClient<'Node'>;
  #capabilities: ReadonlySet<NodeCapability> | undefined;

  constructor(name: string, endpoint: string) {
    this.name = name;
    const path = endpoint.replace(/^unix:(\/\/)?/u, '');
    this.#client = new GrpcClient({ path, proto: 'csi-v1.proto', package: 'csi.v1', peer: `CSI driver ${name}` });
  }

  async call<T>(method: string, request: object = {}, options: CallOptions = {}): Promise<T> {
    try {
      return await this.#client.call<T>('Node', method, request, options);
    } catch (error) {
      if (!(error instanceof GrpcStatusError)) throw error;
      const { status, code, message } = error;
      throw new GrpcStatusError(status, code, `rpc error: code = ${statusNames[status] ?? status} desc = ${message}`);
    }
  }

  /** Asked once: another answer comes with another registration. */
  async hasCapability(capability: NodeCapability): Promise<boolean> {
    this.#capabilities ??= new Set(
      (await this.call<Capabilities>('NodeGetCapabilities')).capabilities.flatMap(({ rpc }) =>
        rpc === undefined ? [] : [rpc.type],
      ),
    );
    return this.#capabilities.has(capability);
  }

  [Symbol.dispose](): void {
    this.#client[Symbol.dispose]();
  }
}
