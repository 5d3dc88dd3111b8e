import { spawn } from 'node:child_process';
import { rmSync, watch, writeFileSync, type FSWatcher } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { messageOf, type Cancel, type Clock, type Logger } from '@naru/component';
import { removeTree } from '@naru/node';
import { RuntimeError } from '../../errors.ts';
import type { Attachment, ContainerEventType, ContainerStatus, LogLimit } from '../../runtime-service.ts';
import { endInput, openInput, readOutput, type AttachmentOptions } from './attachment.ts';
import { TerminalResizer } from './terminal-size.ts';
import { readExit, readJson, readStarted, runScript, writeJson, type ContainerRecord } from './container-record.ts';
import { LogPump } from './log-pump.ts';
import {
  isAlive,
  isSamePidNamespace,
  killLeftovers,
  runsWith,
  signalProcess,
  type ProcessIdentity,
} from './proc-stat.ts';
import { imageDefaults } from './process-images.ts';
import { resolveProgram } from './container-program.ts';
import type { VolumeAccess } from '../../volume/access/volume-access.ts';

const shimPath = fileURLToPath(import.meta.resolve('#kubelet/src/runtime/process/shim.sh'));
/** How long the shim may take to start the program. It forks several times, and the machine may be busy. */
const START_TIMEOUT_MS = 10_000;
/** The debounce delay between a change in the container's directory and reading it. */
const SETTLE_MS = 5;
/** How long the shim may take to write the exit status after the process has exited, and then to drain the output. */
const EXIT_TIMEOUT_MS = 2_000;
/** The polling interval for attach output, in case a file system notification is missed. */
const ATTACH_POLL_MS = 250;
/** The exit code reported when the real one is unknown, as upstream. */
const UNKNOWN_EXIT_CODE = 137;
const START_FAILED_EXIT_CODE = 128;
/** The retry interval while the log is full or cannot be written. */
const LOG_RETRY_MS = 1_000;
const REMOVE_ATTEMPTS_MAX = 10;

interface ProcessContainerOptions {
  readonly dir: string;
  readonly record: ContainerRecord;
  /** PATH for the commands that the shim itself runs. */
  readonly path: string;
  readonly bootId: string;
  readonly access: VolumeAccess;
  /** Finds script(1), which allocates TTYs. Without it, containers get no TTY. */
  readonly findTerminal: () => Promise<string | undefined>;
  readonly logLimit: () => LogLimit | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onEvent: (type: ContainerEventType) => void;
}

interface Exit {
  readonly exitCode: number;
  readonly at: number;
  readonly reason: string;
  readonly message: string;
}

/** One container of the process runtime. Its state is tracked through the files that its shim writes. */
export class ProcessContainer implements Disposable {
  readonly dir: string;
  #record: ContainerRecord;
  readonly #options: ProcessContainerOptions;
  readonly #pump: LogPump;
  readonly #terminal: TerminalResizer;
  #started: { readonly identity: ProcessIdentity; readonly at: number } | undefined;
  #exit: Exit | undefined;
  #goneSince: number | undefined;
  #isSwept = false;
  #isDisposed = false;
  #logEnded = false;
  #watcher: FSWatcher | undefined;
  #cancelCheck: Cancel | undefined;
  #checkDue = 0;
  #waiters: (() => void)[] = [];

  constructor(options: ProcessContainerOptions) {
    this.#options = options;
    this.#record = options.record;
    this.dir = options.dir;
    this.#terminal = new TerminalResizer(join(options.dir, 'tty'), () => !this.isRunning);
    this.#pump = new LogPump({ dir: options.dir, logPath: options.record.logPath, logger: options.logger });
  }

  get record(): ContainerRecord {
    return this.#record;
  }

  /** The container's main process, which is its session leader. */
  get leader(): ProcessIdentity | undefined {
    return this.#started?.identity;
  }

  get isRunning(): boolean {
    return this.#started !== undefined && this.#exit === undefined;
  }

  get hasExited(): boolean {
    return this.#exit !== undefined;
  }

  static load(dir: string, options: Omit<ProcessContainerOptions, 'dir' | 'record'>): ProcessContainer {
    const record = readJson(join(dir, 'container.json')) as ContainerRecord;
    return new ProcessContainer({ ...options, dir, record });
  }

