import assert from 'node:assert/strict';
import { once } from 'node:events';
import {
  createLogger,
  openLog,
  parseProgramFlags,
  StopRequest,
  UsageError,
  type Component,
  type Environment,
  type FlagTable,
  type MainOptions,
} from '@naru/component';
import type { ExitMessage, StartMessage, StopMessage } from './messages.ts';

/** The programs by package name. */
export type Programs = Readonly<Record<string, MainOptions<FlagTable>>>;

interface Hosted {
  readonly package: string;
  readonly stop: AbortController;
  readonly exited: Promise<void>;
}

/** These packages stop after their clients, in this order. */
const servers: readonly string[] = ['apiserver', 'kv-raft'];

/**
 * Runs components in this process, each with its own flags and log. A component that fails to start exits alone. One that fails later
 * fails the host, because only the end of the process reliably releases its ports and files.
 */
export class ComponentHost implements Component {
  readonly #programs: Programs;
  readonly #environment: Environment;
  readonly #onExit: (message: ExitMessage) => void;
  readonly #hosted = new Map<string, Hosted>();
  /** Never closed: a late log line of a stopped component must not reach a file that has reused the descriptor. */
  readonly #logs = new Map<string, number>();
  readonly #failure = Promise.withResolvers<never>();
  readonly failed = this.#failure.promise;
  #isClosing = false;

  constructor(programs: Programs, environment: Environment, onExit: (message: ExitMessage) => void) {
    this.#programs = programs;
    this.#environment = environment;
    this.#onExit = onExit;
  }

  start(message: StartMessage): void {
    if (this.#isClosing) return;
    const { name } = message;
    assert(!this.#hosted.has(name), 'a component runs only once');
    const stop = new AbortController();
    const exited = this.#run(message, stop.signal).then(
      (status) => {
        stop.abort();
        this.#hosted.delete(name);
        if (!this.#isClosing) this.#onExit({ name, status });
      },
      (cause: unknown) => this.#failure.reject(new Error(`${name} failed`, { cause })),
    );
    this.#hosted.set(name, { package: message.package, stop, exited });
  }

  stop({ name, signal }: Omit<StopMessage, 'type'>): void {
    this.#hosted.get(name)?.stop.abort(new StopRequest(signal));
  }

  /** Stops all components. Their exits are not reported, since the process is about to exit. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosing = true;
    for (let rank = -1; rank < servers.length; rank++) {
      const stage = [...this.#hosted].filter(([, each]) => servers.indexOf(each.package) === rank);
      for (const [name] of stage) this.stop({ name, signal: 'SIGTERM' });
      await Promise.race([this.failed, Promise.all(stage.map(async ([, { exited }]) => await exited))]);
    }
  }

  /** @returns the exit status */
  async #run({ package: name, args, logFile }: StartMessage, signal: AbortSignal): Promise<number> {
    const program = this.#programs[name];
    assert(program !== undefined, 'the package is a component');
    const fd = this.#logs.get(logFile) ?? openLog(logFile);
    if (fd !== undefined) this.#logs.set(logFile, fd);
    const logger = createLogger({ name: program.name, ...(fd === undefined ? {} : { fd }) });
    const stopped = once(signal, 'abort');
    let component: Component;
    try {
      const { values, given, level } = parseProgramFlags(program, args);
      logger.level = level;
      component = await program.start(values, { ...this.#environment, logger, signal }, given);
    } catch (error) {
      if (signal.aborted && error === signal.reason) return 0;
      logger.fatal(error instanceof UsageError ? { reason: error.message } : { err: error }, 'failed to start');
      return error instanceof UsageError ? 2 : 1;
    }
    await Promise.race([stopped, component.failed ?? stopped, component.ended ?? stopped]);
    await component[Symbol.asyncDispose]();
    logger.info('stopped');
    return 0;
  }
}
