/** The main loop of the supervisor's process, for `naru up` and `naru join`. */
import { join } from 'node:path';
import { collectStartupGarbage, createLogger, type Logger } from '@naru/component';
import { diskBackedDir, memoryLimitBytes } from '@naru/node/machine-memory';
import { formatFlags } from '../base/command-line.ts';
import { MustNotServeError } from '../base/errors.ts';
import { commandFile } from '../base/installation.ts';
import { followStopLimits, SECOND_CTRL_C } from '../base/stop-signals.ts';
import { withCommands, type CommandContext } from '../base/terminal.ts';
import type { Probe } from '../health/readiness.ts';
import { componentCommand, componentEnvironment, type Prepare } from '../host/processes/component-command.ts';
import { findPodProcesses } from '../host/processes/pod-processes.ts';
import { findLeftovers, killLeftovers } from '../host/processes/process-table.ts';
import { notifyReady } from '../host/systemd/notify.ts';
import type { MachineAgreement } from '../membership/control-plane/machine-agreement.ts';
import type { PreparedHost } from '../nodes/node-host.ts';
import type { AgreementStatus } from '../spec/agreement.ts';
import type { MachineSpec } from '../spec/cluster-spec.ts';
import { files, optionsFiles } from '../spec/data-dir-layout.ts';
import { diskThresholdArgs } from '../spec/disk-threshold.ts';
import { budgetArgs, memoryBudgetBytes } from '../spec/memory-budget.ts';
import type { ProcessSpec } from '../spec/process-spec.ts';
import { diskBytesOf } from '../state/disk-space.ts';
import { kindOf } from '../state/saved-options.ts';
import type { StoreKeeper, StoreKeeperOptions } from '../store/store-keeper.ts';
import type { ControlServer, ReadyServices } from './control/control-server.ts';
import { onDeletion } from './deleted-data-dir.ts';
import { isAfterHandover, reapCompactCluster } from './handover.ts';
import { showProgress, type Supervised } from './progress.ts';
import type { MonitoredMachine } from './services/monitoring/monitored-machine.ts';
import { MonitoringServer } from './services/monitoring/monitoring-server.ts';
import { Supervisor, type ClusterStatus } from './supervisor.ts';

/** Share of the timeout after which a usable cluster with missing store members is reported as degraded, rather than stopped. */
const DEGRADED_TIMEOUT_SHARE = 0.75;

export interface SupervisedStore {
  readonly hasRemoteMembers: boolean;
  readonly prepare: (spec: ProcessSpec) => Prepare | undefined;
  readonly keeper: (
    ports: Pick<StoreKeeperOptions, 'print' | 'restart'> & Pick<Supervisor['processes'], 'remove'>,
  ) => StoreKeeper;
}

interface SupervisedHere extends Supervised {
  readonly probe: Probe;
  readonly monitored: MonitoredMachine;
  readonly logger: Logger;
  /** Undefined if the nodes need nothing from the host. */
  readonly host: PreparedHost | undefined;
  /** Set if the cluster uses the built-in store. */
  readonly store?: SupervisedStore | undefined;
  /** Set if the control plane may have other machines. */
  readonly agreement?: MachineAgreement | undefined;
  /** Called once all processes are ready. The result is disposed before they are stopped. */
  readonly onReady: (status: ClusterStatus, supervisor: Supervisor) => Promise<ReadyServices | undefined>;
}

async function newSupervisor(
  {
    machine,
    ...rest
  }: Pick<SupervisedHere, 'machine' | 'logger'> & { readonly prepare?: SupervisedStore['prepare'] | undefined },
  context: CommandContext,
): Promise<Supervisor> {
  const { dataDir, print } = context;
  const { processes, options } = machine;
  const runner = { command: await componentCommand(print), env: componentEnvironment(context.env) };
  const supervisor = new Supervisor({
    ...rest,
    ...runner,
    dataDir,
    processes,
    extraConfig: options.extraConfig,
    startArgs: (spec) => [
      ...budgetArgs(spec, memoryBudgetBytes(processes, memoryLimitBytes()), diskBackedDir(dataDir)),
      ...diskThresholdArgs(spec, diskBytesOf(dataDir)),
    ],
    print,
  });
  followStopLimits(context, (graceMs) => supervisor.shortenStop(graceMs));
  return supervisor;
}

