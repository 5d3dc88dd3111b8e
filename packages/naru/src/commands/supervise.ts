/** How commands that start processes run them, here or in the background, and tell how far they are. */
import { spawn } from 'node:child_process';
import { closeSync, openSync, unwatchFile, watchFile } from 'node:fs';
import { access, mkdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { createLogger, type Logger } from '@naru/component';
import { commandFile, invocation } from '../installation.ts';
import type { StoreKeeper, StoreKeeperOptions } from '../store/store-keeper.ts';
import { quorumOf } from '../store/store-status.ts';
import { componentCommand, componentEnvironment } from '../supervisor/component-command.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import { ControlServer } from '../supervisor/control-server.ts';
import type { Prepare } from '../supervisor/managed-process.ts';
import { killLeftovers } from '../supervisor/process-table.ts';
import { Supervisor, type ClusterStatus, type Probe } from '../supervisor/supervisor.ts';
import { files, type ProcessSpec, type Role } from '../topology.ts';
import { dataDirFlag, type CommandContext } from './command.ts';
import { followStopLimits } from './stop-limits.ts';

export interface Supervised {
  readonly dataDir: string;
  readonly processes: readonly ProcessSpec[];
  /** How long to wait until all of them serve. */
  readonly timeoutMs: number;
  /** Printed if the time is up and too many store members keep exiting. */
  readonly noQuorumAdvice?: string;
}

const PROGRESS_POLL_MS = 100;
/** Nobody looks at a silent terminal for longer. */
const SAY_WHAT_IS_MISSING_MS = 5_000;
const NAMED_MAX = 5;
/** Share of the timeout after which a cluster that serves is reported as degraded, rather than stopped. */
const DEGRADED_TIMEOUT_SHARE = 0.75;
const DELETION_POLL_MS = 2000;
export const SECOND_CTRL_C = 'waiting for pods to terminate; press Ctrl-C again to kill them';

/** What each process is a part of; in the order in which they become ready, as each needs those before. */
const phaseOf = {
  kv: 'store',
  apiserver: 'API',
  'controller-manager': 'controllers and scheduler',
  scheduler: 'controllers and scheduler',
  'cluster-dns': 'network services',
  ingress: 'network services',
  'metrics-server': 'metrics',
  containerd: 'nodes',
  kubelet: 'nodes',
  'kube-proxy': 'nodes',
} as const satisfies Record<Role, string>;

/** Prints a line for each phase that is done, and for whom it waits where that takes long. @returns whether all are in time */
async function showProgress(
  status: () => Promise<ClusterStatus>,
  { processes, timeoutMs, noQuorumAdvice }: Omit<Supervised, 'dataDir'>,
  { print, signal }: Pick<CommandContext, 'print' | 'signal'>,
): Promise<boolean> {
  const started = performance.now();
  const seconds = (): string => `${((performance.now() - started) / 1000).toFixed(1)} s`;
  const names = (missing: readonly string[]): string =>
    missing.length > NAMED_MAX
      ? `${missing.slice(0, NAMED_MAX).join(', ')} and ${missing.length - NAMED_MAX} more`
      : missing.join(', ');
  const waiting = [...new Set(Object.values(phaseOf))]
    .map((what) => ({ what, all: processes.filter(({ role }) => phaseOf[role] === what) }))
    .filter(({ all }) => all.length > 0);
  let saidAt = started;
  const say = (line: string): void => {
    print(line);
    saidAt = performance.now();
  };
  while (performance.now() - started < timeoutMs && !signal.aborted) {
    const now = await status();
    const running = new Set(now.processes.filter(({ state }) => state === 'running').map(({ name }) => name));
    for (let next = waiting[0]; next !== undefined; next = waiting[0]) {
      const missing = next.all.filter(({ name }) => !running.has(name)).map(({ name }) => name);
      const isLast = waiting.length === 1;
      const up = next.all.length - missing.length;
      // The other members mostly follow at once, so a quorum is reported only when the cluster is ready without them.
      const isDegraded = next.what === phaseOf.kv && up >= quorumOf(next.all.length) && now.ready;
      if ((missing.length === 0 || isDegraded) && (!isLast || now.ready)) {
        say(`  ${next.what} ready${missing.length === 0 ? '' : ` without ${names(missing)}`} (${seconds()})`);
        waiting.shift();
        continue;
      }
      if (performance.now() - saidAt > SAY_WHAT_IS_MISSING_MS)
        say(`  waiting for ${names(missing) || 'nodes to be Ready'} (${seconds()})`);
      break;
    }
    if (now.ready) return true;
    await delay(PROGRESS_POLL_MS, undefined, { signal }).catch(() => undefined);
  }
  if (signal.aborted) return false;
  const missing = (await status()).processes.filter(({ state }) => state !== 'running');
  print(
    `not ready after ${seconds()}: ${names(missing.map(({ name, state, exit }) => `${name} (${state === 'waiting' ? 'no data' : (exit ?? 'not responding')})`)) || 'nodes'}`,
  );
  const members = processes.filter(({ role }) => role === 'kv').length;
  const failed = missing.filter(
    ({ role, state, exit }) => role === 'kv' && (state === 'waiting' || exit !== undefined),
  );
  if (noQuorumAdvice !== undefined && failed.length > 0 && members - failed.length < quorumOf(members))
    print(noQuorumAdvice);
  return false;
}

/** `naru COMMAND` for this data dir, as it is typed. */
export function typed(command: string, dataDir: string, context: CommandContext): string {
  const isDefault = dataDir === resolve(context.cwd, dataDirFlag['data-dir'].default);
  return `${invocation(context)} ${command}${isDefault ? '' : ` --data-dir ${dataDir}`}`;
}

export interface SupervisedStore {
  readonly prepare: (spec: ProcessSpec) => Prepare | undefined;
  readonly keeper: (ports: Pick<StoreKeeperOptions, 'print' | 'restart'>) => StoreKeeper;
}

interface SupervisedHere extends Supervised {
  /** The file in the data dir that says what runs there. */
  readonly optionsFile: string;
  readonly probe: Probe;
  readonly logger: Logger;
  /** Set if the cluster has store members of its own. */
  readonly store?: SupervisedStore | undefined;
  /** Called once all serve; what it gives is ended before them. */
  readonly onReady: (status: ClusterStatus) => Promise<AsyncDisposable | undefined>;
}

/** Calls back when the file is gone, also if it is by now. */
function onDeletion(file: string, deleted: () => void): Disposable {
  watchFile(file, { interval: DELETION_POLL_MS, persistent: false }, () => {
    // The watcher does not say why it could not look.
    access(file).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') deleted();
    });
  });
  return { [Symbol.dispose]: () => unwatchFile(file) };
}

