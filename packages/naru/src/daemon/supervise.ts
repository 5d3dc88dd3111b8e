/** Runs a supervisor in the foreground or background for `naru up` and `naru join`, and prints the startup progress. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, unwatchFile, watchFile } from 'node:fs';
import { access, readFile, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { collectStartupGarbage, createLogger, openLog, UsageError, type FlagTable, type Logger } from '@naru/component';
import { RefusedError } from '../base/errors.ts';
import { commandFile } from '../base/installation.ts';
import { followStopLimits } from '../base/stop-limits.ts';
import { commandLine, withCommands, type CommandContext } from '../base/terminal.ts';
import { findUnit } from '../host/systemd/installed-unit.ts';
import { notifyReady } from '../host/systemd/notify.ts';
import { componentCommand, componentEnvironment } from '../process/component-command.ts';
import type { Prepare } from '../process/managed-process.ts';
import { findLeftovers, killLeftovers } from '../process/process-table.ts';
import { files } from '../spec/data-dir-layout.ts';
import type { ProcessSpec, Role } from '../spec/topology.ts';
import { describeFullDisk } from '../state/disk-space.ts';
import { logFileOf, prepareLogs, SUPERVISOR_LOG } from '../state/log-files.ts';
import type { StoreKeeper, StoreKeeperOptions } from '../store/store-keeper.ts';
import { quorumOf } from '../store/store-status.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import { ControlServer, type ReadyServices } from '../supervisor/control-server.ts';
import { USAGE_EXIT } from '../supervisor/diagnosis.ts';
import { isAfterHandover, reapCompactCluster } from '../supervisor/handover.ts';
import { Supervisor, type ClusterStatus, type Probe } from '../supervisor/supervisor.ts';
import type { MonitoredMachine } from './monitoring/monitored-machine.ts';
import { MonitoringServer } from './monitoring/monitoring-server.ts';
import { startUnit } from './start-unit.ts';

export interface Supervised {
  readonly dataDir: string;
  readonly processes: readonly ProcessSpec[];
  readonly extraConfig: readonly string[] | undefined;
  /** How long to wait for all processes to become ready; 0 for no limit. */
  readonly timeoutMs: number;
  /** Printed on timeout if too many store members are failing for a quorum. */
  readonly noQuorumAdvice?: string;
  /** Asked at each timeout. If it returns true, the processes keep running. */
  readonly keepsWaiting?: (() => Promise<boolean>) | undefined;
}

const PROGRESS_POLL_MS = 100;
/** After this long without output, the processes that are not ready yet are listed. */
const REPORT_PENDING_AFTER_MS = 5_000;
const NAMED_MAX = 5;
/** A component that has rejected its configuration this often will not start. */
const REJECTIONS_MAX = 2;
/** Share of the timeout after which a usable cluster with missing store members is reported as degraded, rather than stopped. */
const DEGRADED_TIMEOUT_SHARE = 0.75;
const DELETION_POLL_MS = 2000;
const LOG_TAIL_LINES = 20;
export const SECOND_CTRL_C = 'waiting for pods to terminate; press Ctrl-C again to kill them';

/** The startup phase of each role, in dependency order. */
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

/** Why the cluster is not ready, as lines to print. */
export async function describeCauses(dataDir: string, context: CommandContext): Promise<readonly string[]> {
  const full = await describeFullDisk(dataDir);
  const causes = await new ControlClient(dataDir).diagnose();
  return [...(full === undefined ? [] : [full]), ...causes].map((line) => withCommands(line, dataDir, context));
}

/**
 * Prints each completed startup phase, and the pending processes and the causes if a phase is slow.
 * @returns whether the cluster became ready before the timeout
 */