  /** Adopts a container from an earlier kubelet: restores its state from disk, and watches it if it is still running. */
  async adopt(): Promise<void> {
    const { failure, lostAt, bootId } = this.#record;
    this.#started = readStarted(this.dir);
    if (failure !== undefined) this.#exit = startFailure(failure);
    else if (lostAt !== undefined) this.#exit = unknownExit(lostAt);
    else if (bootId !== undefined) {
      await this.#awaitPidFile();
      if (this.#started === undefined) this.#exit = this.#lost();
      else this.#watch();
      this.check();
    }
  }

  /** Waits for the pid file, since the previous kubelet may have died just after spawning the shim. */
  async #awaitPidFile(): Promise<void> {
    const { clock } = this.#options;
    const deadline = clock.monotonic() + START_TIMEOUT_MS;
    while (this.#started === undefined && this.#mayRun) {
      const mayStart = runsWith(this.#shimMark) && clock.monotonic() < deadline;
      this.#started = readStarted(this.dir);
      if (this.#started !== undefined) return;
      if (!mayStart) {
        // The container will be reported as exited, so it must not start later.
        this.#killShim();
        return;
      }
      await clock.sleep(10);
    }
  }

  async start(): Promise<void> {
    if (this.#record.bootId !== undefined)
      throw new RuntimeError('failed-precondition', 'container was already started');
    const { config, env, cwd } = this.#record;
    try {
      const root = join(this.dir, 'root');
      const [program = '', ...rest] = this.#argv();
      const file = await resolveProgram(this.#options.access, program, { root, cwd, path: env['PATH'] ?? '' });
      const terminal = config.tty === true ? await this.#options.findTerminal() : undefined;
      writeFileSync(join(this.dir, 'run'), runScript(this.#record, [file, ...rest]), { mode: 0o600 });
      this.#update({ bootId: this.#options.bootId });
      this.#watch();
      await this.#spawnShim(terminal);
    } catch (error) {
      const failure = { message: messageOf(error), at: this.#options.clock.now() };
      // The shim may only be slow. Kill it, so that the program cannot start after the failure is reported.
      this.#killShim();
      this.#update({ failure });
      this.#exit = startFailure(failure);
      this.#unwatch();
      this.#options.onEvent('CONTAINER_STOPPED_EVENT');
      throw new RuntimeError(
        'start-failed',
        `failed to start container "${config.metadata.name}": ${failure.message}`,
        {
          cause: error,
        },
      );
    }
    this.#options.onEvent('CONTAINER_STARTED_EVENT');
    this.check();
  }

  /** Moves new output to the log, and detects an exit. It is cheap, and runs on directory changes and periodically. */
  check(): void {
    if (this.#started === undefined) return;
    this.#pumpLog();
    if (this.#exit === undefined) this.#checkExit();
  }

  /** See RuntimeService.stopContainer. */
  async stop(timeoutSeconds: number): Promise<void> {
    if (this.#started === undefined || this.#exit !== undefined) return;
    const signal = (this.#record.config.stopSignal ?? 'SIGTERM') as NodeJS.Signals;
    signalProcess(this.#started.identity, timeoutSeconds > 0 ? signal : 'SIGKILL');
    if (await this.#exited(timeoutSeconds * 1000)) return;
    this.#killAll();
    await this.#exited(EXIT_TIMEOUT_MS * 2);
  }

  /** Kills any remaining processes and deletes the container's directory. The log is kept, without the output that has not reached it. */
  async remove(): Promise<void> {
    if (this.isRunning) this.#killAll();
    if (this.#started !== undefined && !this.#logEnded) this.#killShim();
    this[Symbol.dispose]();
    // Delete the record first, so that the next kubelet finishes an interrupted removal.
    rmSync(join(this.dir, 'container.json'), { force: true });
    await removeContainerDir(this.dir);
  }

  /** See RuntimeService.attach. */
  attach(wanted: { readonly stdin: boolean }): Attachment {
    const { config } = this.#record;
    const options: AttachmentOptions = {
      dir: this.dir,
      stdinOnce: config.stdinOnce === true,
      readers: this.#pump.readers,
      advanced: () => this.#scheduleCheck(),
      changed: async () => await this.#changed(ATTACH_POLL_MS),
      isRunning: () => this.isRunning,
    };
    return {
      stdin: wanted.stdin && config.stdin === true ? openInput(options) : undefined,
      output: (stream, signal) => readOutput(stream, signal, options),
      resize: (size) => {
        if (config.tty === true) this.#terminal.resize(size);
      },
    };
  }

  reopenLog(): void {
    this.check();
    this.#pump.reopen();
    this.#scheduleCheck();
  }

  status(): ContainerStatus {
    const { config, id, podSandboxId, createdAt, logPath } = this.#record;
    const exit = this.#exit;
    return {
      id,
      podSandboxId,
      metadata: config.metadata,
      state:
        exit !== undefined
          ? 'CONTAINER_EXITED'
          : this.#started !== undefined
            ? 'CONTAINER_RUNNING'
            : 'CONTAINER_CREATED',
      createdAt,
      startedAt: this.#started?.at ?? 0,
      finishedAt: exit?.at ?? 0,
      exitCode: exit?.exitCode ?? 0,
      image: config.image,
      imageRef: config.image,
      reason: exit?.reason ?? '',
      message: exit?.message ?? '',
      labels: config.labels,
      annotations: config.annotations,
      logPath,
    };
  }

  /** Stops watching the container, which keeps running. */
  [Symbol.dispose](): void {
    this.#isDisposed = true;
    for (const wake of this.#waiters.splice(0)) wake();
    this.#unwatch();
    this.#pump.close();
  }

  #argv(): readonly string[] {
    const { config } = this.#record;
    const { entrypoint } = imageDefaults(config.image);
    const argv = [...(config.command.length > 0 ? config.command : entrypoint), ...config.args];
    if (config.command.length === 0 && entrypoint.length === 0)
      throw new RuntimeError('start-failed', 'no command specified');
    return argv;
  }

  async #spawnShim(terminal = ''): Promise<void> {
    const { clock, path } = this.#options;
    const { stdin } = this.#record.config;
    const argv = [shimPath, this.dir, stdin === true ? 'stdin' : '', terminal];
    const shim = spawn('/bin/sh', argv, {
      detached: true,
      stdio: 'ignore',
      cwd: '/',
      env: Object.fromEntries([['PATH', path], this.#shimMark.split('=', 2)]) as Record<string, string>,
    });
    let failed: string | undefined;
    shim.once('error', (error) => (failed = error.message));
    shim.once('exit', (code) => {
      if (code !== 0) failed ??= `the shim exited with status ${code}`;
      this.#scheduleCheck();
    });
    shim.unref();
    const deadline = clock.monotonic() + START_TIMEOUT_MS;
    for (;;) {
      // Read the exit file first. The pid file is written before it, so a program that exits quickly still counts as started.
      const exit = readExit(this.dir);
      this.#started = readStarted(this.dir);
      if (this.#started !== undefined) return;
      // The shim or the run script failed before the program started.
      if (failed !== undefined || exit !== undefined)
        throw new RuntimeError('start-failed', failed ?? `exit status ${exit?.exitCode}`);
      if (clock.monotonic() > deadline) throw new RuntimeError('start-failed', 'timed out');
      await this.#changed(20);
    }
  }

  /** Waits up to `ms` for the next change in the container's directory. */
  async #changed(ms: number): Promise<void> {
    const woken = new AbortController();
    this.#waiters.push(() => woken.abort());
    await this.#options.clock.sleep(ms, { signal: woken.signal }).catch(() => undefined);
  }

  async #exited(ms: number): Promise<boolean> {
    const { clock } = this.#options;
    const deadline = clock.monotonic() + ms;
    for (;;) {
      this.check();
      if (this.#exit !== undefined) return true;
      if (this.#isDisposed) throw new RuntimeError('unavailable', 'the runtime is closed');
      const left = deadline - clock.monotonic();
      if (left <= 0) return false;
      // Directory changes end the wait early. The timeout covers a shim that was killed and writes nothing.
      await this.#changed(Math.min(left, 500));
    }
  }

  #checkExit(): void {
    const started = this.#started;
    if (started === undefined) return;
    const exit = readExit(this.dir);
    if (exit === undefined && this.#mayRun && isAlive(started.identity)) return;
    if (exit !== undefined && !this.#isSwept) {
      // Kill the remaining processes, as happens when a PID namespace's init exits.
      this.#isSwept = true;
      this.#killAll();
    }
    // The shim writes the exit status and then the `drained` marker. Wait for both, so that the log is complete before the
    // container counts as exited. If neither appears, the shim was killed too.
    const now = this.#options.clock.monotonic();
    this.#goneSince ??= now;
    const mayCome = this.#mayRun && now - this.#goneSince < EXIT_TIMEOUT_MS;
    if (mayCome && (exit === undefined || !this.#logEnded)) this.#scheduleCheck(100);
    else if (exit === undefined) {
      this.#killAll();
      this.#ended(this.#lost());
    } else this.#ended({ ...exit, reason: exit.exitCode === 0 ? 'Completed' : 'Error', message: '' });
  }

  #ended(exit: Exit): void {
    this.#exit = exit;
    this.#options.onEvent('CONTAINER_STOPPED_EVENT');
    for (const wake of this.#waiters.splice(0)) wake();
  }

  /** Whether the recorded pids are still valid, which they are not after a reboot. */
  get #mayRun(): boolean {
    return isSamePidNamespace(this.#record.bootId, this.#options.bootId);
  }

  #killAll(): void {
    if (this.#started === undefined || !this.#mayRun) return;
    killLeftovers(this.#started.identity, `NARU_ROOT=${join(this.dir, 'root')}`);
    if (this.#record.config.stdin === true) endInput(this.dir);
  }

  /** The environment entry that marks the shim, its helpers, and the run script until it execs the program. */
  get #shimMark(): string {
    return `NARU_SHIM=${this.dir}`;
  }

  #killShim(): void {
    if (this.#record.bootId !== undefined && this.#mayRun) killLeftovers(undefined, this.#shimMark);
  }

  #pumpLog(): void {
    if (this.#logEnded) return;
    try {
      const limit = this.#exit === undefined ? this.#options.logLimit() : undefined;
      const result = this.#pump.pump(limit?.bytesMax);
      if (result === 'more') this.#scheduleCheck();
      if (result === 'full') {
        this.#scheduleCheck(LOG_RETRY_MS);
        limit?.onFull(this.#record.id, this.#record.logPath);
      }
      const exit = this.#exit;
      // A shim that was killed never writes the `drained` marker.
      const overdue = exit !== undefined && this.#options.clock.now() - exit.at > EXIT_TIMEOUT_MS;
      if (result === 'ended' || (result === 'idle' && overdue)) {
        if (result === 'idle') this.#killShim();
        this.#logEnded = true;
        this.#unwatch();
        this.#pump.close();
      } else if (exit !== undefined) this.#scheduleCheck(EXIT_TIMEOUT_MS);
    } catch (error) {
      this.#options.logger.error({ err: error, containerId: this.#record.id }, 'failed to write container log');
      // A container that waits for its log causes no directory change.
      if (this.#exit === undefined) this.#scheduleCheck(LOG_RETRY_MS);
    }
  }

  /** Handles a container that vanished without an exit status. The detection time is persisted as its finish time. */
  #lost(): Exit {
    const lostAt = this.#options.clock.now();
    try {
      this.#update({ lostAt });
    } catch (error) {
      this.#options.logger.warn({ err: error, containerId: this.#record.id }, 'failed to record container finish time');
    }
    return unknownExit(lostAt);
  }

  #update(change: Partial<ContainerRecord>): void {
    this.#record = { ...this.#record, ...change };
    writeJson(join(this.dir, 'container.json'), this.#record);
  }

  #watch(): void {
    this.#watcher = watch(this.dir, { persistent: false }, () => this.#scheduleCheck());
    this.#watcher.on('error', () => this.#unwatch());
  }

  #unwatch(): void {
    this.#watcher?.close();
    this.#watcher = undefined;
    this.#cancelCheck?.();
    this.#cancelCheck = undefined;
  }

  #scheduleCheck(ms = SETTLE_MS): void {
    if (this.#isDisposed) return;
    // Keep an earlier pending check, so that continuous output cannot postpone it forever.
    const due = this.#options.clock.monotonic() + ms;
    if (this.#cancelCheck !== undefined && this.#checkDue <= due) return;
    this.#cancelCheck?.();
    this.#checkDue = due;
    this.#cancelCheck = this.#options.clock.after(ms, () => {
      this.#cancelCheck = undefined;
      this.check();
      for (const wake of this.#waiters.splice(0)) wake();
    });
  }
}

function startFailure(failure: { readonly message: string; readonly at: number }): Exit {
  return { exitCode: START_FAILED_EXIT_CODE, at: failure.at, reason: 'StartError', message: failure.message };
}

function unknownExit(at: number): Exit {
  return {
    exitCode: UNKNOWN_EXIT_CODE,
    at,
    reason: 'ContainerStatusUnknown',
    message: 'The container could not be located when the pod was terminated',
  };
}

/** Deletes a container's directory. Retries on ENOTEMPTY, since the shim of a killed program may still be writing files. */
export async function removeContainerDir(dir: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await removeTree(dir);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOTEMPTY' || attempt === REMOVE_ATTEMPTS_MAX) throw error;
    }
  }
}
