import { setTimeout as delay } from 'node:timers/promises';
import { backoffMs, type Logger } from '@naru/component';
import { until } from '@naru/component/poll';
import type { OomKills } from '@naru/node/machine-memory';
import { RefusedError } from '../../base/errors.ts';
import type { Prepare } from '../../host/processes/component-command.ts';
import { isPaused, type ProcessRecord } from '../../host/processes/process-table.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import { logSize, readLastError } from '../../state/log-files.ts';
import type { CompactProcess } from './compact-process.ts';
import { adoptedHandle, childHandle, spawnLogged, terminate, type ProcessHandle } from './process-handle.ts';

/**
 * `waiting`: blocked by its `prepare` hook. `exited`: in restart backoff. `killed` and `stopped`: down until `start` is called.
 */
type ProcessState = 'waiting' | 'starting' | 'running' | 'paused' | 'exited' | 'killed' | 'stopped';

export interface ProcessStatus {
  readonly name: string;
  readonly role: string;
  readonly node?: string;
  readonly pid?: number;
  /** Set if `pid` is the compact process, which other components share. */
  readonly compact?: true;
  readonly state: ProcessState;
  readonly restarts: number;
  readonly exit?: string;
  /** When the kernel last killed the process for lack of memory. */
  readonly oomKilledAt?: string;
  /** In the state `waiting`: why, as words that follow the process's name. */
  readonly reason?: string;
  readonly startedAt?: string;
}

interface ManagedProcessOptions {
  readonly spec: ProcessSpec;
  /** The program and its leading arguments. The spec's arguments are appended. */
  readonly command: readonly string[];
  /** If set, the component runs in this process, and `command` is unused. */
  readonly compact?: CompactProcess | undefined;
  readonly prepare?: Prepare | undefined;
  /** Returns arguments to append, at each start. */
  readonly startArgs?: () => readonly string[];
  readonly oomKills?: OomKills;
  readonly env: NodeJS.ProcessEnv;
  readonly cwd: string;
  readonly logFile: string;
  readonly logger: Logger;
  /** Called after every change of state. */
  readonly onChange: () => void;
}

export interface Replacement {
  /** Polled until the new process is ready. */
  readonly isReady: (pid: number) => Promise<boolean>;
  readonly timeoutMs: number;
  /** How long the old process may take to exit. */
  readonly graceMs: number;
}

/** The exit of a process that the kernel has killed for lack of memory. */
export const OOM_EXIT = 'out of memory';
const READY_POLL_MS = 100;
const restartBackoff = { baseMs: 200, maxMs: 10_000 } as const;
/** The restart backoff is reset after a process has run this long. */
const STABLE_MS = 30_000;

/** A supervised process. It is restarted with backoff if it exits unexpectedly, and can be killed, paused or stopped. */
export class ManagedProcess {
  readonly spec: ProcessSpec;
  readonly #options: ManagedProcessOptions;
  #child: ProcessHandle | undefined;
  /** During `overlap`: the new process until it is ready, then the old one until it has exited. */
  #other: ProcessHandle | undefined;
  #exited: Promise<void> = Promise.resolve();
  #preparing: Promise<void> | undefined;
  #state: ProcessState = 'stopped';
  #restarts = 0;
  #failures = 0;
  #startedAt = 0;
  #exit: string | undefined;
  #oomKilledAt: string | undefined;
  #reason = '';
  #retry = new AbortController();
  /** The size of the log when the process was last started on request, or became healthy. */
  #logOffset = 0;

  constructor(options: ManagedProcessOptions) {
    this.#options = options;
    this.spec = options.spec;
  }

  get state(): ProcessState {
    return this.#state;
  }