/** Runs the processes until `stop` aborts, which somebody else may ask for, too. @returns the exit status */
export async function supervise(
  options: SupervisedHere,
  context: CommandContext,
  stop: AbortController,
): Promise<number> {
  const { dataDir, processes, logger, store } = options;
  const { print } = context;
  const command = await componentCommand(print);
  const env = componentEnvironment(context.env);
  const supervisor = new Supervisor({ dataDir, processes, command, env, logger, print, prepare: store?.prepare });
  followStopLimits(context, (graceMs) => supervisor.shortenStop(graceMs));
  // It outlives the processes: `naru down` follows the stop through it, and may shorten it.
  await using control = new ControlServer({ supervisor, dataDir, onStop: () => stop.abort() });
  await using _processes = supervisor;
  const status = await serve(options, { supervisor, control, stop, print });
  if (context.signal.aborted && context.stdout.isTTY === true) print(SECOND_CTRL_C);
  const errors = await supervisor.stop();
  for (const error of errors) context.remark(error);
  return errors.length === 0 ? status : 1;
}

/** Starts the processes, and returns the exit status when they are to be stopped. */
async function serve(
  options: SupervisedHere,
  parts: Pick<CommandContext, 'print'> & {
    readonly supervisor: Supervisor;
    readonly control: ControlServer;
    readonly stop: AbortController;
  },
): Promise<number> {
  const { dataDir, probe, store, onReady } = options;
  const { supervisor, control, stop, print } = parts;
  // Without the data dir no command can find these processes again, and they would hold their ports for ever.
  using _deletion = onDeletion(join(dataDir, options.optionsFile), () => {
    print(`${options.optionsFile} was removed from ${dataDir}`);
    stop.abort();
  });
  await using keeper = store?.keeper({
    print: (text) => {
      print(text);
      supervisor.addNotice(text);
    },
    restart: async (name) => await supervisor.restart(name),
  });
  const deadlineMs = DEGRADED_TIMEOUT_SHARE * options.timeoutMs;
  await supervisor.start(probe, { isBusy: () => keeper?.isBusy === true, deadlineMs });
  keeper?.start();
  await control.start();
  const { signal } = stop;
  const ready = await showProgress(() => Promise.resolve(supervisor.status()), options, { print, signal });
  if (!ready && !signal.aborted) return 1;
  await using _more = ready ? await onReady(supervisor.status()) : undefined;
  if (!signal.aborted)
    await new Promise<void>((done) => signal.addEventListener('abort', () => done(), { once: true }));
  print('stopping…');
  return 0;
}

