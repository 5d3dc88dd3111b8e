import { GrpcStatusError } from '../../errors.ts';
import { GrpcClient } from '../../grpc/grpc-client.ts';

/** The optional capabilities of a CSI driver's Node service. */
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

/** A driver's NodeGetInfo response. */
export interface CsiNodeInfo {
  readonly nodeId: string;
  readonly maxVolumesPerNode: number;
  readonly accessibleTopology?: { readonly segments: Readonly<Record<string, string>> };
}

/** After these statuses, the operation may still be in progress in the driver (upstream's isFinalError). */
const uncertain = new Set(['Canceled', 'DeadlineExceeded', 'Unavailable', 'ResourceExhausted', 'Aborted']);

/** Whether the driver reported a definite failure, so that there is nothing to undo. */
export function isFinalError(error: unknown): boolean {
  return error instanceof GrpcStatusError && !uncertain.has(error.statusName);
}

/** A client for a CSI driver's Node service. */
export class CsiDriver implements Disposable {
  readonly name: string;
  readonly #client: GrpcClient<'Node'>;
  #capabilities: ReadonlySet<NodeCapability> | undefined;

  constructor(name: string, endpoint: string) {
    this.name = name;
    const path = endpoint.replace(/^unix:(\/\/)?/u, '');
    this.#client = new GrpcClient({ path, proto: 'csi-v1.proto', package: 'csi.v1', peer: `CSI driver ${name}` });
  }

  async call<T>(method: string, request: object = {}): Promise<T> {
    try {
      return await this.#client.call<T>('Node', method, request);
    } catch (error) {
      if (!(error instanceof GrpcStatusError)) throw error;
      throw new GrpcStatusError(error.status, error.code, error.goMessage);
    }
  }

  /** Checks a node capability. Capabilities are cached, since a restarted driver registers again and gets a new client. */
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