  get isCompact(): boolean {
    return this.#options.compact !== undefined;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /** Includes the other process during `overlap`. */
  get pids(): readonly number[] {
    return [this.#child, this.#other].flatMap((each) => each?.pid ?? []);
  }

  status(): ProcessStatus {
    return {
      name: this.spec.name,
      role: this.spec.role,
      ...(this.spec.node === undefined ? {} : { node: this.spec.node }),
      ...(this.pid === undefined ? {} : { pid: this.pid }),
      ...(this.isCompact ? { compact: true } : {}),
      state: this.#state,
      restarts: this.#restarts,
      ...(this.#exit === undefined ? {} : { exit: this.#exit }),
      ...(this.#oomKilledAt === undefined ? {} : { oomKilledAt: this.#oomKilledAt }),
      ...(this.#state === 'waiting' ? { reason: this.#reason } : {}),
      ...(this.#startedAt === 0 ? {} : { startedAt: new Date(this.#startedAt).toISOString() }),
    };
  }

  /** The last error that the process has logged since it was started or became healthy. */
  async lastError(): Promise<string | undefined> {
    return await readLastError(this.#options.logFile, this.#logOffset);
  }

  /** Starts the process unless it is running. Cancels a pending restart backoff. */
  start(prepare = this.#options.prepare): void {
    if (this.#child !== undefined || this.#preparing !== undefined) return;
    this.#retry.abort();
    this.#retry = new AbortController();
    if (this.#state !== 'exited') {
      this.#exit = undefined;
      this.#logOffset = logSize(this.#options.logFile);
    }
    if (prepare === undefined) this.#follow(this.#spawn(this.spec.args), 'starting');
    else
      this.#preparing = this.#prepareAndSpawn(prepare, this.#retry.signal).finally(() => (this.#preparing = undefined));
  }

  /** Supervises a process that an earlier supervisor started. It is assumed to be healthy, since its flags may differ from the spec. */
  adopt(record: ProcessRecord): void {
    this.#follow(adoptedHandle(record), isPaused(record.pid) ? 'paused' : 'running');
  }

  /** Stops supervising, and leaves the process running. */
  abandon(): void {
    this.#retry.abort();
    this.#state = 'stopped';
    for (const each of [this.#child, this.#other]) each?.unref();
  }

  async #prepareAndSpawn(prepare: Prepare, signal: AbortSignal): Promise<void> {
    this.#startedAt = Date.now();
    this.#setState('starting');
    const onWait = (reason: string): void => {
      this.#reason = reason;
      if (!signal.aborted && this.#state !== 'waiting') this.#setState('waiting');
    };
    try {
      const args = await prepare({ signal, onWait });
      if (!signal.aborted) this.#follow(this.#spawn(args), 'starting');
    } catch (error) {
      if (signal.aborted) return;
      this.#exit = (error as Error).message;
      this.#afterExit();
    }
  }

  #spawn(ownArgs: readonly string[]): ProcessHandle {
    const args = [...ownArgs, ...(this.#options.startArgs?.() ?? [])];
    const { spec, compact, command, env, cwd, logFile } = this.#options;
    if (compact !== undefined) return compact.start({ name: spec.name, package: spec.package, args, logFile });
    return childHandle(spawnLogged({ command: [...command, ...args], env, cwd, logFile }));
  }

  #follow(child: ProcessHandle, state: ProcessState): void {
    this.#child = child;
    this.#startedAt = Date.now();
    this.#setState(state);
    this.#exited = child.exited.then((exit) => {
      if (this.#child !== child) return;
      this.#child = undefined;
      const isUnexpectedKill = exit === 'SIGKILL' && this.#state !== 'killed' && this.#state !== 'stopped';
      const isOom = isUnexpectedKill && this.#options.oomKills?.explains(child.pid ?? 0) === true;
      if (isOom) this.#oomKilledAt = new Date().toISOString();
      this.#exit = isOom ? OOM_EXIT : exit;
      this.#afterExit();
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

  /** Sends `signal`, then SIGKILL after `graceMs`. The process stays down until `start`. */
  async stop(graceMs: number, signal: 'SIGTERM' | 'SIGINT' = 'SIGTERM'): Promise<void> {
    const timer = setTimeout(() => this.#child?.kill('SIGKILL'), graceMs);
    // A paused process would not handle SIGTERM.
    this.#child?.kill('SIGCONT');
    await this.#end('stopped', signal).finally(() => clearTimeout(timer));
  }

  /** Waits for the process that is being started. It stays supervised if it fails. @returns the failure, if any */
  async waitUntilReady({
    isReady,
    timeoutMs,
  }: Pick<Replacement, 'isReady' | 'timeoutMs'>): Promise<string | undefined> {
    const { signal } = this.#retry;
    let failure: string | undefined;
    const isOver = async (): Promise<boolean> => {
      const { pid } = this;
      if (pid !== undefined && (await isReady(pid)) && this.pid === pid) this.markRunning();
      else if (signal.aborted || this.#state === 'exited') failure = this.#exit ?? this.#state;
      else return false;
      return true;
    };
    if (await until(isOver, timeoutMs, { intervalMs: READY_POLL_MS })) return failure;
    return this.#state === 'waiting' ? `it ${this.#reason}` : 'timed out';
  }

  /**
   * Restarts without downtime: starts a new process with `extraArgs`, and stops the old one once the new one is ready. If it does not
   * become ready, the old one stays.
   * @returns the failure, if any
   * @throws RefusedError if the new process would have to wait
   */
  async overlap(
    { isReady, timeoutMs, graceMs }: Replacement,
    extraArgs: readonly string[] = [],
  ): Promise<string | undefined> {
    const onWait = (reason: string): never => {
      throw new RefusedError(`${this.spec.name} keeps running, because its successor ${reason}`);
    };
    const { prepare } = this.#options;
    const args = prepare === undefined ? this.spec.args : await prepare({ signal: this.#retry.signal, onWait });
    const former = this.#child;
    if (former === undefined || this.#other !== undefined)
      return former === undefined ? this.#state : 'already restarting';
    const successor = this.#spawn([...args, ...extraArgs]);
    this.#setOther(successor);
    let failure: string | undefined;
    void successor.exited.then((exit) => (failure ??= exit));
    const isOver = async (): Promise<boolean> => {
      const ready = successor.pid !== undefined && (await isReady(successor.pid));
      if (this.#child !== former) failure ??= 'the old process exited';
      if (this.#state === 'stopped' || this.#state === 'killed') failure ??= this.#state;
      return ready || failure !== undefined;
    };
    if (!(await until(isOver, timeoutMs, { intervalMs: READY_POLL_MS }))) failure ??= 'timed out';
    const result = failure;
    const leaving = result === undefined ? former : successor;
    if (result === undefined) this.#follow(successor, 'running');
    this.#setOther(leaving);
    await terminate(leaving, graceMs);
    this.#setOther(undefined);
    return result;
  }

  #setOther(other: ProcessHandle | undefined): void {
    this.#other = other;
    this.#options.onChange();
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
    const other = this.#other;
    other?.kill('SIGKILL');
    this.#child?.kill(signal);
    await this.#preparing;
    await Promise.all([this.#exited, other?.exited]);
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
    if (state === 'running') this.#logOffset = logSize(this.#options.logFile);
    this.#state = state;
    this.#options.onChange();
  }
}
