/** Stops the pods of nodes whose kubelets have exited, by running `kubelet --cleanup`. */
import { spawn } from 'node:child_process';
import { closeSync, existsSync, openSync } from 'node:fs';
import { dirname } from 'node:path';
import type { ProcessSpec } from '../topology.ts';
import { processCommand, type ComponentCommand } from './component-command.ts';

/** A cleanup that still runs this long after the pods' deadline hangs, for example on a dead network mount, and is killed. */
const OVERRUN_MS = 60_000;
/** The longest delay of a timer. */
const TIMER_MS_MAX = 2 ** 31 - 1;

interface NodeCleanupOptions {
  readonly command: ComponentCommand;
  readonly env: NodeJS.ProcessEnv;
  /** Receives progress lines. */
  readonly print: (line: string) => void;
}

/** One stop of one or more nodes. */
export class NodeCleanup {
  readonly #options: NodeCleanupOptions;
  /** One for each running cleanup: called when the deadline has changed. */
  readonly #listeners = new Set<() => void>();
  #deadline = Number.POSITIVE_INFINITY;

  constructor(options: NodeCleanupOptions) {
    this.#options = options;
  }

  /** Leaves pods at most `graceMs` from now, also if their stop has begun. */
  shorten(graceMs: number): void {
    this.#deadline = Math.min(this.#deadline, performance.now() + graceMs);
    for (const listener of this.#listeners) listener();
  }

  /** Appends the cleanup's log to `logFile`, if given. @returns what still runs or is mounted, as error messages */
  async run(kubelet: ProcessSpec, logFile?: string): Promise<readonly string[]> {
    const { command, env, print } = this.#options;
    const [program, ...first] = processCommand(kubelet, command);
    const leftMs = (): number => Math.max(0, Math.ceil(this.#deadline - performance.now()));
    const grace = Number.isFinite(leftMs()) ? [`--cleanup-grace-period=${leftMs()}ms`] : [];
    // The data directory may have been deleted.
    const log = logFile === undefined || !existsSync(dirname(logFile)) ? 'ignore' : openSync(logFile, 'a');
    // Detached, so that a Ctrl-C in the terminal does not reach it.
    const child = spawn(program, [...first, ...kubelet.args, '--cleanup', ...grace], {
      env,
      stdio: ['ignore', log, log, 'ipc'],
      detached: true,
    });
    if (log !== 'ignore') closeSync(log);
    const errors: string[] = [];
    child.on('message', ({ progress, error }: { readonly progress?: string; readonly error?: string }) => {
      if (progress !== undefined) print(`  ${kubelet.node}: ${progress}`);
      if (error !== undefined) errors.push(error);
    });
    let timer: NodeJS.Timeout | undefined;
    const limit = (): void => {
      clearTimeout(timer);
      timer = setTimeout(() => child.kill('SIGKILL'), Math.min(leftMs() + OVERRUN_MS, TIMER_MS_MAX));
    };
    const shorten = (): void => {
      limit();
      if (child.connected) child.send({ graceSeconds: leftMs() / 1000 }, () => undefined);
    };
    limit();
    this.#listeners.add(shorten);
    const failure = await new Promise<string | undefined>((resolve) => {
      child.once('error', ({ message }) => resolve(message));
      child.once('close', (code, signal) => resolve(code === 0 ? undefined : (signal ?? `exit status ${code}`)));
    });
    this.#listeners.delete(shorten);
    clearTimeout(timer);
    if (failure !== undefined && errors.length === 0) errors.push(`kubelet --cleanup failed: ${failure}`);
    return errors.map((each) => `${kubelet.node}: ${each}`);
  }
}
