import { existsSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { join, resolve } from 'node:path';
import { createLogger, parseFlags, UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { lowestBindablePort } from '@naru/node';
import { scheduleBackups } from '../backups/backup-schedule.ts';
import { parseScheduleFlags, scheduleFlags } from '../backups/schedule-flags.ts';
import { RefusedError } from '../base/errors.ts';
import { imageClusterCommand, unsupportedSystem } from '../base/installation.ts';
import { launcherSettings } from '../base/launcher-settings.ts';
import { commandLine, withCommands, type CommandContext } from '../base/terminal.ts';
import { dashboardLine, exampleFileFrom, hostDashboard } from '../daemon/dashboard/host-dashboard.ts';
import { supervisedProcesses } from '../daemon/dashboard/supervised-processes.ts';
import { monitoredControlPlane } from '../daemon/monitoring/monitored-machine.ts';
import {
  adoptFlag,
  keepsLeftovers,
  reportRunning,
  supervise,
  superviseInBackground,
  type Supervised,
} from '../daemon/supervise.ts';
import { supervisedStore } from '../daemon/supervised-store.ts';
import { ContainerMachine } from '../host/container-machine.ts';
import { requireContainers } from '../host/containerd/container-runtimes.ts';
import { networksOf } from '../host/host-addresses.ts';
import { refuseOtherOwner } from '../host/machine-claim.ts';
import { describePortConflict, requireAddress } from '../host/port-conflict.ts';
import { givenRegistryFlag, parseRegistryFlags, registryFlags } from '../host/registries/registry-flags.ts';
import { prepareHostNode, withHostRuntime } from '../host/remote-runtime/cluster-runtime.ts';
import { chooseHostRuntime, hostRuntimeFlags } from '../host/remote-runtime/host-runtime-flags.ts';
import { missingForEgress } from '../host/requirements.ts';
import { prepareNamespaces } from '../host/rootless/namespace-setup.ts';
import { isOutsideNamespaces, withRootless } from '../host/rootless/rootless-options.ts';
import { fixedPorts, prepareLauncher, runLaunched, stopNamespaces } from '../host/rootless/rootlesskit.ts';
import { isNotifying } from '../host/systemd/notify.ts';
import { checkMachine } from '../membership/control-plane/check-machine.ts';
import { MachineFollower } from '../membership/control-plane/machine-follower.ts';
import { ensureClusterPki, keepRenewed } from '../pki/cluster-pki.ts';
import { pkiOptions } from '../pki/pki-options.ts';
import { componentCommand } from '../process/component-command.ts';
import { CONTAINER_NODES_MAX } from '../spec/container-network.ts';
import { files } from '../spec/data-dir-layout.ts';
import { extraConfigFlag, givenExtraConfig } from '../spec/extra-config.ts';
import { withCheckedPool } from '../spec/load-balancer-pool.ts';
import { optionChanges } from '../spec/option-changes.ts';
import { compactConflict, containerRuntimes, type ClusterOptions } from '../spec/options.ts';
import { ANY_ADDRESS, portOffsets } from '../spec/placement.ts';
import { describeCluster, type Topology } from '../spec/topology.ts';
import { claimDataDir, protectNodeDirs } from '../state/data-dir.ts';
import { describeFullDisk } from '../state/disk-space.ts';
import { refuseCompose } from '../state/find-cluster.ts';
import { resolveOptions, saveOptions } from '../state/saved-options.ts';
import { storeMembersOf } from '../store/cluster-access.ts';
import { etcdFlags, parseEtcdFlags } from '../store/etcd-flags.ts';
import { StoreObserver } from '../store/observer/store-observer.ts';
import type { StoreView } from '../store/observer/store-view.ts';
import { describeDegraded, describeFailedQuorum, storeCommands } from '../store/store-advice.ts';
import { checkComponentFlags, refuseUnreadableData } from '../supervisor/check-config.ts';
import type { ReadyServices } from '../supervisor/control-server.ts';
import { lockDataDir } from '../supervisor/data-dir-lock.ts';
import { HealthProbe } from '../supervisor/health.ts';
import type { ClusterStatus, Supervisor } from '../supervisor/supervisor.ts';
import { dataDirFlag, validityFlag, type Command } from './command.ts';
import { runtimeNotice } from './runtime-notice.ts';
import { backgroundLines, exampleCommands } from './start-banner.ts';
import { checkStore, openStoreRecord } from './store-preflight.ts';
import { printStore } from './watch.ts';

const upFlags = {
  ...dataDirFlag,
  detach: {
    type: 'boolean',
    default: false,
    description: 'Run in the background, and return when the cluster is ready.',
  },
  existing: {
    type: 'boolean',
    default: false,
    description: 'Fail instead of creating a cluster if the data directory has none.',
  },
  nodes: { type: 'integer', min: 0, max: 500, description: 'Number of nodes. (default 2)' },
  compact: {
    type: 'boolean',
    description:
      'Run one store member, one API server and the other components in one process, to save memory and CPU.',
  },
  kv: { type: 'integer', min: 1, max: 9, description: 'Number of store members, 1 to 9. (default 3)' },
  ...etcdFlags,
  apiservers: {
    type: 'integer',
    min: 1,
    max: 16,
    description: 'Number of API servers. They share one port. (default 2)',
  },
  'port-base': {
    type: 'integer',
    min: 1024,
    max: 65_000,
    description: "First port of the cluster's port range. The API server listens on this port + 3. (default 6440)",
  },
  runtime: {
    type: 'string',
    values: [...containerRuntimes, 'docker'],
    description:
      'Pod runtime: process (host processes), hollow (simulated pods), containerd, docker (the cluster in one container), or remote, which --container-runtime-endpoint implies. (default process)',
  },
  ...hostRuntimeFlags,
  listen: {
    type: 'string',
    description:
      'IPv4 address on which to serve the API, the ingress and NodePorts in addition to localhost; 0.0.0.0 for all interfaces. An empty value removes it.',
  },
  'load-balancer-pool': {
    type: 'list',
    description:
      'Unused addresses on the network of --listen for LoadBalancer Services, as CIDRs or FIRST-LAST. One node announces each address. An empty value removes the pool.',
  },
  'node-ports': {
    type: 'string',
    description:
      'With --runtime docker, the NodePorts to publish, as FIRST-LAST. (default ten ports; 30080-30089 for the default --port-base)',
  },
  egress: {
    type: 'boolean',
    description:
      'Allow container nodes and their pods to reach external networks through NAT. Required to pull images. (default true with --runtime docker)',
  },
  ...registryFlags,
  'node-capacity': {
    type: 'list',
    description: 'Capacity that each node reports, for example cpu=4,memory=8Gi,pods=110.',
  },
  'legacy-tokens': {
    type: 'boolean',
    description: 'Create a token Secret for each ServiceAccount, as Kubernetes did before 1.24.',
  },
  ...scheduleFlags,
  ...validityFlag,
  ...extraConfigFlag,
  force: {
    type: 'boolean',
    default: false,
    description: 'Apply a change of --extra-config even if it makes stored objects unreadable.',
  },
  'when-ready': {
    type: 'string',
    description: 'Text to print when the cluster is ready, instead of the example commands.',
  },
  ...adoptFlag,
  timeout: {
    type: 'duration',
    default: 120_000,
    description: 'How long to wait for the cluster to become ready; 0 for no limit.',
  },
} as const satisfies FlagTable;

export type UpFlags = FlagValues<typeof upFlags>;

/** @throws UsageError */
export function parseUpFlags(argv: readonly string[]): UpFlags {
  const values = { ...parseFlags(upFlags, argv), 'extra-config': givenExtraConfig(upFlags, argv) };
  if (values.listen && !isIPv4(values.listen))
    throw new UsageError(
      `invalid argument ${JSON.stringify(values.listen)} for "--listen" flag: must be an IPv4 address`,
    );
  return values;
}

function printReady(topology: Topology, values: UpFlags, status: ClusterStatus, context: CommandContext): void {
  const { dataDir } = topology.options;
  const down = status.processes
    .filter(({ role, state }) => role === 'kv' && state !== 'running')
    .map(({ name }) => name);
  if (down.length > 0)
    context.print(describeDegraded(down, topology.allMembers.length, storeCommands(topology, context)));
  // Keep the dashboard's token out of the journal, which other users may be able to read.
  if (status.dashboardUrl !== undefined && !isNotifying(context.env)) context.print(dashboardLine(status.dashboardUrl));
  if (values['when-ready'] !== undefined) {
    context.print(values['when-ready'].trimEnd());
    return;
  }
  const hasWholeStore = topology.etcd === undefined && topology.allMembers.length === topology.members.length;
  const last = commandLine(
    hasWholeStore && topology.options.compact !== true ? 'kill kv-leader' : 'status',
    dataDir,
    context,
  );
  const lines = [
    ...exampleCommands({ dataDir, server: topology.server, seconds: status.readySeconds, last }),
    ...runtimeNotice(topology.options, {
      lowestPort: lowestBindablePort(),
      imageCommand: imageClusterCommand(context),
    }),
    '',
  ];
  for (const line of lines) context.print(line);
}

function supervisedOf(topology: Topology, values: UpFlags, context: CommandContext): Supervised {
  const { processes, options } = topology;
  const noQuorumAdvice = describeFailedQuorum(storeCommands(topology, context));
  const supervised = {
    dataDir: options.dataDir,
    processes,
    extraConfig: options.extraConfig,
    timeoutMs: values.timeout,
  };
  if (options.machines === undefined || options.machines.others.length === 0) return { ...supervised, noQuorumAdvice };
  // After a power failure, the first machine to start must still run when the second one does.
  const keepsWaiting = async (): Promise<boolean> => {
    const down = commandLine('down', options.dataDir, context);
    context.print(`this machine keeps running, since the others may need it for a quorum. To stop it: ${down}`);
    return await Promise.resolve(true);
  };
  return { ...supervised, keepsWaiting };
}

/** Starts the store observer, the dashboard and the backups. The observer's lines follow the output of `announce`. */
async function observe(
  follower: MachineFollower,
  supervisor: Supervisor,
  context: CommandContext,
  announce: (dashboardUrl: string) => void,
): Promise<ReadyServices> {
  const { topology } = follower;
  const { dataDir, portBase, launcher } = topology.options;
  await using cleanup = new AsyncDisposableStack();
  let print = (_view: StoreView): void => undefined;
  const observer = cleanup.use(await StoreObserver.start(topology, (view) => print(view)));
  cleanup.use(follower.subscribe(async (now) => await observer.setMembers(storeMembersOf(now))));
  const dashboard = await hostDashboard(topology, {
    observer,
    ...supervisedProcesses(supervisor, (command) => commandLine(command, dataDir, context)),
    // Docker forwards a published port to the container's own address.
    listen: { host: launcher === undefined ? LOOPBACK : ANY_ADDRESS, port: portBase + portOffsets.dashboard },
    ingressPort: portBase + portOffsets.ingressHttp,
    exampleFile: launcher?.exampleFile ?? exampleFileFrom(context.cwd),
  });
  announce(cleanup.use(dashboard).url);
  print = printStore(context.print);
  print(observer.view);
  cleanup.use(scheduleBackups(topology.options, context));
  const owned = cleanup.move();
  return { dashboardUrl: dashboard.url, [Symbol.asyncDispose]: async () => await owned.disposeAsync() };
}

async function superviseHere(topology: Topology, values: UpFlags, context: CommandContext): Promise<number> {
  const stop = new AbortController();
  context.signal.addEventListener('abort', () => stop.abort(), { once: true });
  const logger = createLogger({ name: 'naru', level: 'warn' });
  await using follower = new MachineFollower(topology, (line) =>
    context.print(withCommands(line, topology.options.dataDir, context)),
  );
  follower.subscribe(async (now) => await ensureClusterPki(pkiOptions(now)));
  const renewal = keepRenewed(() => ({ ...pkiOptions(follower.topology), print: context.print }), {
    logger,
    signal: stop.signal,
  });
  await using _renewal = {
    async [Symbol.asyncDispose]() {
      stop.abort();
      await renewal;
    },
  };
  await using _namespaces = await prepareNamespaces(topology, logger);
  await using _machine = await ContainerMachine.prepare(topology, context);
  await using _hostNode = await prepareHostNode(topology, context);
  await using probe = await HealthProbe.open(topology);
  const onReady = async (status: ClusterStatus, supervisor: Supervisor): Promise<ReadyServices> =>
    await observe(follower, supervisor, context, (dashboardUrl) => {
      printReady(follower.topology, values, { ...status, dashboardUrl }, context);
      context.print('Ctrl-C stops the cluster; its data is kept for the next start.');
    });
  await follower.start(probe.store, stop.signal);
  const store = supervisedStore(follower, probe.store, storeCommands(topology, context));
  const supervised = {
    ...supervisedOf(topology, values, context),
    optionsFile: files.cluster,
    monitored: monitoredControlPlane(topology),
  };
  return await supervise({ ...supervised, probe, logger, store, onReady }, context, stop);
}

async function superviseDetached(topology: Topology, values: UpFlags, context: CommandContext): Promise<number> {
  const { options } = topology;
  const launcher = isOutsideNamespaces(options, context.env) ? await prepareLauncher(topology, context.env) : undefined;
  const status = await superviseInBackground(
    { ...supervisedOf(topology, values, context), launcher, command: ['up', '--existing'] },
    context,
  );
  if (status === undefined) return 1;
  printReady(topology, values, status, context);
  for (const line of backgroundLines((command) => commandLine(command, options.dataDir, context))) context.print(line);
  return 0;
}

/** Runs the supervisor of a cluster without root in the foreground. */
async function superviseInNamespaces(topology: Topology, values: UpFlags, context: CommandContext): Promise<number> {
  const flags = [`--data-dir=${topology.options.dataDir}`, `--timeout=${values.timeout}ms`];
  if (values['when-ready'] !== undefined) flags.push(`--when-ready=${values['when-ready']}`);
  return await runLaunched(await prepareLauncher(topology, context.env), ['up', '--existing', ...flags], context);
}

async function up(context: CommandContext): Promise<number> {
  const values = parseUpFlags(context.argv);
  const unsupported = unsupportedSystem(process.platform);
  if (unsupported !== undefined) {
    context.print(unsupported);
    return 1;
  }
  if (values['node-ports'] !== undefined) throw new UsageError('--node-ports requires --runtime docker');
  const dataDir = resolve(context.cwd, values['data-dir']);
  await refuseCompose(dataDir, 'run `docker compose up`');
  if (values.existing && !existsSync(join(dataDir, files.cluster)))
    throw new UsageError(`--existing: no cluster found in ${dataDir}`);
  await using lock = await lockDataDir(dataDir);
  const saved = existsSync(join(dataDir, files.cluster)) ? await resolveOptions(dataDir, {}) : undefined;
  const requested = await resolveOptions(dataDir, {
    portBase: values['port-base'],
    kv: values.kv,
    etcd: parseEtcdFlags(values, context.cwd),
    apiservers: values.apiservers,
    compact: values.compact,
    nodes: values.nodes,
    runtime:
      (values.runtime as ClusterOptions['runtime'] | undefined) ??
      (values['container-runtime-endpoint'] === undefined ? undefined : 'remote'),
    listen: values.listen,
    loadBalancerPool: values['load-balancer-pool']?.join(),
    egress: values.egress,
    registries: await parseRegistryFlags(values, context.cwd),
    nodeCapacity: values['node-capacity']?.join(),
    backups: parseScheduleFlags(values, context.cwd),
    legacyTokens: values['legacy-tokens'],
    certificateValidityMs: values['certificate-validity-period'],
    extraConfig: values['extra-config'],
    launcher: launcherSettings(context.env),
  });
  const conflict = requested.compact === true ? compactConflict(requested) : undefined;
  if (conflict !== undefined) throw new UsageError(`a compact cluster (--compact) cannot have ${conflict}`);
  const hostRuntime = chooseHostRuntime(values, requested.hostRuntime, context.cwd);
  if (requested.etcd !== undefined && values.kv !== undefined)
    throw new UsageError('--kv cannot be used with an external etcd (--etcd-servers)');
  if (requested.egress === true && requested.runtime !== 'containerd')
    throw new UsageError("--egress requires --runtime containerd; the other runtimes already use the host's network");
  const registryFlag = givenRegistryFlag(values);
  if (registryFlag !== undefined && requested.runtime !== 'containerd')
    throw new UsageError(`--${registryFlag} requires a runtime that runs images; see \`naru doctor\``);
  const missing = requested.egress === true ? missingForEgress(context.env) : undefined;
  if (missing !== undefined)
    throw new UsageError(`this host does not meet the requirements of --egress:\n  ${missing}`);
  if (requested.runtime === 'containerd' && requested.nodes > CONTAINER_NODES_MAX)
    throw new UsageError(
      `--nodes ${requested.nodes}: --runtime containerd supports at most ${CONTAINER_NODES_MAX} nodes`,
    );
  checkMachine(requested);
  const resolved = await withRootless(requested, context.env);
  // A saved pool is not checked again, so that the cluster also starts while its network is down.
  const isPoolKept = values['load-balancer-pool'] === undefined && values.listen === undefined;
  const options = isPoolKept ? resolved : withCheckedPool(resolved, networksOf);
  const needsNamespaces = isOutsideNamespaces(options, context.env);
  if (lock === undefined)
    return await reportRunning(
      { dataDir, what: 'cluster', detach: values.detach },
      optionChanges(saved ?? options, options),
      context,
    );
  const topology = describeCluster(await withHostRuntime(options, hostRuntime, context));
  // Before the options are saved: the runtime of a data directory cannot be changed afterwards.
  if (topology.containers !== undefined && !needsNamespaces) requireContainers(context.env, '--runtime containerd');
  const recordClaim = await claimDataDir(dataDir, 'cluster');
  if (topology.containers !== undefined && options.rootless === undefined)
    refuseOtherOwner({ runFolder: topology.containers.runFolder, dataDir });
  if (needsNamespaces && requested.rootless !== undefined) {
    // New namespaces cannot adopt the pods that a killed supervisor has left.
    const errors = await stopNamespaces(dataDir, undefined, context);
    if (errors !== undefined) context.print(['stopped what was left over from a previous run', ...errors].join('\n  '));
  }
  const adopts = await keepsLeftovers(dataDir, values, context);
  // Adopted processes need a supervisor in any case.
  if (!adopts) await requireAddress('listen', options.listen);
  const full = adopts ? undefined : await describeFullDisk(dataDir);
  if (full !== undefined) throw new RefusedError(full);
  const taken = adopts
    ? undefined
    : await describePortConflict(topology.processes, options.portBase, needsNamespaces ? fixedPorts(topology) : []);
  if (taken !== undefined) {
    context.print(taken);
    return 1;
  }
  await checkStore(topology, context);
  await recordClaim();
  if (!existsSync(join(dataDir, files.adminPem))) context.print('generating certificates');
  await ensureClusterPki({ ...pkiOptions(topology), print: context.print });
  if (values['extra-config'] !== undefined) {
    const runner = { dataDir, command: await componentCommand(context.print), env: context.env };
    const before = saved?.extraConfig ?? [];
    const added = options.extraConfig?.filter((each) => !before.includes(each)) ?? [];
    await checkComponentFlags(topology.processes, added, runner);
    if (saved !== undefined && !values.force && !adopts) await refuseUnreadableData(topology, before, runner);
  }
  await saveOptions(topology.options);
  for (const line of optionChanges(saved ?? topology.options, topology.options)) context.print(`changed ${line}`);
  await openStoreRecord(topology);
  await protectNodeDirs(dataDir, topology.processes);
  // The supervisor is another process, and takes the lock itself.
  if (needsNamespaces || values.detach) await lock[Symbol.asyncDispose]();
  if (needsNamespaces && !values.detach) return await superviseInNamespaces(topology, values, context);
  const what = options.compact === true ? 'a compact cluster' : `${topology.processes.length} processes`;
  context.print(`starting ${what} (API server: ${topology.server})`);
  return values.detach
    ? await superviseDetached(topology, values, context)
    : await superviseHere(topology, values, context);
}

export const upCommand: Command = {
  summary: 'Create a cluster, or start an existing one',
  details: `The command supervises the cluster's processes and restarts any that exit. Ctrl-C stops the cluster
gracefully; a second Ctrl-C kills the pods. The admin kubeconfig is admin.kubeconfig in the data directory.

Cluster options are saved in cluster.json in the data directory, and apply to later starts until a flag
overrides them; an empty value removes one. --port-base, --kv and --runtime are fixed when the cluster is created.

The components of --extra-config are kv, apiserver, controller-manager, scheduler, cluster-dns, ingress,
metrics-server, kubelet and kube-proxy.

Examples:
  naru up --detach --nodes 3
  naru up --compact --nodes 1                                          # for a small machine or CI
  naru up --data-dir ~/naru-2 --port-base 6540                         # a second cluster
  naru up --runtime docker                                             # run images, in a Docker container
  sudo naru up --runtime containerd --egress --data-dir /var/lib/naru  # pull and run images`,
  usage: 'naru up [flags]',
  flags: upFlags,
  supervises: true,
  run: up,
};
