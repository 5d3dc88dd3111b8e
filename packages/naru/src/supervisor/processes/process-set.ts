/** The processes of a supervisor, with their logs and the process table. */
import { join } from 'node:path';
import { messageOf, type Logger } from '@naru/component';
import { pause } from '@naru/component/poll';
import { OomKills } from '@naru/node/machine-memory';
import { processCommand, type ComponentCommand, type Prepare } from '../../host/processes/component-command.ts';
import { processStartTime, writeProcessTable, type ProcessRecord } from '../../host/processes/process-table.ts';
import { files } from '../../spec/data-dir-layout.ts';
import type { ProcessSpec, Role } from '../../spec/process-spec.ts';
import { boundLog, logFileOf, prepareLogs, SUPERVISOR_LOG } from '../../state/log-files.ts';
import { COMPACT, CompactProcess } from './compact-process.ts';
import { ManagedProcess, type ProcessStatus } from './managed-process.ts';
import { adoptedHandle, STOP_GRACE_MS, terminate } from './process-handle.ts';
import { sharedPortArgs } from './shared-port.ts';

export interface ProcessSetOptions {
  readonly dataDir: string;
  readonly processes: readonly ProcessSpec[];
  /** The saved --extra-config, which the processes' flags already include. */
  readonly extraConfig?: readonly string[] | undefined;
  readonly command: ComponentCommand;
  readonly env: NodeJS.ProcessEnv;
  readonly logger: Logger;
  /** Returns the hook, if any, to run before each start of a process. */
  readonly prepare?: ((spec: ProcessSpec) => Prepare | undefined) | undefined;
  /** Returns arguments to append, at each start of a process. */
  readonly startArgs?: (spec: ProcessSpec) => readonly string[];
}

const FILE_CHECK_MS = 10_000;

export class ProcessSet {
  readonly options: ProcessSetOptions;
  /** Aborts when the supervision ends. No process is started afterwards, except to stop the pods. */
  readonly signal: AbortSignal;
  readonly #processes: Map<string, ManagedProcess>;
  readonly #compact: CompactProcess;
  #tableWrite: Promise<void> = Promise.resolve();
  /** Whether a write of the process table is queued but has not read the processes' state yet. */
  #isTableOutdated = false;
  #hasTableWriteFailed = false;
  #wake = (): void => undefined;

  constructor(options: ProcessSetOptions, signal: AbortSignal) {
    this.options = options;
    this.signal = signal;
    signal.addEventListener('abort', () => this.#wake());
    const { dataDir, processes, command, env, logger } = options;
    this.#compact = new CompactProcess({
      command: command(COMPACT),
      env,
      cwd: dataDir,
      logFile: this.logFile(COMPACT),
    });
    const oomKills = new OomKills();
    this.#processes = new Map(
      processes.map((spec) => [
        spec.name,
        new ManagedProcess({
          spec,
          command: processCommand(spec, command),
          compact: spec.compact === true ? this.#compact : undefined,
          prepare: options.prepare?.(spec),
          startArgs: () => [...(options.startArgs?.(spec) ?? []), ...sharedPortArgs(spec, this.#processes.values())],
          oomKills,
          env,
          cwd: dataDir,
          logFile: this.logFile(spec.name),
          logger,
          onChange: () => {
            this.#recordProcesses();
            this.#wake();
          },
        }),
      ]),
    );
  }

  get all(): readonly ManagedProcess[] {
    return [...this.#processes.values()];
  }

  statuses(): readonly ProcessStatus[] {
    return this.all.map((each) => each.status());
  }

  get(name: string): ManagedProcess | undefined {
    return this.#processes.get(name);
  }

  withRoles(roles: readonly Role[]): readonly ManagedProcess[] {
    return this.all.filter(({ spec }) => roles.includes(spec.role));
  }

  /** Resolves when a process changes its state, or the signal aborts. Only one caller may wait. */
  async changed(): Promise<void> {
    await new Promise<void>((resolve) => (this.#wake = resolve));
  }

  /**
   * Takes over the processes of an earlier supervisor, and stops those that this one has no use for. That includes a compact process,
   * whose IPC channel closed with its supervisor. Call it before any start.
   */
  async adopt(records: readonly ProcessRecord[]): Promise<void> {
    const surplus: ProcessRecord[] = [];
    for (const record of records) {
      const managed = this.#processes.get(record.name);
      if (managed === undefined || managed.isCompact || managed.pid !== undefined) surplus.push(record);
      else managed.adopt(record);
    }
    await Promise.all(surplus.map(async (each) => await terminate(adoptedHandle(each), STOP_GRACE_MS)));
  }

  /** Stops a process gracefully and forgets it: it no longer counts for the status, readiness or the quorum. Idempotent. */
  async remove(name: string): Promise<void> {
    const removed = this.#processes.get(name);
    await removed?.stop(STOP_GRACE_MS);
    this.#processes.delete(name);
    // A concurrent `restart` may have started it again.
    await removed?.kill();
  }

  /** Resolves once the process table is current. It remains so until the next turn of the event loop. */
  async flushProcessTable(): Promise<void> {
    for (let write; write !== this.#tableWrite; await write) write = this.#tableWrite;
  }

  logFile(name: string): string {
    return logFileOf(this.options.dataDir, name);
  }

  get #logNames(): readonly string[] {
    return [...this.#processes.keys(), COMPACT, SUPERVISOR_LOG];
  }

  async prepareLogs(): Promise<void> {
    await prepareLogs(this.options.dataDir, this.#logNames);
  }

  /** Bounds the logs, and repeats a write of the process table that has failed, as on a full disk. */
  async maintainFiles(): Promise<void> {
    while (!this.signal.aborted) {
      for (const name of this.#logNames) await boundLog(this.logFile(name));
      if (this.#hasTableWriteFailed) this.#recordProcesses();
      await pause(FILE_CHECK_MS, this.signal);
    }
  }

  #recordProcesses(): void {
    if (this.#isTableOutdated) return;
    this.#isTableOutdated = true;
    const path = join(this.options.dataDir, files.processes);
    this.#tableWrite = this.#tableWrite
      .then(async () => {
        this.#isTableOutdated = false;
        const separate = this.all.filter(({ isCompact }) => !isCompact);
        const records = [...separate, { spec: { name: COMPACT }, pids: this.#compact.pids }].flatMap(({ spec, pids }) =>
          pids.map(async (pid) => ({ name: spec.name, pid, startTime: (await processStartTime(pid)) ?? '' })),
        );
        await writeProcessTable(path, await Promise.all(records));
        this.#hasTableWriteFailed = false;
      })
      .catch((error: unknown) => {
        if (!this.#hasTableWriteFailed)
          this.options.logger.error({ reason: messageOf(error) }, 'failed to write the process table');
        this.#hasTableWriteFailed = true;
      });
  }
}
