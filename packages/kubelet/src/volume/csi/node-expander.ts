import {
  equalJson,
  namespaceOf,
  persistentVolumeClaims,
  storageOf,
  type PersistentVolumeClaim,
  type Quantity,
} from '@naru/api';
import type { Client, EventNote, EventRecorder } from '@naru/client';
import { messageOf, type Clock } from '@naru/component';
import { GrpcStatusError } from '../../errors.ts';
import {
  awaitsNodeExpansion,
  planExpansion,
  withExpansionFinished,
  withResizeError,
  withResizeState,
  type Expansion,
} from '../../plan/volume-expansion.ts';
import type { ClaimedVolume } from '../claimed-volumes.ts';
import type { MountRequest } from '../volume-plugin.ts';
import type { CsiVolume } from './csi-volume.ts';

/** After these statuses of NodeExpandVolume, the same request cannot succeed. */
const infeasible = new Set(['InvalidArgument', 'OutOfRange', 'NotFound']);

interface NodeExpanderOptions {
  readonly nodeName: string;
  readonly client: Client;
  readonly recorder: Pick<EventRecorder, 'event'>;
  readonly clock: Clock;
}

/** Calls NodeExpandVolume. */
export type Expand = (bytes: number) => Promise<void>;

interface ExpandRequest extends MountRequest {
  readonly volume: CsiVolume;
  /** Resolves with undefined if the driver does not expand volumes on nodes. */
  readonly prepare: () => Promise<Expand | undefined>;
}

/** Expands one volume on this node, for as long as it is staged. */
export class NodeExpander {
  readonly #options: NodeExpanderOptions;
  /** The volume's size on this node. The claim's capacity does not tell, since any node that shares the volume updates it. */
  #size: Quantity | undefined;
  /** The driver cannot expand the volume while it is in use, so only a new mount tries again. */
  #isOfflineOnly = false;
  #hasFailed = false;

  constructor(options: NodeExpanderOptions) {
    this.#options = options;
  }

  /** Expands the published volume if it has grown, and updates its claim. Rejects if that should be retried. */
  async sync(claimed: ClaimedVolume, request: ExpandRequest): Promise<void> {
    const { volume, isRemount, signal } = request;
    const capacity = storageOf(claimed.claim.status?.capacity);
    const sizes = { volume: storageOf(claimed.volume.spec?.capacity), node: (this.#size ??= capacity) };
    const hasGrown = (isRemount ? sizes.node : capacity).compare(sizes.volume) < 0;
    if (!hasGrown && !awaitsNodeExpansion(claimed.claim)) return;
    if (isRemount && (volume.readOnly || this.#isOfflineOnly)) return;
    if (volume.readOnly) {
      const message = `MountVolume.NodeExpandVolume failed for volume "${volume.specName}" requested read-only file system`;
      this.#record(claimed.claim, request, { type: 'Warning', reason: 'FileSystemResizeFailed', message });
      return;
    }
    // The claim was read before the mount, and before the operations of the volume's other pods.
    const { name = '', uid } = claimed.claim.metadata;
    const claim = await this.#options.client.get(persistentVolumeClaims, name, {
      namespace: namespaceOf(request.pod),
      signal,
    });
    const expansion = claim.metadata.uid === uid ? planExpansion(claim, sizes) : undefined;
    if (expansion === undefined) return;
    if (expansion.kind === 'done' || (await this.#expand(claim, expansion, request))) this.#size = expansion.size;
  }

  /** @returns whether this node has nothing more to do for this size */
  async #expand(found: PersistentVolumeClaim, { kind, size }: Expansion, request: ExpandRequest): Promise<boolean> {
    const { nodeName, clock } = this.#options;
    const { driver, specName } = request.volume;
    const isPending = kind === 'pending';
    const expand = await request.prepare();
    if (expand === undefined && !isPending) return true;
    const claim = isPending ? await this.#write(found, withResizeState(found.status, 'NodeResizeInProgress')) : found;
    const failure =
      expand === undefined
        ? { status: '', message: `NodeExpand is not supported by the CSI driver ${driver}` }
        : await expand(size.value()).then(() => undefined, describeFailure);
    if (failure !== undefined) {
      // If the user has asked for another size after a failure, the resizer must get its turn.
      const isOutdated = this.#hasFailed && !storageOf(claim.spec?.resources?.requests).equals(size);
      this.#hasFailed = true;
      const failed = withResizeError(claim.status, failure.message, clock.now());
      const givesUp = isOutdated || infeasible.has(failure.status);
      if (isPending) await this.#write(claim, givesUp ? withResizeState(failed, 'NodeResizeInfeasible') : failed);
      if (failure.status !== 'FailedPrecondition') throw new Error(failure.message);
      this.#isOfflineOnly = true;
      return false;
    }
    this.#hasFailed = this.#isOfflineOnly = false;
    const message = `MountVolume.NodeExpandVolume succeeded for volume "${specName}" ${nodeName}`;
    this.#record(claim, request, { type: 'Normal', reason: 'FileSystemResizeSuccessful', message });
    if (isPending || storageOf(claim.status?.capacity).compare(size) < 0)
      await this.#write(claim, withExpansionFinished(claim.status, size));
    return true;
  }

  /** A conflict fails the attempt, because the resizer may have begun the next expansion. */
  async #write(
    claim: PersistentVolumeClaim,
    status: NonNullable<PersistentVolumeClaim['status']>,
  ): Promise<PersistentVolumeClaim> {
    if (equalJson(status, claim.status)) return claim;
    return await this.#options.client.update(persistentVolumeClaims, { ...claim, status }, { subresource: 'status' });
  }

  #record(claim: PersistentVolumeClaim, { pod }: MountRequest, note: EventNote): void {
    for (const object of [pod, claim]) this.#options.recorder.event(object, note);
  }
}

/** The gRPC status name of a failed NodeExpandVolume call, and upstream's message for it. */
function describeFailure(error: unknown): { readonly status: string; readonly message: string } {
  const status = error instanceof GrpcStatusError ? error.statusName : '';
  const separator = infeasible.has(status) ? ' ' : ' : ';
  return { status, message: `Expander.NodeExpand failed to expand the volume${separator}${messageOf(error)}` };
}
