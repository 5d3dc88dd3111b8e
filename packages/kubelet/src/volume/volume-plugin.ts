/** The interfaces between the volume reconciler and the local and CSI plugins. */
import type { Pod, Stored } from '@naru/api';
import { messageOf } from '@naru/component';
import type { DeviceFacts, MountFacts } from '../plan/volume-operations.ts';
import type { FileSystemUsage } from './file-system-usage.ts';

export interface Mount extends MountFacts {
  /** Idempotent; never deletes the volume's files. */
  unmount(): Promise<void>;
}

export interface Device extends DeviceFacts {
  /** Whether the volume must stay attached to the node while it is staged. */
  readonly isAttachable: boolean;
  /** Idempotent. */
  unstage(): Promise<void>;
}

/**
 * The volumes that are, or may be, mounted and staged. A plugin adds an entry before it acts, so that an operation with an
 * unknown outcome is also undone. At startup it adds the volumes recorded on disk. The reconciler removes an entry after
 * unmounting or unstaging it.
 */
export class ActualState {
  /** Mounts by directory. */
  readonly mounts = new Map<string, Mount>();
  /** Staged volumes by unique name. */
  readonly devices = new Map<string, Device>();
}

export interface MountRequest {
  readonly pod: Stored<Pod>;
  /** Whether the pod is already running with the volume, which means that an earlier kubelet finished setting it up. */
  readonly isRunning: boolean;
  /** Whether this kubelet has already mounted the volume for the pod. */
  readonly isRemount: boolean;
  /** Aborts when the pod no longer needs the volume. */
  readonly signal: AbortSignal;
  readonly warn: (reason: string, message: string) => void;
}

/** Mounts one resolved volume for one pod. */
export interface Mounter {
  /** Identifies the storage across pods, as in a Node's `status.volumesInUse`. */
  readonly uniqueName: string;
  readonly isAttachable: boolean;
  /** Whether the volume is resolved and mounted again periodically, for expansion and for drivers that require republishing. */
  readonly isRefreshed: boolean;
  /** Idempotent. Resolves with the path to give to containers. @throws VolumeError */
  mount(request: MountRequest): Promise<string>;
  /** The usage of the volume that is mounted at `path`; undefined if it is unknown. Never rejects, and does not wait for a slow volume. */
  measure(path: string, warn: MountRequest['warn']): Promise<FileSystemUsage | undefined>;
}

/** Event reasons by the operation that a step's name begins with; the default is FailedMount. */
const reasons: Readonly<Record<string, string>> = {
  MapVolume: 'FailedMapVolume',
  NodeExpandVolume: 'VolumeResizeFailed',
};

/** A failed step of a volume operation. The message, in upstream's format, goes into the pod's event. */
export class VolumeError extends Error {
  override readonly name = 'VolumeError';
  readonly reason: string;

  /**
   * @param step for example `MountVolume.SetUp`
   * @param failed the words that follow the step
   */
  constructor(step: string, volumeName: string, cause: unknown, failed = 'failed') {
    super(`${step} ${failed} for volume "${volumeName}" : ${messageOf(cause)}`, { cause });
    this.reason = reasons[step.slice(0, step.indexOf('.'))] ?? 'FailedMount';
  }
}

/** Runs one step of a volume operation. @throws VolumeError */
export async function runStep<T>(step: string, volumeName: string, run: () => T | Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    throw error instanceof VolumeError ? error : new VolumeError(step, volumeName, error);
  }
}
