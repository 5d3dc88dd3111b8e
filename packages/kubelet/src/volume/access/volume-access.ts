import { realTime, unlessAborted, type Clock } from '@naru/component';
import { mountsAt, unmountTree } from '@naru/node';
import { OperationQueue } from '../../operation-queue.ts';
import { mountCalls, runCall, type VolumeCalls } from '../calls/volume-calls.ts';
import { CallQueues, type CallOptions } from './call-queues.ts';
import { HelperProcess } from './helper-process.ts';
import { PathLocator } from './path-locator.ts';

/** The mount and unmount commands that run at once. */
const COMMANDS_MAX = 4;
/** The other calls that run at once. It is below a helper's capacity, so only stuck volumes can cause a second helper. */
const CALLS_MAX = 32;
const SLOT_MS = 1000;

interface Identity {
  readonly id: string;
  readonly isExternal: boolean;
}

interface Target extends CallOptions {
  /** The volume's host path. */
  readonly volume: string;
  /** The other paths that the call accesses. A symbolic link or a nested mount may put them on another file system. */
  readonly paths?: readonly string[];
  /** Like `paths`, for those that are not followed if they are symbolic links. */
  readonly entries?: readonly string[];
}

/**
 * The kubelet's only way to the files of users' volumes. A call on an external file system (see `PathLocator`) can block forever,
 * so it runs in a helper process. Other calls run in the kubelet, and a node without external volumes never starts a helper.
 */
export class VolumeAccess implements Disposable {
  readonly locator: PathLocator;
  readonly #clock: Clock;
  readonly #queues: CallQueues;
  readonly #commands: OperationQueue;
  readonly #calls: OperationQueue;
  readonly #stop = new AbortController();
  /** A walk reuses its target, and so does not read the mount table for each directory. */
  readonly #identified = new WeakMap<Target, Identity>();
  #helpers: HelperProcess[] = [];

  constructor({ rootDir, clock }: { readonly rootDir: string; readonly clock: Clock }) {
    this.locator = new PathLocator(rootDir);
    this.#clock = realTime(clock);
    this.#queues = new CallQueues(this.#clock);
    const queue = { slotMs: SLOT_MS, clock: this.#clock, signal: this.#stop.signal };
    this.#commands = new OperationQueue({ ...queue, concurrency: COMMANDS_MAX });
    this.#calls = new OperationQueue({ ...queue, concurrency: CALLS_MAX });
  }

  /** Runs a function of `calls/` after the volume's earlier calls. @throws VolumeStuckError, or the function's error */
  async call<Name extends keyof VolumeCalls>(
    target: Target,
    name: Name,
    ...args: Parameters<VolumeCalls[Name]>
  ): Promise<Awaited<ReturnType<VolumeCalls[Name]>>> {
    const { id, isExternal } = this.#identified.get(target) ?? this.#identify(target);
    this.#identified.set(target, { id, isExternal });
    const run = async (started: () => void): Promise<unknown> => {
      const task = async (): Promise<unknown> =>
        await (isExternal ? this.#helper().call({ name, args }, started) : runCall({ name, args }));
      if (name in mountCalls) return await this.command(task);
      return await (isExternal ? this.#calls.result(task) : task());
    };
    return (await this.#queues.add(id, run, target)) as Awaited<ReturnType<VolumeCalls[Name]>>;
  }

  /** Like `call`, for a task that accesses the volume only through a child process. */
  async callProgram<T>(target: Target, task: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const run = async (started: () => void): Promise<T> =>
      await this.command(async () => {
        started();
        return await task(this.#stop.signal);
      });
    return await this.#queues.add(this.#identify(target).id, run, target);
  }

  /** Runs a task that starts programs one after another. Only a few such tasks run at once. */
  async command<T>(task: () => Promise<T>): Promise<T> {
    // A derived signal, since any number of stuck tasks may listen to it.
    return await this.#commands.result(async () => await unlessAborted(task(), AbortSignal.any([this.#stop.signal])));
  }

  /** See `unmountTree`. It does not wait for the volume's calls, since a dead mount can often still be unmounted. */
  async unmount(path: string): Promise<void> {
    if (mountsAt(path).length > 0) await this.command(async () => await unmountTree(path));
  }

  /** Abandons the commands and the calls on external file systems. */
  [Symbol.dispose](): void {
    this.#stop.abort(new Error('the kubelet is shutting down'));
    for (const helper of this.#helpers) helper.close(this.#stop.signal.reason);
  }

  #identify({ volume, paths = [], entries = [] }: Target): Identity {
    const own = this.locator.locate(volume);
    const other = paths
      .map((path) => this.locator.locate(path))
      .concat(entries.map((path) => this.locator.locateEntry(path)))
      .find(({ isExternal, id }) => isExternal && !(own.isExternal && id.startsWith(own.id)));
    // A dead mount inside a volume does not make the whole volume stuck.
    return other === undefined ? own : { id: other.mountId, isExternal: true };
  }

  #helper(): HelperProcess {
    this.#helpers = this.#helpers.filter(({ isClosed }) => !isClosed);
    const found = this.#helpers.find(({ hasFreeThread }) => hasFreeThread);
    if (found !== undefined) return found;
    const helper = new HelperProcess(this.#clock);
    this.#helpers.push(helper);
    return helper;
  }
}
