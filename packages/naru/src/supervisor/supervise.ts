/** The main loop of the supervisor's process, for `naru up` and `naru join`. */
import { addAbortListener, once } from 'node:events';
import { join } from 'node:path';
import { collectStartupGarbage, createLogger, type Logger } from '@naru/component';
import { diskBackedDir, memoryLimitBytes } from '@naru/node/machine-memory';
import { formatFlags } from '../base/command-line.ts';
import { MustNotServeError } from '../base/errors.ts';
import { commandFile } from '../base/installation.ts';
import { followStopLimits, SECOND_CTRL_C } from '../base/stop-signals.ts';
import { withCommands, type CommandContext } from '../base/terminal.ts';
import { componentCommand, componentEnvironment, type Prepare } from '../host/processes/component-command.ts';
import { findPodProcesses } from '../host/processes/pod-processes.ts';
import { findLeftovers, killLeftovers } from '../host/processes/process-table.ts';
import { notifyReady } from '../host/systemd/notify.ts';
import type { Machine } from '../machine/machine.ts';
import type { MachineAgreement } from '../membership/control-plane/machine-agreement.ts';
import type { PreparedHost } from '../nodes/node-host.ts';
import type { AgreementStatus } from '../spec/agreement.ts';
import { files, optionsFiles } from '../spec/data-dir-layout.ts';
import { diskThresholdArgs } from '../spec/disk-threshold.ts';
import { budgetArgs, memoryBudgetBytes } from '../spec/memory-budget.ts';
import type { ProcessSpec } from '../spec/process-spec.ts';
import { kindOf } from '../state/data-dir.ts';
import { diskBytesOf } from '../state/disk-space.ts';
import type { ControlServer } from './control/control-server.ts';
import { onDeletion } from './deleted-data-dir.ts';
import { isAfterHandover, reapCompactCluster } from './handover.ts';
import { showProgress, supervisorProgress } from './progress.ts';
import { controlPlaneServices } from './services/control-plane-services.ts';
import type { MachineServices, ReadyServices } from './services/machine-services.ts';
import { MonitoringServer } from './services/monitoring/monitoring-server.ts';
import { workerServices } from './services/worker-services.ts';
import { Supervisor, type ClusterStatus, type SupervisorOptions } from './supervisor.ts';

/** Share of the timeout after which a usable cluster with missing store members is reported as degraded, rather than stopped. */
const DEGRADED_TIMEOUT_SHARE = 0.75;