async function showProgress(
  status: () => Promise<ClusterStatus>,
  { dataDir, processes, timeoutMs, noQuorumAdvice, keepsWaiting }: Supervised,
  context: CommandContext,
): Promise<boolean> {
  const { print, signal } = context;
  let lastCause: string | undefined;
  const isRejected = ({ role, exit, restarts, state }: ClusterStatus['processes'][number]): boolean =>
    role !== 'kv' && state === 'exited' && exit === USAGE_EXIT && restarts >= REJECTIONS_MAX;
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
  while (performance.now() - started < (timeoutMs || Infinity) && !signal.aborted) {
    const now = await status();
    const running = new Set(now.processes.filter(({ state }) => state === 'running').map(({ name }) => name));
    // The list is empty until a detached supervisor answers.
    const isRemoved = (name: string): boolean =>
      now.processes.length > 0 && !now.processes.some((each) => each.name === name);
    for (let next = waiting[0]; next !== undefined; next = waiting[0]) {
      const all = next.all.filter(({ name }) => !isRemoved(name));
      const missing = all.filter(({ name }) => !running.has(name)).map(({ name }) => name);
      const isLast = waiting.length === 1;
      const up = all.length - missing.length;
      // The remaining members usually follow shortly, so a bare quorum is reported only once the whole cluster is ready.
      const isDegraded = next.what === phaseOf.kv && up >= quorumOf(all.length) && now.ready;
      if ((missing.length === 0 || isDegraded) && (!isLast || now.ready)) {
        say(`  ${next.what} ready${missing.length === 0 ? '' : ` without ${names(missing)}`} (${seconds()})`);
        waiting.shift();
        continue;
      }
      if (performance.now() - saidAt > REPORT_PENDING_AFTER_MS) {
        say(`  waiting for ${names(missing) || 'nodes to be Ready'} (${seconds()})`);
        const [cause] = await describeCauses(dataDir, context);
        if (cause !== undefined && cause !== lastCause) say(`    ${cause}`);
        lastCause = cause;
      }
      break;
    }
    if (now.ready) return true;
    if (Number.isFinite(timeoutMs || Infinity) && keepsWaiting === undefined && now.processes.some(isRejected)) break;
    await delay(PROGRESS_POLL_MS, undefined, { signal }).catch(() => undefined);
  }
  if (signal.aborted) return false;
  const missing = (await status()).processes.filter(({ state }) => state !== 'running');
  print(`not ready after ${seconds()}: ${names(missing.map(({ name }) => name)) || 'nodes'}`);
  for (const line of await describeCauses(dataDir, context)) print(`  ${line}`);
  const members = processes.filter(({ role }) => role === 'kv').length;
  const failed = missing.filter(
    ({ role, state, exit }) => role === 'kv' && (state === 'waiting' || exit !== undefined),
  );
  if (noQuorumAdvice !== undefined && failed.length > 0 && members - failed.length < quorumOf(members))
    print(noQuorumAdvice);
  return false;
}

/** The result of a start if the supervisor already runs. `changes` are the options that the flags would have changed. */
export async function reportRunning(
  { dataDir, what, detach }: { readonly dataDir: string; readonly what: string; readonly detach: boolean },
  changes: readonly string[],
  context: CommandContext,
): Promise<number> {
  await new ControlClient(dataDir).refuseWhileStopping();
  context.print(`a ${what} is already running in ${dataDir}; see \`${commandLine('status', dataDir, context)}\``);
  if (changes.length > 0)
    context.remark(
      [`not applied, because that needs \`${commandLine('down', dataDir, context)}\` first:`, ...changes].join('\n  '),
    );
  return detach ? 0 : 1;
}

export const adoptFlag = {
  adopt: {
    type: 'boolean',
    default: false,
    description:
      'Take over the processes that an exited supervisor has left running, instead of restarting them. A failed start then leaves them running.',
  },
} as const satisfies FlagTable;

/**
 * Kills the processes of an earlier supervisor, unless they are to be adopted. Their pods keep running either way.
 * @returns whether processes remain for `supervise` to adopt
 */
export async function keepsLeftovers(
  dataDir: string,
  { adopt, detach }: { readonly adopt: boolean; readonly detach: boolean },
  { print, env }: Pick<CommandContext, 'print' | 'env'>,
): Promise<boolean> {
  if (adopt && detach) throw new UsageError('--adopt cannot be used with --detach; run `naru upgrade` instead');
  if (adopt) return isAfterHandover(env) || (await findLeftovers(dataDir)).length > 0;
  const leftovers = await killLeftovers(join(dataDir, files.processes));
  if (leftovers.length > 0) print(`killed processes left over from a previous run: ${leftovers.join(', ')}`);
  return false;
}

export interface SupervisedStore {
  readonly hasRemoteMembers: boolean;
  readonly prepare: (spec: ProcessSpec) => Prepare | undefined;
  readonly keeper: (ports: Pick<StoreKeeperOptions, 'print' | 'restart'> & Pick<Supervisor, 'remove'>) => StoreKeeper;
}

