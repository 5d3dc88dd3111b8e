import type { Pod, Stored, Volume } from '@naru/api';
import { backoffMs, messageOf, type Cancel, type Clock, type Logger } from '@naru/component';
import type { KubeletMetrics } from '../kubelet-metrics.ts';
import { planVolumeOperations, type DesiredVolumeFacts, type VolumeOperation } from '../plan/volume-operations.ts';
import type { FileSystemUsage } from './file-system-usage.ts';
import { measureOperation, pluginOf, volumeStates, type VolumeState } from './volume-metrics.ts';
import {
  VolumeError,
  type ActualState,
  type Device,
  type Mount,
  type Mounter,
  type MountRequest,
} from './volume-plugin.ts';

/** The retry backoff of each operation. The initial delay is upstream's. */
const retry = { baseMs: 500, maxMs: 60_000 };
/** How often a CSI volume is checked for expansion and republished. */
const REFRESH_MS = 30_000;
/** The volumes of one pod whose objects are read from the API at once. */
const RESOLVES_MAX = 16;
/** The operations that one pass starts before it lets the event loop run. */
const STARTS_MAX = 32;

interface VolumeReconcilerOptions {
  readonly actual: ActualState;
  readonly resolve: (pod: Stored<Pod>, volume: Volume, signal: AbortSignal) => Promise<Mounter>;
  /** Called when one of the pod's volumes has been mounted for the first time, or unmounted. */
  readonly onChange: (podUid: string) => void;
  /** Called when the value of `inUse` changes. */
  readonly onInUseChange: () => void;
  readonly warn: (pod: Stored<Pod>, reason: string, message: string) => void;
  readonly metrics?: KubeletMetrics | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

interface DesiredPod {
  pod: Stored<Pod>;
  readonly volumes: Map<string, DesiredVolume>;
  /** The number of its volumes that are being resolved. */
  resolving: number;
  readonly unwanted: AbortController;
}

interface DesiredVolume extends DesiredVolumeFacts {
  readonly owner: DesiredPod;
  readonly source: Volume;
  /** See `MountRequest`. */
  isRunning: boolean;
  uniqueName: string | undefined;
  next: DesiredVolumeFacts['next'];
  mounter?: Mounter;
  /** The host path, set by the first successful mount. A failed refresh does not clear it. */
  path?: string;
  /** The time of the next refresh, on the monotonic clock. */
  refreshAt?: number;
}

/** A pod whose containers have stopped and whose volumes are being unmounted. */
interface Release {
  /** The unique names of the volumes that must also be unstaged before the release completes. */
  readonly devices: ReadonlySet<string | undefined>;
  readonly waiters: PromiseWithResolvers<void>[];
}

type Operation = VolumeOperation<DesiredVolume, Mount, Device>;

function podUidOf(operation: Operation): string | undefined {
  if (operation.type === 'unstage') return undefined;
  return operation.type === 'unmount' ? operation.mount.podUid : operation.volume.podUid;
}

/**
 * Mounts and unmounts claims and CSI volumes in the background. It is level-based: every difference between the desired and the
 * actual state is retried with backoff, even if the pod that caused it no longer exists.
 */
export class VolumeReconciler {
  readonly #options: VolumeReconcilerOptions;
  readonly #desired = new Map<string, DesiredPod>();
  readonly #released = new Map<string, Release>();
  /** The operations in progress, by lock. */
  readonly #running = new Map<string, Operation>();
  /** Backoff state by operation id. */
  readonly #backoff = new Map<string, { readonly failures: number; readonly retryAt: number }>();
  #lastInUse = '';
  /** Whether the last pass reached `STARTS_MAX`, so that another is due at once. */
  #isPassDue = false;
  #cancelTimer: Cancel | undefined;

  constructor(options: VolumeReconcilerOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => this.#reconcile(), { once: true });
    this.#lastInUse = this.inUse.join();
    // Volumes that an earlier kubelet left staged belong to no pod that would trigger a pass.
    if (options.actual.devices.size > 0) this.#cancelTimer = options.clock.after(0, () => this.#reconcile());
  }