/** Runs the processes until `stop` is aborted, by the caller or through the control socket. @returns the exit status */
export async function supervise(
  options: SupervisedHere,
  context: CommandContext,
  stop: AbortController,
): Promise<number> {
  const { machine, logger, store, agreement } = options;
  const { dataDir, print } = context;
  const prepare = (spec: ProcessSpec): Prepare | undefined =>
    (spec.role === 'apiserver' ? agreement : store)?.prepare(spec);
  const supervisor = await newSupervisor({ machine, logger, prepare }, context);
  // The control server outlives the processes, because `naru down` uses it to follow and shorten the shutdown.
  await using control = await newControlServer({
    supervisor,
    dataDir,
    env: context.env,
    hostFaults: options.host?.faults,
    onStop: () => stop.abort(),
  });
  await using _processes = supervisor;
  const self = {
    program: [process.execPath, commandFile],
    args: [context.line.name, ...formatFlags(context.line.flags)],
  };
  await reapCompactCluster(dataDir, self, { env: context.env, signal: stop.signal });
  const adopted = await findLeftovers(dataDir);
  const hasPods = adopted.length > 0 || isAfterHandover(context.env);
  if (adopted.length > 0) print(`adopting ${adopted.length} running processes`);
  await supervisor.processes.adopt(adopted);
  supervisor.readiness.hasAdopted = hasPods;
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
  if (supervisor.agreement?.action === 'refuse') throw new MustNotServeError(supervisor.agreement.findings[0]?.text);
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

/** Prints each new finding about the other machines, and stops this one if it must not serve. */
function followAgreement(
  agreement: MachineAgreement,
  { supervisor, stop, context }: Pick<Parts, 'supervisor' | 'stop' | 'context'>,
): AsyncDisposable {
  const end = new AbortController();
  const onVerdict = (verdict: AgreementStatus): void => {
    const known = supervisor.agreement?.findings.map(({ text }) => text) ?? [];
    supervisor.agreement = verdict;
    for (const { action, text } of verdict.findings.filter((each) => !known.includes(each.text)))
      context.print(withCommands(action === 'warn' ? `warning: ${text}` : text, context));
    if (verdict.action !== 'refuse') return;
    // An ordinary stop serves the API until the pods are gone, and this store's writes would be lost.
    for (const { name, role } of supervisor.status().processes)
      if (role === 'apiserver') void supervisor.processes.remove(name);
    stop.abort();
  };
  const following = agreement.follow(onVerdict, AbortSignal.any([stop.signal, end.signal]));
  return {
    async [Symbol.asyncDispose]() {
      end.abort();
      await following;
    },
  };
}

interface Parts {
  readonly context: CommandContext;
  readonly supervisor: Supervisor;
  readonly control: ControlServer;
  readonly stop: AbortController;
}

/** Starts the processes and waits for a stop request or the startup timeout. @returns the exit status */
async function serve(options: SupervisedHere, parts: Parts): Promise<number> {
  const { probe, store, agreement, onReady } = options;
  const { supervisor, control, stop, context } = parts;
  const { dataDir, print } = context;
  if (stop.signal.aborted) return 0;
  const optionsFile = optionsFiles[kindOf(dataDir) ?? 'cluster'];
  using _deletion = onDeletion(dataDir, optionsFile, () => {
    print(`${optionsFile} was removed from ${dataDir}`);
    supervisor.hasLostDataDir = true;
    stop.abort();
  });
  const notify = (text: string): void => {
    print(text);
    supervisor.addNotice(text);
  };
  await using keeper = store?.keeper({
    print: (text) => (supervisor.status().ready ? print(text) : notify(text)),
    restart: async (name) => await supervisor.control.restart(name),
    remove: async (name) => await supervisor.processes.remove(name),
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
    report: agreement && (() => agreement.report),
    logger: options.logger,
  });
  await using _agreement = agreement && followAgreement(agreement, parts);
  control.setServices('starting');
  await control.start();
  const { signal } = stop;
  let ready: ClusterStatus | undefined;
  do ready = await showProgress(() => Promise.resolve(supervisor.status()), options, { ...context, signal });
  while (!ready && !signal.aborted && (await options.keepsWaiting?.()) === true);
  if (!ready && !signal.aborted) return 1;
  // A closed firewall may let the nodes start, but not their pods' traffic pass.
  for (const text of (ready && (await options.host?.faults())) ?? []) notify(`warning: ${text}`);
  await using services = ready && (await onReady(ready, supervisor));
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
  machine: MachineSpec,
  graceMs: number | undefined,
  context: CommandContext,
): Promise<readonly string[] | undefined> {
  const { dataDir } = context;
  const killed = await killLeftovers(join(dataDir, files.processes));
  if (killed.length === 0 && findPodProcesses(dataDir).length === 0) return undefined;
  const supervisor = await newSupervisor({ machine, logger: createLogger({ name: 'naru', level: 'warn' }) }, context);
  if (graceMs !== undefined) supervisor.shortenStop(graceMs);
  const stopped = supervisor.stop();
  // Serve the control socket, so that another `naru down` can follow and shorten this shutdown.
  await using control = await newControlServer({ supervisor, dataDir, env: context.env, onStop: () => undefined });
  await control.start();
  return await stopped;
}

/** Loads fastify only now, so that the commands that serve nothing start faster. */
async function newControlServer(...options: ConstructorParameters<typeof ControlServer>): Promise<ControlServer> {
  return new (await import('./control/control-server.ts')).ControlServer(...options);
}