async function newSupervisor(
  { processes, options }: Machine,
  more: Pick<SupervisorOptions, 'logger' | 'prepare'>,
  context: CommandContext,
): Promise<Supervisor> {
  const { dataDir, print } = context;
  const supervisor = new Supervisor({
    ...more,
    command: await componentCommand(print),
    env: componentEnvironment(context.env),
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

/** Loads fastify only now, so that the commands that serve nothing start faster. */
async function newControlServer(...options: ConstructorParameters<typeof ControlServer>): Promise<ControlServer> {
  return new (await import('./control/control-server.ts')).ControlServer(...options);
}

interface Parts {
  readonly machine: Machine;
  /** Undefined if the nodes need nothing from the host. */
  readonly host: PreparedHost | undefined;
  readonly services: MachineServices;
  readonly supervisor: Supervisor;
  readonly logger: Logger;
  readonly stop: AbortController;
  readonly context: CommandContext;
}

/** One run of a supervisor, from the adoption of an earlier one's processes to their stop. */
class Run {
  readonly #parts: Parts;
  /** Pods of an earlier supervisor are running, so neither a slow start nor a failure of this one's services may stop them. */
  #hasAdopted = false;
  #hasLostDataDir = false;
  #verdict: AgreementStatus | undefined;
  #ready: Partial<Pick<ClusterStatus, 'ready' | 'dashboardUrl'>> = { ready: false };

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** @returns the exit status */
  async toEnd(timeoutMs: number): Promise<number> {
    const { supervisor, host, stop, context } = this.#parts;
    const { dataDir, env, print, line } = context;
    // The control server outlives the processes, because `naru down` uses it to follow and shorten the shutdown.
    await using control = await newControlServer({
      supervisor,
      dataDir,
      env,
      moreStatus: () => ({ agreement: this.#verdict, ...this.#ready }),
      hostFaults: host?.faults,
      onStop: () => stop.abort(),
    });
    await using _processes = supervisor;
    const self = { program: [process.execPath, commandFile], args: [line.name, ...formatFlags(line.flags)] };
    await reapCompactCluster(dataDir, self, { env, signal: stop.signal });
    const adopted = await findLeftovers(dataDir);
    this.#hasAdopted = adopted.length > 0 || isAfterHandover(env);
    if (adopted.length > 0) print(`adopting ${adopted.length} running processes`);
    await supervisor.processes.adopt(adopted);
    const status = await this.#serve(control, this.#hasAdopted ? Infinity : timeoutMs).catch(async (error: unknown) => {
      if (this.#hasAdopted && !stop.signal.aborted) await supervisor.abandon();
      await supervisor.stop({ hasLostDataDir: this.#hasLostDataDir });
      throw error;
    });
    if (context.signal.aborted && context.stdout.isTTY === true) print(SECOND_CTRL_C);
    const errors = await supervisor.stop({ hasLostDataDir: this.#hasLostDataDir });
    for (const error of errors) context.remark(error);
    if (this.#verdict?.action === 'refuse') throw new MustNotServeError(this.#verdict.findings[0]?.text);
    return errors.length === 0 ? status : 1;
  }

  /** Starts the processes and waits for a stop request or the startup timeout. @returns the exit status */
  async #serve(control: ControlServer, timeoutMs: number): Promise<number> {
    const { machine, services, supervisor, logger, stop, context } = this.#parts;
    const { probe, store, agreement } = services;
    const { dataDir, print } = context;
    const { signal } = stop;
    if (signal.aborted) return 0;
    const optionsFile = optionsFiles[kindOf(dataDir) ?? 'cluster'];
    using _deletion = onDeletion(dataDir, optionsFile, () => {
      print(`${optionsFile} was removed from ${dataDir}`);
      this.#hasLostDataDir = true;
      stop.abort();
    });
    await using keeper = store?.keeper({
      print: (text) => (supervisor.status().ready ? print(text) : supervisor.notify(text)),
      restart: async (name) => await supervisor.control.restart(name),
      remove: async (name) => await supervisor.processes.remove(name),
    });
    await supervisor.start(probe, {
      hasAdopted: this.#hasAdopted,
      isBusy: () => keeper?.isBusy === true,
      deadlineMs: DEGRADED_TIMEOUT_SHARE * (timeoutMs || Infinity),
      hasRemoteMembers: store?.hasRemoteMembers,
    });
    keeper?.start();
    await using _monitoring = await MonitoringServer.start({
      machine: services.monitored,
      statuses: () => supervisor.status().processes,
      report: agreement && (() => agreement.report),
      logger,
    });
    await using _agreement = agreement && this.#follow(agreement);
    await control.start();
    const start = { ...services, processes: machine.processes, timeoutMs };
    const progress = supervisorProgress(() => Promise.resolve(supervisor.status()), context);
    let ready: ClusterStatus | undefined;
    do ready = await showProgress(progress, start, { ...context, signal });
    while (!ready && !signal.aborted && (await services.keepsWaiting?.()) === true);
    if (!ready && !signal.aborted) return 1;
    await using started = ready && (await this.#onReady(ready));
    // `naru up --detach` prints the URL as soon as the status is ready.
    this.#ready = started ? { dashboardUrl: started.dashboardUrl } : {};
    collectStartupGarbage();
    const notifyError = ready ? await notifyReady(context.env) : undefined;
    if (notifyError !== undefined) print(notifyError);
    if (!signal.aborted) await once(signal, 'abort');
    print('stopping…');
    return 0;
  }

  async #onReady(status: ClusterStatus): Promise<ReadyServices | undefined> {
    const { host, services, supervisor, logger } = this.#parts;
    // A closed firewall may let the nodes start, but not their pods' traffic pass.
    for (const text of (await host?.faults()) ?? []) supervisor.notify(`warning: ${text}`);
    await host?.settled?.();
    return await services.onReady(status, supervisor).catch((error: unknown) => {
      if (!this.#hasAdopted) throw error;
      logger.error({ err: error }, "failed to start the supervisor's services");
      return undefined;
    });
  }

  /** Prints each new finding about the other machines, and stops this one if it must not serve. */
  #follow(agreement: MachineAgreement): AsyncDisposable {
    const { supervisor, stop, context } = this.#parts;
    const end = new AbortController();
    const onVerdict = (verdict: AgreementStatus): void => {
      const known = this.#verdict?.findings.map(({ text }) => text) ?? [];
      this.#verdict = verdict;
      for (const { action, text } of verdict.findings.filter((each) => !known.includes(each.text)))
        context.print(withCommands(action === 'warn' ? `warning: ${text}` : text, context));
      if (verdict.action !== 'refuse') return;
      // An ordinary stop serves the API until the pods are gone, and this store's writes would be lost.
      for (const { spec } of supervisor.processes.withRoles(['apiserver'])) void supervisor.processes.remove(spec.name);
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
}

/** Runs a machine until the context's signal aborts, or the control socket asks for a stop. @returns the exit status */
export async function superviseMachine(
  machine: Machine,
  { timeoutMs, whenReady }: { readonly timeoutMs: number; readonly whenReady?: string | undefined },
  context: CommandContext,
): Promise<number> {
  const stop = new AbortController();
  addAbortListener(context.signal, () => stop.abort());
  const logger = createLogger({ name: 'naru', level: 'warn' });
  await using _namespaces = machine.hasControlPlane
    ? await machine.place.namespaces?.prepare(machine, logger, context.env)
    : undefined;
  await using host = await machine.nodes.openHost(context).prepare();
  await using services = machine.hasControlPlane
    ? await controlPlaneServices(machine, { whenReady, logger, stop }, context)
    : workerServices(machine, context, logger);
  const prepare = (spec: ProcessSpec): Prepare | undefined =>
    (spec.role === 'apiserver' ? services.agreement : services.store)?.prepare(spec);
  const supervisor = await newSupervisor(machine, { logger, prepare }, context);
  return await new Run({ machine, host, services, supervisor, logger, stop, context }).toEnd(timeoutMs);
}

/**
 * Cleans up after a killed supervisor: kills its orphaned processes, then stops the pods as in a normal shutdown.
 * @returns an error message for each remaining container or mount; undefined if there were no orphaned processes
 */
export async function stopLeftovers(
  machine: Machine,
  graceMs: number | undefined,
  context: CommandContext,
): Promise<readonly string[] | undefined> {
  const { dataDir } = context;
  const killed = await killLeftovers(join(dataDir, files.processes));
  if (killed.length === 0 && findPodProcesses(dataDir).length === 0) return undefined;
  const supervisor = await newSupervisor(machine, { logger: createLogger({ name: 'naru', level: 'warn' }) }, context);
  if (graceMs !== undefined) supervisor.shortenStop(graceMs);
  const stopped = supervisor.stop();
  // Serve the control socket, so that another `naru down` can follow and shorten this shutdown.
  await using control = await newControlServer({ supervisor, dataDir, env: context.env, onStop: () => undefined });
  await control.start();
  return await stopped;
}
