import type { ChildProcess } from 'node:child_process';
import type { ExitMessage, StartMessage, StopMessage } from '@naru/embedded/compact-messages';
import { childHandle, spawnLogged, terminate, type ProcessHandle, type SpawnOptions } from './process-handle.ts';

/** The name of the compact process: in commands, in the process table, and of its log and bundle. */
export const COMPACT = 'compact';

/** How long the process may take to exit once it has no components. */
const EXIT_GRACE_MS = 5000;

interface Instance {
  readonly child: ChildProcess;
  readonly handle: ProcessHandle;
  /** For each component, the function that resolves its `exited`. */
  readonly components: Map<string, (exit: string | Promise<string>) => void>;
}

/**
 * The process that the components of a compact cluster share. It starts with the first component, and exits with the last. A new
 * supervisor never adopts it, so the IPC messages need not be compatible across versions.
 */
export class CompactProcess {
  readonly #options: SpawnOptions;
  #instance: Instance | undefined;

  constructor(options: SpawnOptions) {
    this.#options = options;
  }

  get pids(): readonly number[] {
    const pid = this.#instance?.handle.pid;
    return pid === undefined ? [] : [pid];
  }

  /** Starts a component. On its handle, SIGTERM and SIGINT stop that component; any other signal goes to the whole process. */
  start(component: Omit<StartMessage, 'type'>): ProcessHandle {
    const { child, handle, components } = (this.#instance ??= this.#spawn());
    const { name } = component;
    const { promise: exited, resolve } = Promise.withResolvers<string>();
    // A message is lost only if the process exits, which resolves `exited`.
    const send = (message: StartMessage | StopMessage): boolean =>
      child.connected && child.send(message, () => undefined);
    components.set(name, resolve);
    send({ type: 'start', ...component });
    return {
      pid: handle.pid,
      exited,
      kill: (signal) =>
        signal === 'SIGTERM' || signal === 'SIGINT' ? send({ type: 'stop', name, signal }) : handle.kill(signal),
      unref() {
        child.channel?.unref();
        handle.unref();
      },
    };
  }

  #spawn(): Instance {
    const child = spawnLogged({ ...this.#options, hasIpc: true });
    const instance: Instance = { child, handle: childHandle(child), components: new Map() };
    const { handle, components } = instance;
    child.on('message', ({ name, status }: ExitMessage) => {
      const resolve = components.get(name);
      if (resolve === undefined) return;
      components.delete(name);
      const exit = `exit status ${status}`;
      if (components.size > 0) return resolve(exit);
      this.#instance = undefined;
      resolve(terminate(handle, EXIT_GRACE_MS).then(() => exit));
    });
    void handle.exited.then((exit) => {
      if (this.#instance === instance) this.#instance = undefined;
      for (const resolve of components.values()) resolve(exit);
      components.clear();
    });
    return instance;
  }
}
