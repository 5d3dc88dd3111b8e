import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { backoffMs, type Logger } from '@naru/component';
import type { ProcessSpec } from '../topology.ts';

/**
 * `waiting`: blocked by its `prepare` hook. `exited`: in restart backoff. `killed` and `stopped`: down until `start` is called.
 */
type ProcessState = 'waiting' | 'starting' | 'running' | 'paused' | 'exited' | 'killed' | 'stopped';

export interface ProcessStatus {
  readonly name: string;
  readonly role: string;
  readonly node?: string;
  readonly pid?: number;
  readonly state: ProcessState;
  readonly restarts: number;
  readonly exit?: string;
  readonly startedAt?: string;
}

/** A hook that runs before each start, and calls `onWait` if it delays the start. @returns arguments that replace the spec's */
export type Prepare = (options: {
  readonly signal: AbortSignal;
  readonly onWait: () => void;
}) => Promise<readonly string[]>;

interface ManagedProcessOptions {
  readonly spec: ProcessSpec;
  /** The program and its leading arguments. The spec's arguments are appended. */
  readonly command: readonly string[];
  readonly prepare?: Prepare | undefined;
  readonly env: NodeJS.ProcessEnv;
  readonly cwd: string;
  readonly logFile: string;
  readonly logger: Logger;
  /** Called after every change of state. */
  readonly onChange: () => void;
}

const restartBackoff = { baseMs: 200, maxMs: 10_000 } as const;
/** The restart backoff is reset after a process has run this long. */
const STABLE_MS = 30_000;

/** A supervised process. It is restarted with backoff if it exits unexpectedly, and can be killed, paused or stopped. */
export class ManagedProcess {
  readonly spec: ProcessSpec;
  readonly #options: ManagedProcessOptions;
  #child: ChildProcess | undefined;
  /** The old process during `replace`, while it overlaps with `#child`. */
  #former: ChildProcess | undefined;
  #exited: Promise<void> = Promise.resolve();
  #preparing: Promise<void> | undefined;
  #state: ProcessState = 'stopped';
  #restarts = 0;
  #failures = 0;
  #startedAt = 0;
  #exit: string | undefined;
  #retry = new AbortController();

  constructor(options: ManagedProcessOptions) {
    this.#options = options;
    this.spec = options.spec;
  }