/**
 * Ends what a supervisor that was killed has left: its processes, then the pods, as a stop does.
 * @returns what still runs or is mounted on the nodes; undefined if no process was left
 */
export async function endLeftovers(
  { dataDir, processes, graceMs }: Pick<Supervised, 'dataDir' | 'processes'> & { readonly graceMs: number | undefined },
  context: CommandContext,
): Promise<readonly string[] | undefined> {
  if ((await killLeftovers(join(dataDir, files.processes))).length === 0) return undefined;
  const { print } = context;
  const supervisor = new Supervisor({
    dataDir,
    processes,
    command: await componentCommand(print),
    env: componentEnvironment(context.env),
    logger: createLogger({ name: 'naru', level: 'warn' }),
    print,
  });
  if (graceMs !== undefined) supervisor.shortenStop(graceMs);
  followStopLimits(context, (ms) => supervisor.shortenStop(ms));
  const stopped = supervisor.stop();
  // Another `naru down` finds this stop, and may shorten it.
  await using control = new ControlServer({ supervisor, dataDir, onStop: () => undefined });
  await control.start();
  return await stopped;
}

/** Starts the command again in the background, and waits until all serve. @returns how they are then; undefined: not in time */
export async function superviseInBackground(
  { command, dataDir, ...supervised }: Supervised & { readonly command: readonly string[] },
  context: CommandContext,
): Promise<ClusterStatus | undefined> {
  // Here its progress is seen.
  await componentCommand(context.print);
  await mkdir(join(dataDir, files.logs), { recursive: true });
  const logFile = join(dataDir, files.logs, 'supervisor.log');
  const log = openSync(logFile, 'w');
  const args = [...command, `--data-dir=${dataDir}`, `--timeout=${supervised.timeoutMs}ms`];
  const child = spawn(process.execPath, [commandFile, ...args], {
    stdio: ['ignore', log, log],
    detached: true,
    env: context.env,
  });
  closeSync(log);
  child.unref();
  let exit: string | undefined;
  child.once('exit', (code, signal) => (exit = signal ?? `exit status ${code}`));
  const client = new ControlClient(dataDir);
  const starting: ClusterStatus = { supervisorPid: child.pid ?? 0, ready: false, readyNodes: 0, processes: [] };
  let printed = 0;
  const status = async (): Promise<ClusterStatus> => {
    if (exit !== undefined) throw new Error(`the supervisor exited (${exit}); see ${logFile}`);
    const now = await client.status().catch(() => starting);
    for (const text of now.notices?.slice(printed) ?? []) {
      context.print(text);
      printed++;
    }
    return now;
  };
  if (await showProgress(status, supervised, context)) return await client.status();
  // It may not listen yet.
  if (exit === undefined) await client.stop().catch(() => child.kill('SIGTERM'));
  return undefined;
}