interface SupervisedHere extends Supervised {
  /** The name of the options file in the data directory. Deleting the file stops the processes. */
  readonly optionsFile: string;
  readonly probe: Probe;
  readonly monitored: MonitoredMachine;
  readonly logger: Logger;
  /** Set if the cluster uses the built-in store. */
  readonly store?: SupervisedStore | undefined;
  /** Called once all processes are ready. The result is disposed before they are stopped. */
  readonly onReady: (status: ClusterStatus, supervisor: Supervisor) => Promise<ReadyServices | undefined>;
}

/** Calls `deleted` when the file is deleted, or if it is already missing. */
function onDeletion(file: string, deleted: () => void): Disposable {
  watchFile(file, { interval: DELETION_POLL_MS, persistent: false }, () => {
    // watchFile does not report why a stat failed, so check for ENOENT explicitly.
    access(file).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') deleted();
    });
  });
  return { [Symbol.dispose]: () => unwatchFile(file) };
}

/** Runs the processes until `stop` is aborted, by the caller or through the control socket. @returns the exit status */
export async function supervise(
  options: SupervisedHere,
  context: CommandContext,
  stop: AbortController,
): Promise<number> {
  const { dataDir, processes, extraConfig, logger, store } = options;
  const { print } = context;
  const command = await componentCommand(print);
  const env = componentEnvironment(context.env);
  const supervisor = new Supervisor({
    dataDir,
    processes,
    extraConfig,
    command,
    env,
    logger,
    print,
    prepare: store?.prepare,
  });
  followStopLimits(context, (graceMs) => supervisor.shortenStop(graceMs));
  // The control server outlives the processes, because `naru down` uses it to follow and shorten the shutdown.
  await using control = new ControlServer({ supervisor, dataDir, env: context.env, onStop: () => stop.abort() });
  await using _processes = supervisor;
  const self = { program: [process.execPath, commandFile], args: ['up', ...context.argv] };
  await reapCompactCluster(dataDir, self, { env: context.env, signal: stop.signal });
  const adopted = await findLeftovers(dataDir);
  const hasPods = adopted.length > 0 || isAfterHandover(context.env);
  if (adopted.length > 0) print(`adopting ${adopted.length} running processes`);
  await supervisor.adopt(adopted);
  const status = await serve(hasPods ? withoutFailure(options) : options, {
    supervisor,
    control,
    stop,
    context,
  }).catch(async (error: unknown) => {
    if (hasPods && !stop.signal.aborted) await supervisor.abandon();
    throw error;
  });
  if (context.signal.aborted && context.stdout.isTTY === true) print(SECOND_CTRL_C);
  const errors = await supervisor.stop();
  for (const error of errors) context.remark(error);
  return errors.length === 0 ? status : 1;
}

/** Adopted processes have pods, so neither a slow start nor a failure of the supervisor's own services may stop them. */
function withoutFailure(options: SupervisedHere): SupervisedHere {
  const onReady: SupervisedHere['onReady'] = async (status, supervisor) =>
    await options.onReady(status, supervisor).catch((error: unknown) => {
      options.logger.error({ err: error }, "failed to start the supervisor's services");
      return undefined;
    });
  return { ...options, timeoutMs: Number.POSITIVE_INFINITY, onReady };
}

/** Starts the processes and waits for a stop request or the startup timeout. @returns the exit status */
async function serve(
  options: SupervisedHere,
  parts: {
    readonly context: CommandContext;
    readonly supervisor: Supervisor;
    readonly control: ControlServer;
    readonly stop: AbortController;
  },
): Promise<number> {
  const { dataDir, probe, store, onReady } = options;
  const { supervisor, control, stop, context } = parts;
  const { print } = context;
  // Without the data directory no command could find these processes, and they would hold their ports forever.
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
    remove: async (name) => await supervisor.remove(name),
  });
  const deadlineMs = DEGRADED_TIMEOUT_SHARE * (options.timeoutMs || Infinity);
  await supervisor.start(probe, {
    isBusy: () => keeper?.isBusy === true,
    deadlineMs,
    hasRemoteMembers: store?.hasRemoteMembers,
  });
  keeper?.start();
  await using _monitoring = await MonitoringServer.start({
    machine: options.monitored,
    statuses: () => supervisor.status().processes,
    logger: options.logger,
  });
  control.setServices('starting');
  await control.start();
  const { signal } = stop;
  let ready = false;
  do ready = await showProgress(() => Promise.resolve(supervisor.status()), options, { ...context, signal });
  while (!ready && !signal.aborted && (await options.keepsWaiting?.()) === true);
  if (!ready && !signal.aborted) return 1;
  await using services = ready ? await onReady(supervisor.status(), supervisor) : undefined;
  control.setServices(services);
  collectStartupGarbage();
  const notifyError = ready ? await notifyReady(context.env) : undefined;
  if (notifyError !== undefined) print(notifyError);
  if (!signal.aborted)
    await new Promise<void>((done) => signal.addEventListener('abort', () => done(), { once: true }));
  print('stopping…');
  return 0;
}

