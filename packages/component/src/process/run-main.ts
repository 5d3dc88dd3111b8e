import { collectStartupGarbage } from './collect-garbage.ts';
import { systemEnvironment, type Environment } from './environment.ts';
import { createLogger, logLevels, type Logger, type LogLevel } from './logger.ts';
import { setV8Flags } from './v8-flags.ts';
import {
  flagValues,
  givenFlags,
  helpText,
  UsageError,
  type FlagTable,
  type FlagValues,
  type GivenFlags,
} from './flags.ts';

/** The handle of a running component, as `runMain` needs it. */
export interface Component extends AsyncDisposable {
  /** Rejects on a fatal error, and never resolves. Omit it if the component cannot fail on its own. */
  readonly failed?: Promise<never>;
  /**
   * Resolves when the component has finished its work, which starts a graceful shutdown. Omit it if the component runs forever.
   */
  readonly ended?: Promise<void>;
  /** How long the component keeps serving after a stop signal. It is added to the shutdown timeout. Default 0. */
  readonly stopDelayMs?: number;
}

export interface MainOptions<T extends FlagTable> {
  /** The process's name in logs and `--help`, such as `kube-scheduler`. */
  readonly name: string;
  readonly description: string;
  readonly flags: T;
  /** Flags of the upstream program that are not implemented. */
  readonly unsupported?: readonly string[];
  /** Converts the flags to options, and starts the component. `given` tells the flags that were set from the defaults. */
  start(values: FlagValues<T & typeof logFlags>, environment: Environment, given: GivenFlags): Promise<Component>;
}

/** Flags that every component accepts. */
export const logFlags = {
  'log-level': { type: 'string', default: 'info', values: logLevels, description: 'Minimum severity of log messages.' },
} as const satisfies FlagTable;

/** The abort reason of `Environment.signal` when a program is told to stop. */
export class StopRequest extends Error {
  readonly signal: NodeJS.Signals;

  constructor(signal: NodeJS.Signals) {
    super(`received ${signal}`);
    this.signal = signal;
  }
}

/** Parses a program's own flags and `logFlags`. @throws UsageError */
export function parseProgramFlags<const T extends FlagTable>(
  { flags, unsupported = [] }: MainOptions<T>,
  argv: readonly string[],
): { readonly values: FlagValues<T & typeof logFlags>; readonly given: GivenFlags; readonly level: LogLevel } {
  const table = { ...flags, ...logFlags };
  const given = givenFlags(table, argv, { unsupported });
  const values = flagValues<T & typeof logFlags>(table, given);
  return { values, given, level: (values as { readonly 'log-level': LogLevel })['log-level'] };
}

/** As upstream, `--help` reports an invalid flag that precedes it, but no missing one. @throws UsageError */
function checkFlags(table: FlagTable, argv: readonly string[], unsupported: readonly string[] = []): void {
  const given = givenFlags(table, argv, { unsupported });
  flagValues(Object.fromEntries(Object.entries(table).filter(([name]) => given.has(name))), given);
}

/** How long a graceful shutdown may take before the process exits with an error. */
const SHUTDOWN_TIMEOUT_MS = 20_000;

/**
 * Runs a component's process: parses flags, starts the component, and disposes of it on SIGTERM or SIGINT. Only `src/main.ts`
 * calls it. Exits with 0 after a graceful shutdown, 2 on a usage error (printed to stderr) and 1 if the component fails. An
 * uncaught exception or unhandled rejection is logged and also exits with 1.
 */
export async function runMain<const T extends FlagTable>(options: MainOptions<T>): Promise<void> {
  setV8Flags();
  const table = { ...options.flags, ...logFlags };
  const argv = process.argv.slice(2);
  const logger = (level: LogLevel): Logger => createLogger({ name: options.name, level });
  let log = logger('info');
  const die = (error: unknown): never => {
    if (error instanceof UsageError) {
      process.stderr.write(`${options.name}: ${error.message}\n`);
      process.exit(2);
    }
    log.fatal({ err: error }, 'process failed');
    process.exit(1);
  };
  process.on('uncaughtException', die);
  process.on('unhandledRejection', die);

  const helpAt = argv.findIndex((each) => each === '--help' || each === '-h');
  if (helpAt !== -1) {
    try {
      checkFlags(table, argv.slice(0, helpAt), options.unsupported);
    } catch (error) {
      die(error);
    }
    process.stdout.write(helpText(options.name, options.description, table, options.unsupported));
    return;
  }

  const stop = new AbortController();
  const stopped = new Promise<void>((resolve) => {
    const onSignal = (signal: NodeJS.Signals): void => {
      if (stop.signal.aborted) process.exit(130);
      log.info({ signal }, 'stopping');
      stop.abort(new StopRequest(signal));
      resolve();
    };
    process.on('SIGTERM', onSignal);
    process.on('SIGINT', onSignal);
  });
  try {
    const { values, given, level } = parseProgramFlags(options, argv);
    log = logger(level);
    const component = await options.start(values, systemEnvironment(log, stop.signal), given);
    collectStartupGarbage();
    const { failed, ended, stopDelayMs = 0 } = component;
    await Promise.race([stopped, ...(failed === undefined ? [] : [failed]), ...(ended === undefined ? [] : [ended])]);
    setTimeout(() => die(new Error('shutdown timed out')), stopDelayMs + SHUTDOWN_TIMEOUT_MS).unref();
    await component[Symbol.asyncDispose]();
  } catch (error) {
    if (!(stop.signal.aborted && error === stop.signal.reason)) die(error);
  }
  log.info('stopped');
  process.exit(0);
}
