import { gitVersion, kubernetesRelease } from '../version.ts';
import { collectStartupGarbage } from './collect-garbage.ts';
import { systemEnvironment, type Environment } from './environment.ts';
import { createLogger, logLevels, type Logger, type LogLevel } from './logger.ts';
import { setV8Flags } from './v8-flags.ts';
import {
  flagValues,
  givenFlags,
  groupFlags,
  helpText,
  splitCommandLine,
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
  /** The output of `--version`. Default: that of a Kubernetes component. */
  readonly version?: string;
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
  // A program also runs with `--version=false`.
  const given = givenFlags({ ...table, ...queryFlags }, argv, { unsupported });
  const values = flagValues<T & typeof logFlags>(table, given);
  return { values, given, level: (values as { readonly 'log-level': LogLevel })['log-level'] };
}

/** `runMain` answers these instead of starting the component. `--help` lists only the first. */
const queryFlags = {
  version: { type: 'boolean', description: 'Print the version and exit.' },
  help: { type: 'boolean', description: '' },
  h: { type: 'boolean', description: '' },
} as const satisfies FlagTable;

/**
 * The output of `--help` or `--version`, or undefined if neither is set. As upstream, they report an invalid flag, but no missing
 * one. `--help` ignores words, and the names and values of the flags that follow it.
 * @throws UsageError
 */
function answerQuery<T extends FlagTable>(options: MainOptions<T>, argv: readonly string[]): string | undefined {
  const { name, description, unsupported } = options;
  const table = { ...options.flags, ...logFlags, ...queryFlags };
  const line = splitCommandLine(table, argv);
  const helpAt = line.flags.findIndex((flag) => ['help', 'h'].includes(flag.name) && flag.value === 'true');
  const given = new Map(
    groupFlags(table, helpAt === -1 ? line : { words: [], flags: line.flags.slice(0, helpAt + 1) }, unsupported),
  );
  const isRaw = given.get('version')?.at(-1) === 'raw';
  if (isRaw) given.set('version', ['true']);
  const { help, h, version } = flagValues(
    Object.fromEntries(Object.entries(table).filter(([flag]) => given.has(flag))),
    given,
  ) as Partial<FlagValues<typeof queryFlags>>;
  if (help === true || h === true)
    return helpText(name, description, { ...options.flags, ...logFlags, version: queryFlags.version }, unsupported);
  if (version !== true) return undefined;
  const { major, minor } = kubernetesRelease;
  const raw = `version.Info{Major:"${major}", Minor:"${minor}", GitVersion:"${gitVersion}"}`;
  return `${options.version ?? (isRaw ? raw : `Kubernetes ${gitVersion}`)}\n`;
}

/** How long a graceful shutdown may take before the process exits with an error. */
const SHUTDOWN_TIMEOUT_MS = 20_000;

/** If this environment variable is set, a component exits as soon as its parent is no longer the process with that ID. */
export const PARENT_PID_VARIABLE = 'NARU_PARENT_PID';
const PARENT_POLL_MS = 250;

/** There is no graceful shutdown, which would wait for the other components while they exit too. */
function exitWithParent(): void {
  const pid = process.env[PARENT_PID_VARIABLE];
  if (pid === undefined) return;
  setInterval(() => {
    if (String(process.ppid) !== pid) process.exit(1);
  }, PARENT_POLL_MS).unref();
}

/**
 * Runs a component's process: parses flags, starts the component, and disposes of it on SIGTERM or SIGINT. Only `src/main.ts`
 * calls it. Exits with 0 after a graceful shutdown, 2 on a usage error (printed to stderr) and 1 if the component fails. An
 * uncaught exception or unhandled rejection is logged and also exits with 1.
 */
export async function runMain<const T extends FlagTable>(options: MainOptions<T>): Promise<void> {
  setV8Flags();
  exitWithParent();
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

  try {
    const answer = answerQuery(options, argv);
    if (answer !== undefined) return void process.stdout.write(answer);
  } catch (error) {
    die(error);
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