/**
 * Cleans up after a killed supervisor: kills its orphaned processes, then stops the pods as in a normal shutdown.
 * @returns an error message for each remaining container or mount; undefined if there were no orphaned processes
 */
export async function stopLeftovers(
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
  // Serve the control socket, so that another `naru down` can follow and shorten this shutdown.
  await using control = new ControlServer({ supervisor, dataDir, env: context.env, onStop: () => undefined });
  await control.start();
  return await stopped;
}

const supervisorLog = (dataDir: string): string => logFileOf(dataDir, SUPERVISOR_LOG);

/** The error for a detached supervisor that exited during startup, with the end of its log. */
async function supervisorExited(dataDir: string, exit: string): Promise<RefusedError> {
  const log = await readFile(supervisorLog(dataDir), 'utf8').catch(() => '');
  const tail = log
    .split('\n')
    .filter((line) => line.trim() !== '')
    .slice(-LOG_TAIL_LINES);
  return new RefusedError([`the supervisor exited (${exit}); see ${supervisorLog(dataDir)}`, ...tail].join('\n  '));
}

/** Runs `naru ARGS…` after `launcher` as a detached process that writes to the supervisor's log. */
export async function spawnSupervisor(
  {
    dataDir,
    args,
    launcher = [],
  }: { readonly dataDir: string; readonly args: readonly string[]; readonly launcher?: readonly string[] },
  { env }: CommandContext,
): Promise<ChildProcess> {
  await prepareLogs(dataDir, [SUPERVISOR_LOG]);
  await truncate(supervisorLog(dataDir)).catch(() => undefined);
  const log = openLog(supervisorLog(dataDir)) ?? 'ignore';
  const [program = '', ...rest] = [...launcher, process.execPath, commandFile, ...args];
  const child = spawn(program, rest, { stdio: ['ignore', log, log], detached: true, env });
  if (log !== 'ignore') closeSync(log);
  child.unref();
  return child;
}

/**
 * Reruns the command as a detached process, or starts the data directory's systemd unit, and waits for readiness.
 * @returns the cluster's status, or undefined on timeout
 */
export async function superviseInBackground(
  {
    command,
    launcher = [],
    ...supervised
  }: Supervised & {
    readonly command: readonly string[];
    /** A program, with its arguments, that runs the supervisor. */
    readonly launcher?: readonly string[] | undefined;
  },
  context: CommandContext,
): Promise<ClusterStatus | undefined> {
  const { dataDir } = supervised;
  // Build the bundles in the foreground, where the user sees the progress.
  await componentCommand(context.print);
  const unit = await findUnit(dataDir, context.env);
  if (unit !== undefined)
    return await startUnit(unit, {
      ...context,
      follow: async (status) => await showProgress(status, supervised, context),
    });
  const args = [...command, `--data-dir=${dataDir}`, `--timeout=${supervised.timeoutMs}ms`];
  const child = await spawnSupervisor({ dataDir, args, launcher }, context);
  let exit: string | undefined;
  child.once('exit', (code, signal) => (exit = signal ?? `exit status ${code}`));
  const client = new ControlClient(dataDir);
  const starting: ClusterStatus = { supervisorPid: child.pid ?? 0, ready: false, readyNodes: 0, processes: [] };
  let printed = 0;
  const status = async (): Promise<ClusterStatus> => {
    // A concurrent start may have won the lock, and its supervisor will do.
    if (exit !== undefined && !(await client.isRunning())) throw await supervisorExited(dataDir, exit);
    const now = await client.status().catch(() => starting);
    for (const text of now.notices?.slice(printed) ?? []) {
      context.print(text);
      printed++;
    }
    return now;
  };
  if (await showProgress(status, supervised, context)) return await client.status();
  if (!context.signal.aborted && (await supervised.keepsWaiting?.()) === true) return undefined;
  // Fall back to SIGTERM, because the control socket may not be listening yet.
  if (exit === undefined) await client.stopAndFollow(undefined, () => undefined).catch(() => child.kill('SIGTERM'));
  // The next command must not find a cluster that is still stopping.
  child.ref();
  if (exit === undefined) await once(child, 'exit');
  return undefined;
}