  get state(): ProcessState {
    return this.#state;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  status(): ProcessStatus {
    return {
      name: this.spec.name,
      role: this.spec.role,
      ...(this.spec.node === undefined ? {} : { node: this.spec.node }),
      ...(this.pid === undefined ? {} : { pid: this.pid }),
      state: this.#state,
      restarts: this.#restarts,
      ...(this.#exit === undefined ? {} : { exit: this.#exit }),
      ...(this.#startedAt === 0 ? {} : { startedAt: new Date(this.#startedAt).toISOString() }),
    };
  }

  /** Starts the process unless it is running. Cancels a pending restart backoff. */
  start(): void {
    if (this.#child !== undefined || this.#preparing !== undefined) return;
    this.#retry.abort();
    this.#retry = new AbortController();
    const { prepare } = this.#options;
    if (prepare === undefined) this.#spawn(this.spec.args);
    else
      this.#preparing = this.#prepareAndSpawn(prepare, this.#retry.signal).finally(() => (this.#preparing = undefined));
  }

  async #prepareAndSpawn(prepare: Prepare, signal: AbortSignal): Promise<void> {
    this.#startedAt = Date.now();
    this.#setState('starting');
    const onWait = (): void => {
      if (!signal.aborted) this.#setState('waiting');
    };
    try {
      const args = await prepare({ signal, onWait });
      if (!signal.aborted) this.#spawn(args);
    } catch (error) {
      if (signal.aborted) return;
      this.#exit = (error as Error).message;
      this.#afterExit();
    }
  }

  #spawn(args: readonly string[]): void {
    const log = openSync(this.#options.logFile, 'a');
    const [program = '', ...prefix] = this.#options.command;
    // Use a separate process group, so that Ctrl-C reaches only the supervisor, which then shuts down in order.
    const child = spawn(program, [...prefix, ...args], {
      cwd: this.#options.cwd,
      env: this.#options.env,
      stdio: ['ignore', log, log],
      detached: true,
    });
    closeSync(log);
    this.#child = child;
    this.#startedAt = Date.now();
    this.#setState('starting');
    this.#exited = new Promise((resolve) => {
      const ended = (exit: string): void => {
        if (this.#child !== child) return;
        this.#child = undefined;
        this.#exit = exit;
        resolve();
        this.#afterExit();
      };
      child.once('exit', (code, signal) => ended(signal ?? `exit status ${code}`));
      child.once('error', (error) => ended(error.message));
    });
  }

  /** Called when the process passes its health check. */
  markRunning(): void {
    if (this.#state === 'starting' && this.#child !== undefined) this.#setState('running');
  }

  /** Sends SIGKILL. The process stays down until `start`. */
  async kill(): Promise<void> {
    await this.#end('killed', 'SIGKILL');
  }

  /** Sends SIGTERM, then SIGKILL after `graceMs`. The process stays down until `start`. */
  async stop(graceMs: number): Promise<void> {
    const over = new AbortController();
    const timer = setTimeout(() => this.#child?.kill('SIGKILL'), graceMs);
    over.signal.addEventListener('abort', () => clearTimeout(timer));
    // A paused process would not handle SIGTERM.
    this.#child?.kill('SIGCONT');
    await this.#end('stopped', 'SIGTERM').finally(() => over.abort());
  }

  /** Restarts without downtime: starts a new process, and stops the old one after `overlapMs`. */
  async replace({ overlapMs, graceMs }: { readonly overlapMs: number; readonly graceMs: number }): Promise<void> {
    const former = this.#child;
    if (former === undefined || this.#state !== 'running' || this.#former !== undefined) {
      await this.stop(graceMs);
      this.start();
      return;
    }
    const exited = once(former, 'exit');
    this.#former = former;
    this.#child = undefined;
    this.start();
    const timers = [
      setTimeout(() => former.kill('SIGTERM'), overlapMs),
      setTimeout(() => former.kill('SIGKILL'), overlapMs + graceMs),
    ];
    await exited;
    for (const timer of timers) clearTimeout(timer);
    this.#former = undefined;
  }

  /** Sends SIGSTOP. @returns whether there was a process to pause */
  pause(): boolean {
    if (this.#child?.kill('SIGSTOP') !== true) return false;
    this.#setState('paused');
    return true;
  }

  /** Sends SIGCONT. @returns whether the process was paused */
  resume(): boolean {
    if (this.#state !== 'paused' || this.#child?.kill('SIGCONT') !== true) return false;
    this.#setState('running');
    return true;
  }

  async #end(state: 'killed' | 'stopped', signal: NodeJS.Signals): Promise<void> {
    this.#retry.abort();
    this.#setState(state);
    this.#former?.kill('SIGKILL');
    this.#child?.kill(signal);
    await this.#preparing;
    await this.#exited;
  }

  #afterExit(): void {
    if (this.#state === 'killed' || this.#state === 'stopped') {
      this.#options.onChange();
      return;
    }
    if (Date.now() - this.#startedAt > STABLE_MS) this.#failures = 0;
    const waitMs = backoffMs(this.#failures++, restartBackoff);
    this.#options.logger.warn({ process: this.spec.name, exit: this.#exit, waitMs }, 'process exited, restarting');
    this.#setState('exited');
    delay(waitMs, undefined, { signal: this.#retry.signal }).then(
      () => {
        this.#restarts++;
        this.start();
      },
      () => undefined,
    );
  }

  #setState(state: ProcessState): void {
    this.#state = state;
    this.#options.onChange();
  }
}
