/** The supervisor's process on a control-plane machine: the processes, and the services that run beside them. */
import { addAbortListener } from 'node:events';
import { fstatSync } from 'node:fs';
import { createLogger } from '@naru/component';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { scheduleBackups } from '../backups/backup-schedule.ts';
import { commandLine, withCommands, type CommandContext } from '../base/terminal.ts';
import { HealthProbe } from '../health/health-probe.ts';
import { memoryWarning } from '../health/memory-use.ts';
import { pressureWarnings } from '../health/node-state.ts';
import { copyLoadedImages } from '../host/images/copy-loaded-images.ts';
import { isNotifying } from '../host/systemd/notify.ts';
import { MachineAgreement } from '../membership/control-plane/machine-agreement.ts';
import { MachineFollower } from '../membership/control-plane/machine-follower.ts';
import { imageStoresOf } from '../nodes/namespaces/namespace-setup.ts';
import { openNodeHost } from '../nodes/open-node-host.ts';
import { ensureClusterPki, keepRenewed } from '../pki/cluster-pki.ts';
import { pkiOptions } from '../pki/pki-options.ts';
import { prepareNamespaces } from '../places/rootless/namespace-setup.ts';
import { ANY_ADDRESS, portOffsets } from '../spec/ports.ts';
import type { ControlPlane } from '../spec/topology.ts';
import { storeMembersOf } from '../store/cluster-access.ts';
import { prepareMember } from '../store/member-launch.ts';
import { StoreObserver } from '../store/observer/store-observer.ts';
import { printStore, type StoreView } from '../store/observer/store-view.ts';
import type { StoreAdmin } from '../store/store-admin.ts';
import { describeFailedQuorum, storeCommands, type StoreCommands } from '../store/store-advice.ts';
import { StoreKeeper } from '../store/store-keeper.ts';
import { StoreRecord } from '../store/store-record.ts';
import type { ReadyServices } from './control/control-server.ts';
import type { Supervised } from './progress.ts';
import { announceLocalRegistry } from './services/addons/local-registry.ts';
import { removeDisabledAddons } from './services/addons/remove-addons.ts';
import { exampleFileFrom, hostDashboard } from './services/dashboard/host-dashboard.ts';
import { supervisedProcesses } from './services/dashboard/supervised-processes.ts';
import { monitoredControlPlane } from './services/monitoring/monitored-machine.ts';
import { NodeRemover } from './services/nodes/node-remover.ts';
import { refusedWorkloadsWarning } from './services/nodes/refused-workloads.ts';
import { printReady } from './start-banner.ts';
import { supervise, type SupervisedStore } from './supervise.ts';
import type { ClusterStatus, Supervisor } from './supervisor.ts';

export function supervisedCluster(controlPlane: ControlPlane, timeoutMs: number, context: CommandContext): Supervised {
  const supervised = { machine: controlPlane, timeoutMs };
  if ((controlPlane.options.machines?.others.length ?? 0) === 0)
    return { ...supervised, noQuorumAdvice: describeFailedQuorum(storeCommands(controlPlane, context)) };
  // After a power failure, the first machine to start must still run when the second one does.
  const keepsWaiting = async (): Promise<boolean> => {
    const down = commandLine('down', context);
    context.print(`this machine keeps running, since the others may need it for a quorum. To stop it: ${down}`);
    return await Promise.resolve(true);
  };
  return { ...supervised, keepsWaiting };
}

/** Updates the add-ons' objects, and starts the store observer, the dashboard and the backups. The observer's lines follow the output of `announce`. */
async function observe(
  follower: MachineFollower,
  { supervisor, probe }: { readonly supervisor: Supervisor; readonly probe: HealthProbe },
  context: CommandContext,
  announce: (dashboardUrl: string) => void,
): Promise<ReadyServices> {
  const { controlPlane } = follower;
  const { portBase, launcher } = controlPlane.options;
  await using cleanup = new AsyncDisposableStack();
  cleanup.use(await removeDisabledAddons(controlPlane, context.print));
  await announceLocalRegistry(controlPlane, context.print);
  let print = (_view: StoreView): void => undefined;
  // In the background, the output goes to a log file or to the journal.
  const isWatched = !isNotifying(context.env) && !fstatSync(process.stdout.fd).isFile();
  const observer = cleanup.use(await StoreObserver.start(controlPlane, (view) => print(view), { isWatched }));
  cleanup.use(follower.subscribe(async (now) => await observer.setMembers(storeMembersOf(now))));
  const dashboard = await hostDashboard(controlPlane, {
    observer,
    probe,
    ...supervisedProcesses(supervisor, (command) => commandLine(command, context)),
    // Docker forwards a published port to the container's own address.
    listen: { host: launcher === undefined ? LOOPBACK : ANY_ADDRESS, port: portBase + portOffsets.dashboard },
    ingressPort: portBase + portOffsets.ingressHttp,
    exampleFile: launcher?.exampleFile ?? exampleFileFrom(context.cwd),
  });
  announce(cleanup.use(dashboard).url);
  print = printStore(context.print);
  print(observer.view);
  cleanup.use(scheduleBackups(controlPlane.options, context));
  const owned = cleanup.move();
  return { dashboardUrl: dashboard.url, [Symbol.asyncDispose]: async () => await owned.disposeAsync() };
}

export async function superviseCluster(
  controlPlane: ControlPlane,
  { timeoutMs, whenReady }: { readonly timeoutMs: number; readonly whenReady: string | undefined },
  context: CommandContext,
): Promise<number> {
  const stop = new AbortController();
  addAbortListener(context.signal, () => stop.abort());
  const logger = createLogger({ name: 'naru', level: 'warn' });
  await using follower = new MachineFollower(controlPlane, (line) => context.print(withCommands(line, context)));
  follower.subscribe(async (now) => await ensureClusterPki(pkiOptions(now)));
  const renewal = keepRenewed(() => ({ ...pkiOptions(follower.controlPlane), print: context.print }), {
    logger,
    signal: stop.signal,
  });
  await using _renewal = {
    async [Symbol.asyncDispose]() {
      stop.abort();
      await renewal;
    },
  };
  await using _namespaces = await prepareNamespaces(controlPlane, logger, context.env);
  const { nodes } = controlPlane;
  await using host = await openNodeHost(nodes, context).prepare();
  using copies =
    nodes.kind === 'containerd' ? copyLoadedImages(imageStoresOf(nodes.network), context.print) : undefined;
  await using probe = await HealthProbe.open(controlPlane);
  await using remover = new NodeRemover(controlPlane, stop.signal);
  const onReady = async (status: ClusterStatus, supervisor: Supervisor): Promise<ReadyServices> => {
    await copies?.settled();
    const notify = (line: string): void => {
      context.print(line);
      supervisor.addNotice(line);
    };
    await remover.report(notify);
    const warning = await memoryWarning(controlPlane, probe);
    if (warning !== undefined) notify(warning);
    const refused = await refusedWorkloadsWarning(controlPlane, context);
    if (refused !== undefined) notify(refused);
    if (host !== undefined) for (const line of await pressureWarnings(probe)) notify(line);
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
  const supervised = {
    ...supervisedCluster(controlPlane, timeoutMs, context),
    monitored: monitoredControlPlane(controlPlane),
  };
  return await supervise({ ...supervised, host, probe, logger, store, agreement, onReady }, context, stop);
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
