/** The supervisor's services on a control-plane machine. */
import { fstatSync } from 'node:fs';
import { hostname } from 'node:os';
import { systemClock, type Logger } from '@naru/component';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { scheduleBackups } from '../../backups/backup-schedule.ts';
import { commandLine, withCommands, type CommandContext } from '../../base/terminal.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import { memoryWarning } from '../../health/memory-use.ts';
import { pressureWarnings } from '../../health/node-state.ts';
import { followFindings } from '../../health/notifier.ts';
import { postMessage } from '../../health/webhook.ts';
import { isNotifying } from '../../host/systemd/notify.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { MachineAgreement } from '../../membership/control-plane/machine-agreement.ts';
import { MachineFollower } from '../../membership/control-plane/machine-follower.ts';
import { ensureClusterPki, keepRenewed } from '../../pki/cluster-pki.ts';
import { pkiOptions } from '../../pki/pki-options.ts';
import { portOffsets } from '../../spec/ports.ts';
import { storeMembersOf } from '../../store/cluster-access.ts';
import { prepareMember } from '../../store/member-launch.ts';
import { StoreObserver } from '../../store/observer/store-observer.ts';
import { printStore, type StoreView } from '../../store/observer/store-view.ts';
import type { StoreAdmin } from '../../store/store-admin.ts';
import { describeFailedQuorum, storeCommands, type StoreCommands } from '../../store/store-advice.ts';
import { StoreKeeper } from '../../store/store-keeper.ts';
import { StoreRecord } from '../../store/store-record.ts';
import { ControlClient } from '../control/control-client.ts';
import { printReady } from '../start-banner.ts';
import type { FindingOptions } from '../status/findings.ts';
import { newThrottle, repeatedFindings } from '../status/repeated-findings.ts';
import { supervisedSource } from '../status/supervised-source.ts';
import type { ClusterStatus, Supervisor } from '../supervisor.ts';
import { announceLocalRegistry } from './addons/local-registry.ts';
import { removeDisabledAddons } from './addons/remove-addons.ts';
import { exampleFileFrom, hostDashboard } from './dashboard/host-dashboard.ts';
import { supervisedProcesses } from './dashboard/supervised-processes.ts';
import type { MachineServices, Patience, ReadyServices, SupervisedStore } from './machine-services.ts';
import { monitoredControlPlane } from './monitoring/monitored-machine.ts';
import { NodeRemover } from './nodes/node-remover.ts';
import { labelOwnNode } from './nodes/role-label.ts';

export function controlPlanePatience(controlPlane: ControlPlane, context: CommandContext): Patience {
  if ((controlPlane.options.machines?.others.length ?? 0) === 0)
    return { noQuorumAdvice: describeFailedQuorum(storeCommands(controlPlane, context)) };
  // After a power failure, the first machine to start must still run when the second one does.
  const keepsWaiting = async (): Promise<boolean> => {
    const down = commandLine('down', context);
    context.print(`this machine keeps running, since the others may need it for a quorum. To stop it: ${down}`);
    return await Promise.resolve(true);
  };
  return { keepsWaiting };
}

/** The warnings about a cluster's objects, for the end of a start. */
export async function startWarnings(
  controlPlane: ControlPlane,
  probe: HealthProbe,
  context: CommandContext,
): Promise<string[]> {
  const found = [
    await memoryWarning(controlPlane, probe),
    await controlPlane.nodes.warnOfWorkloads?.(controlPlane, context),
  ];
  return found.filter((each) => each !== undefined);
}

/** Asks this supervisor through its control socket, as `naru status` does. */
function supervisedFindings(
  follower: MachineFollower,
  probe: HealthProbe,
  options: FindingOptions,
  context: CommandContext,
) {
  const source = async () => supervisedSource(follower.controlPlane, await new ControlClient(context.dataDir).status());
  return repeatedFindings({ controlPlane: () => follower.controlPlane, source, probe }, options, context);
}

/** It runs from the start, so that it also reports a cluster that does not become ready. */
async function notify(
  follower: MachineFollower,
  probe: HealthProbe,
  signal: AbortSignal,
  context: CommandContext,
): Promise<void> {
  const { dataDir, notifyUrl: url } = follower.controlPlane.options;
  if (url === undefined) return;
  const options = { listsVolumes: false, throttle: newThrottle(systemClock) };
  const ports = {
    clock: systemClock,
    findings: supervisedFindings(follower, probe, options, context),
    post: async (text: string) => await postMessage(url, text, signal),
    print: context.print,
  };
  await followFindings({ ...ports, dataDir, url, title: `naru on ${hostname()}` }, signal);
}