  /** The volumes that must stay attached to this node: a Node's `status.volumesInUse`. */
  get inUse(): readonly string[] {
    const wanted = this.#volumes().flatMap(({ mounter }) => mounter ?? []);
    const attachable = [...wanted, ...this.#options.actual.devices.values()].filter((each) => each.isAttachable);
    return [...new Set(attachable.map(({ uniqueName }) => uniqueName))].toSorted();
  }

  /** As upstream, a claim is desired only once it is resolved. */
  get states(): readonly VolumeState[] {
    const desired = this.#volumes().filter(({ uniqueName }) => uniqueName !== undefined);
    const leftOver = [...this.#options.actual.mounts.values()].filter(({ podUid }) => !this.#desired.has(podUid));
    const mounted = [...desired.filter(({ path }) => path !== undefined), ...leftOver];
    return volumeStates(desired.map(pluginOf), mounted.map(pluginOf));
  }

  /** Adds volumes of a pod to the desired state until `release` is called. A volume's source never changes. */
  want(pod: Stored<Pod>, sources: readonly Volume[], { isRunning }: { readonly isRunning: boolean }): void {
    const { uid: podUid } = pod.metadata;
    const owner: DesiredPod = this.#desired.get(podUid) ?? {
      pod,
      volumes: new Map(),
      resolving: 0,
      unwanted: new AbortController(),
    };
    const { volumes } = owner;
    const { size } = volumes;
    owner.pod = pod;
    for (const source of sources) {
      const { name } = source;
      const known = volumes.get(name);
      if (known !== undefined) known.isRunning = isRunning;
      else volumes.set(name, { owner, source, podUid, name, isRunning, uniqueName: undefined, next: 'resolve' });
    }
    if (volumes.size === size) return;
    this.#desired.set(podUid, owner);
    this.#fail(podUid, new Error('the pod needs its volumes again'));
    this.#released.delete(podUid);
    this.#reconcile();
  }

  /** Where a pod's volume is mounted; undefined while it is not. */
  pathOf(podUid: string, name: string): string | undefined {
    return this.#desired.get(podUid)?.volumes.get(name)?.path;
  }

  /** The usage of a pod's volume; undefined if it is not mounted or cannot be measured. */
  async measure(pod: Stored<Pod>, name: string): Promise<FileSystemUsage | undefined> {
    const { mounter, path } = this.#desired.get(pod.metadata.uid)?.volumes.get(name) ?? {};
    if (path === undefined) return undefined;
    return await mounter?.measure(path, (reason, message) =>
      this.#options.warn(pod, reason, `Volume ${name}: ${message}`),
    );
  }

  /**
   * Unmounts the volumes of a pod whose containers have stopped. Rejects if an attempt fails, but retries continue in the
   * background.
   * @param options.unstage also waits until the volumes that no other pod uses are unstaged, and skips pending backoff
   */
  async release(podUid: string, { unstage }: { readonly unstage: boolean }): Promise<void> {
    const mounts = [...this.#options.actual.mounts.values()].filter((each) => each.podUid === podUid);
    const desired = this.#desired.get(podUid);
    const earlier = this.#released.get(podUid);
    if (mounts.length === 0 && desired === undefined && earlier === undefined) return;
    desired?.unwanted.abort(new Error('the pod no longer needs the volume'));
    this.#desired.delete(podUid);
    const names = unstage ? [...mounts, ...(desired?.volumes.values() ?? [])].map(({ uniqueName }) => uniqueName) : [];
    const waiter = Promise.withResolvers<void>();
    this.#released.set(podUid, {
      devices: new Set([...(earlier?.devices ?? []), ...names]),
      waiters: [...(earlier?.waiters ?? []), waiter],
    });
    if (unstage) for (const each of this.#plan()) if (this.#holdsUp(each, podUid)) this.#backoff.delete(each.id);
    this.#reconcile();
    await waiter.promise;
  }

  #volumes(): readonly DesiredVolume[] {
    return [...this.#desired.values()].flatMap(({ volumes }) => [...volumes.values()]);
  }

  #plan(): readonly Operation[] {
    const { mounts, devices } = this.#options.actual;
    return planVolumeOperations({
      desired: this.#volumes(),
      mounts: [...mounts.values()],
      devices: [...devices.values()],
      released: this.#released,
    });
  }

  /** Whether the release of a pod waits for the operation. */
  #holdsUp(operation: Operation, podUid: string): boolean {
    if (operation.type !== 'unstage') return podUidOf(operation) === podUid;
    return this.#released.get(podUid)?.devices.has(operation.device.uniqueName) === true;
  }

  #fail(podUid: string, error: unknown): void {
    for (const { reject } of this.#released.get(podUid)?.waiters.splice(0) ?? []) reject(error);
  }