/** Updates the add-ons' objects and the Node's role, and starts the store observer, the dashboard and the backups. The observer's lines follow the output of `announce`. */
async function observe(
  follower: MachineFollower,
  { supervisor, probe }: { readonly supervisor: Supervisor; readonly probe: HealthProbe },
  context: CommandContext,
  announce: (dashboardUrl: string) => void,
): Promise<ReadyServices> {
  const { controlPlane } = follower;
  const { portBase } = controlPlane.options;
  const { host = LOOPBACK, exampleFile = exampleFileFrom(context.cwd) } = controlPlane.place.dashboard ?? {};
  await using cleanup = new AsyncDisposableStack();
  cleanup.use(await removeDisabledAddons(controlPlane, context.print));
  await announceLocalRegistry(controlPlane, context.print);
  cleanup.use(await labelOwnNode(controlPlane));
  let print = (_view: StoreView): void => undefined;
  // In the background, the output goes to a log file or to the journal.
  const isWatched = !isNotifying(context.env) && !fstatSync(process.stdout.fd).isFile();
  const observer = cleanup.use(await StoreObserver.start(controlPlane, (view) => print(view), { isWatched }));
  cleanup.use(follower.subscribe(async (now) => await observer.setMembers(storeMembersOf(now))));
  // The members may have changed since this function began, as they do right after a join.
  await observer.setMembers(storeMembersOf(follower.controlPlane));
  const dashboard = await hostDashboard(controlPlane, {
    observer,
    probe,
    findings: supervisedFindings(follower, probe, { listsVolumes: true }, context),
    ...supervisedProcesses(supervisor, (command) => commandLine(command, context)),
    listen: { host, port: portBase + portOffsets.dashboard },
    ingressPort: portBase + portOffsets.ingressHttp,
    exampleFile,
    urlCommand: commandLine('dashboard', context),
  });
  announce(cleanup.use(dashboard).url);
  print = printStore(context.print);
  print(observer.view);
  cleanup.use(scheduleBackups(controlPlane.options, context));
  const owned = cleanup.move();
  return { dashboardUrl: dashboard.url, [Symbol.asyncDispose]: async () => await owned.disposeAsync() };
}

export async function controlPlaneServices(
  controlPlane: ControlPlane,
  { whenReady, logger, stop }: { whenReady: string | undefined; logger: Logger; stop: AbortController },
  context: CommandContext,
): Promise<MachineServices> {
  await using cleanup = new AsyncDisposableStack();
  const follower = cleanup.use(new MachineFollower(controlPlane, (line) => context.print(withCommands(line, context))));
  follower.subscribe(async (now) => await ensureClusterPki(pkiOptions(now)));
  const certificates = () => ({ ...pkiOptions(follower.controlPlane), print: context.print });
  const renewal = keepRenewed(certificates, { logger, signal: stop.signal });
  cleanup.defer(async () => {
    stop.abort();
    await renewal;
  });
  const probe = cleanup.use(await HealthProbe.open(controlPlane));
  const notifying = notify(follower, probe, stop.signal, context);
  cleanup.defer(async () => {
    stop.abort();
    await notifying;
  });
  const remover = cleanup.use(new NodeRemover(controlPlane, stop.signal));
  const onReady = async (status: ClusterStatus, supervisor: Supervisor): Promise<ReadyServices> => {
    await remover.report((line) => supervisor.notify(line));
    const ofNodes = controlPlane.nodes.pods === 'containers' ? await pressureWarnings(probe) : [];
    for (const line of [...(await startWarnings(controlPlane, probe, context)), ...ofNodes]) supervisor.notify(line);
    return await observe(follower, { supervisor, probe }, context, (dashboardUrl) => {
      printReady(follower.controlPlane, { ...status, dashboardUrl }, whenReady, context);
      if (!isNotifying(context.env)) context.print('Ctrl-C stops the cluster; its data is kept for the next start.');
    });
  };
  const agreement = controlPlane.expectsJoinedNodes
    ? await MachineAgreement.open(() => follower.controlPlane, probe)
    : undefined;
  if (agreement !== undefined) await follower.start(probe.store, (list) => agreement.noteList(list), stop.signal);
  const store = supervisedStore(follower, probe.store, storeCommands(controlPlane, context));
  const services = { ...controlPlanePatience(controlPlane, context), monitored: monitoredControlPlane(controlPlane) };
  const owned = cleanup.move();
  return {
    ...services,
    probe,
    store,
    agreement,
    onReady,
    [Symbol.asyncDispose]: async () => await owned.disposeAsync(),
  };
}

/** Connects the supervisor to this machine's store members, as the list of machines changes; undefined if it has none. */
function supervisedStore(
  follower: MachineFollower,
  admin: StoreAdmin,
  commands: StoreCommands,
): SupervisedStore | undefined {
  const { controlPlane } = follower;
  if (controlPlane.members.length === 0) return undefined;
  const record = new StoreRecord(controlPlane);
  return {
    hasRemoteMembers: controlPlane.allMembers.length > controlPlane.members.length,
    prepare: (spec) =>
      spec.role === 'kv' ? async (options) => await prepareMember(follower.current(spec), record, options) : undefined,
    keeper(ports) {
      follower.manage(ports);
      return new StoreKeeper({
        ...ports,
        get members() {
          return follower.controlPlane.members;
        },
        get remoteMembers() {
          return follower.controlPlane.remoteMembers;
        },
        mayJoin: (name) => follower.isListed(name),
        record,
        admin,
        commands,
      });
    },
  };
}