  /** One pass: starts every operation that is due and whose volume is idle, and schedules the next pass. */
  #reconcile(): void {
    const { clock, signal, onInUseChange } = this.#options;
    this.#cancelTimer?.();
    if (signal.aborted) {
      for (const podUid of this.#released.keys()) this.#fail(podUid, signal.reason);
      return;
    }
    const now = clock.monotonic();
    let nextAt = Infinity;
    for (const volume of this.#volumes()) {
      if (volume.next !== 'nothing' || volume.refreshAt === undefined) continue;
      if (volume.refreshAt <= now) volume.next = 'resolve';
      else nextAt = Math.min(nextAt, volume.refreshAt);
    }
    const operations = this.#plan();
    const ids = new Set(operations.map(({ id }) => id));
    for (const id of this.#backoff.keys()) if (!ids.has(id)) this.#backoff.delete(id);
    let starts = 0;
    for (const operation of operations) {
      const retryAt = this.#backoff.get(operation.id)?.retryAt ?? now;
      if (retryAt > now) nextAt = Math.min(nextAt, retryAt);
      else if (this.#mayStart(operation) && ++starts <= STARTS_MAX) void this.#run(operation);
    }
    this.#isPassDue = starts > STARTS_MAX;
    if (this.#isPassDue) nextAt = now;
    const outstanding = [...operations, ...this.#running.values()];
    for (const [podUid, { waiters }] of this.#released) {
      if (outstanding.some((each) => this.#holdsUp(each, podUid))) continue;
      this.#released.delete(podUid);
      for (const { resolve } of waiters) resolve();
    }
    if (nextAt !== Infinity) this.#cancelTimer = clock.after(nextAt - now, () => this.#reconcile());
    const inUse = this.inUse.join();
    if (inUse === this.#lastInUse) return;
    this.#lastInUse = inUse;
    onInUseChange();
  }

  #mayStart(operation: Operation): boolean {
    if (this.#running.has(operation.lock)) return false;
    return operation.type !== 'resolve' || operation.volume.owner.resolving < RESOLVES_MAX;
  }

  async #run(operation: Operation): Promise<void> {
    this.#running.set(operation.lock, operation);
    try {
      await this.#execute(operation);
    } catch (error) {
      this.#onFailure(operation, error);
    }
    this.#running.delete(operation.lock);
    if (!this.#isPassDue) this.#reconcile();
  }

  async #execute(operation: Operation): Promise<void> {
    const { actual, resolve, onChange, warn, metrics, clock } = this.#options;
    if (operation.type === 'unstage') {
      await measureOperation(
        metrics,
        'unmount_device',
        pluginOf(operation.device),
        async () => await operation.device.unstage(),
      );
      actual.devices.delete(operation.device.uniqueName);
      return;
    }
    if (operation.type === 'unmount') {
      await measureOperation(
        metrics,
        'volume_unmount',
        pluginOf(operation.mount),
        async () => await operation.mount.unmount(),
      );
      actual.mounts.delete(operation.mount.directory);
      onChange(operation.mount.podUid);
      return;
    }
    const { volume } = operation;
    const { pod, unwanted } = volume.owner;
    const signal = AbortSignal.any([unwanted.signal, this.#options.signal]);
    if (operation.type === 'resolve' || volume.mounter === undefined) {
      volume.owner.resolving++;
      const mounter = await resolve(pod, volume.source, signal).finally(() => volume.owner.resolving--);
      volume.mounter = mounter;
      volume.uniqueName = mounter.uniqueName;
      volume.next = 'mount';
      return;
    }
    const isRemount = volume.path !== undefined;
    const { mounter, isRunning } = volume;
    const request: MountRequest = { pod, isRunning, isRemount, signal, warn: (...event) => warn(pod, ...event) };
    volume.path = await measureOperation(
      metrics,
      'volume_mount',
      pluginOf(mounter),
      async () => await mounter.mount(request),
    );
    volume.next = 'nothing';
    if (volume.mounter.isRefreshed) volume.refreshAt = clock.monotonic() + REFRESH_MS;
    if (!isRemount) onChange(volume.podUid);
  }

  #onFailure(operation: Operation, error: unknown): void {
    const { clock, logger, signal, warn } = this.#options;
    if (signal.aborted) return;
    if (operation.type === 'resolve' || operation.type === 'mount') {
      const { pod, unwanted } = operation.volume.owner;
      if (unwanted.signal.aborted) return;
      warn(pod, error instanceof VolumeError ? error.reason : 'FailedMount', messageOf(error));
      // The retry reads the objects again: the user may have corrected them.
      operation.volume.next = 'resolve';
    } else for (const podUid of this.#released.keys()) if (this.#holdsUp(operation, podUid)) this.#fail(podUid, error);
    logger.warn({ operation: operation.id, err: messageOf(error) }, 'volume operation failed, retrying');
    const failures = this.#backoff.get(operation.id)?.failures ?? 0;
    this.#backoff.set(operation.id, {
      failures: failures + 1,
      retryAt: clock.monotonic() + backoffMs(failures, retry),
    });
  }
}
