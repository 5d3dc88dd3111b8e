/** `naru up` on this host. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { UsageError } from '@naru/component';
import { markBackupDir } from '../../backups/rotate-backups.ts';
import { unsupportedSystem } from '../../base/installation.ts';
import { launcherSettings } from '../../base/launcher-settings.ts';
import { withCommands, type CommandContext } from '../../base/terminal.ts';
import { memoryLimitBytes } from '@naru/node/machine-memory';
import { superviseInBackground } from '../../supervisor/background.ts';
import { superviseCluster, supervisedCluster } from '../../supervisor/cluster-daemon.ts';
import { backgroundLines, printReady } from '../../supervisor/start-banner.ts';
import { networksOf, withHostNode, withListenIpv6 } from '../../host/host-addresses.ts';
import { refuseOtherOwner } from '../../host/machine-claim.ts';
import { imageAdvice } from '../../nodes/image-advice.ts';
import { requireIngressProxy } from '../../host/ingress-proxy.ts';
import { chooseRanges } from '../../host/network/route-overlaps.ts';
import { openNodeHost } from '../../nodes/open-node-host.ts';
import { checkHostRuntime, chooseHostRuntime } from '../../nodes/host/runtime-checks.ts';
import { missingForIpv6, refuseMissing } from '../../host/requirements.ts';
import { isOutsideNamespaces, withRootless } from '../rootless/delegated-cgroup.ts';
import { fixedPorts, prepareLauncher, runLaunched, stopNamespaces } from '../rootless/rootlesskit.ts';
import { checkMachine } from '../../membership/control-plane/check-machine.ts';
import { checkAgreement } from '../../membership/control-plane/machine-agreement.ts';
import { ensureClusterPki } from '../../pki/cluster-pki.ts';
import { pkiOptions } from '../../pki/pki-options.ts';
import { files, startCommands } from '../../spec/data-dir-layout.ts';
import { describeHostNode } from '../../spec/host-node.ts';
import { withCheckedPool } from '../../spec/load-balancer-pool.ts';
import { optionChanges } from '../../spec/option-changes.ts';
import type { ClusterOptions } from '../../spec/options.ts';
import { describeMemoryShortage } from '../../spec/memory-budget.ts';
import { describeCluster, type ControlPlane } from '../../spec/topology.ts';
import { validateOptions, validatePlatform } from '../../spec/validate-options.ts';
import { claimDataDir } from '../../state/data-dir.ts';
import { resolveOptions, saveOptions, withFixedRanges } from '../../state/saved-options.ts';
import { memberDataDirs } from '../../store/member-launch.ts';
import { refuseUnreadableData } from '../../supervisor/check-config.ts';
import { lockDataDir } from '../../supervisor/data-dir-lock.ts';
import type { UpRequest } from '../backend.ts';
import { recordDroppedNodes, stopDroppedNodes } from './drop-nodes.ts';
import { clearForStart, commitOptions, isTakingOver, reportRunning, type Needs } from './start.ts';
import { checkStore, openStoreRecord } from './store-preflight.ts';

/** The options of this start: the saved ones and the flags, validated. @throws UsageError or RefusedError */
async function resolveStart(
  { chosen, readOthers, hostRuntime }: UpRequest,
  { dataDir, env }: CommandContext,
): Promise<ClusterOptions> {
  const merged = await resolveOptions(dataDir, {
    ...chosen,
    ...(await readOthers?.()),
    launcher: launcherSettings(env),
  });
  validatePlatform(merged);
  const requested = withHostNode(merged);
  checkMachine(requested);
  const options = withListenIpv6(await withRootless(requested, env));
  const endpoint = chooseHostRuntime(hostRuntime, options.hostRuntime) !== undefined;
  validateOptions(options, { kv: chosen.kv !== undefined, endpoint, registryFlag: hostRuntime.registryFlag });
  // A saved pool is not checked again, so that the cluster also starts while its network is down.
  return (chosen.loadBalancerPool ?? chosen.listen) === undefined ? options : withCheckedPool(options, networksOf);
}

/** Without cluster.json, an external etcd or a restored snapshot may still hold addresses of the default ranges. */
const hasEmptyStore = (options: ClusterOptions): boolean =>
  options.etcd === undefined && !memberDataDirs(describeCluster(options).processes).some((each) => existsSync(each));

async function withRanges(
  requested: ClusterOptions,
  before: ClusterOptions | undefined,
  { print }: CommandContext,
): Promise<ClusterOptions> {
  if (before !== undefined) return withFixedRanges(before, requested);
  if (!hasEmptyStore(requested)) return requested;
  const { options, notes } = await chooseRanges(requested);
  for (const line of notes) print(line);
  return options;
}

/** Contacts the host's runtime, if the cluster uses one. */
async function withHostRuntime(
  options: ClusterOptions,
  request: UpRequest,
  context: CommandContext,
): Promise<ClusterOptions> {
  const choice = chooseHostRuntime(request.hostRuntime, options.hostRuntime);
  if (choice === undefined) return options;
  const runDir = describeHostNode(options).runFolder;
  refuseOtherOwner({ runDir, dataDir: context.dataDir });
  return { ...options, hostRuntime: await checkHostRuntime(choice, runDir, context, options.cni) };
}

/**
 * Starts the supervisor of a cluster that is prepared.
 * @param launcher the words that run it in new namespaces, if it needs them
 */
async function start(
  controlPlane: ControlPlane,
  { detach, timeoutMs, whenReady }: UpRequest,
  launcher: readonly string[] | undefined,
  context: CommandContext,
): Promise<number> {
  if (launcher !== undefined && !detach) {
    const flags = [`--data-dir=${context.dataDir}`, `--timeout=${timeoutMs}ms`];
    if (whenReady !== undefined) flags.push(`--when-ready=${whenReady}`);
    return await runLaunched(launcher, [...startCommands.cluster, ...flags], context);
  }
  const what =
    controlPlane.options.compact === true ? 'a compact cluster' : `${controlPlane.processes.length} processes`;
  context.print(`starting ${what} (API server: ${controlPlane.server})`);
  if (!detach) return await superviseCluster(controlPlane, { timeoutMs, whenReady }, context);
  const status = await superviseInBackground(supervisedCluster(controlPlane, timeoutMs, context), context, launcher);
  if (status === undefined) return 1;
  printReady(controlPlane, status, whenReady, context);
  for (const line of backgroundLines(context)) context.print(line);
  return 0;
}

export async function up(request: UpRequest, context: CommandContext): Promise<number> {
  const { dataDir, env, print } = context;
  const unsupported = unsupportedSystem(process.platform);
  if (unsupported !== undefined) {
    print(withCommands(unsupported, context));
    return 1;
  }
  if (request.nodePorts !== undefined) throw new UsageError('--node-ports requires --runtime docker');
  const exists = (): boolean => existsSync(join(dataDir, files.cluster));
  if (request.existing && !exists()) throw new UsageError(`--existing: no cluster found in ${dataDir}`);
  await using lock = await lockDataDir(dataDir);
  const before = exists() ? await resolveOptions(dataDir, {}) : undefined;
  const options = await withRanges(await resolveStart(request, context), before, context);
  if (lock === undefined)
    return await reportRunning('cluster', request, optionChanges(before ?? options, options), context);

  const controlPlane = describeCluster({
    ...(await withHostRuntime(options, request, context)),
    imageAdvice: imageAdvice(options, context),
  });
  // Before the options are saved: the runtime of a data directory cannot be changed afterwards.
  if (options.ipFamily !== undefined)
    refuseMissing(`--ip-family ${options.ipFamily}`, missingForIpv6({ canEnable: options.launcher !== undefined }));
  openNodeHost(controlPlane.nodes, context).check();
  await requireIngressProxy(controlPlane);
  const recordClaim = await claimDataDir(dataDir, 'cluster');
  const needsNamespaces = isOutsideNamespaces(options, env);
  // New namespaces cannot adopt the pods that a killed supervisor has left.
  const errors = needsNamespaces && before !== undefined ? await stopNamespaces(undefined, context) : undefined;
  if (errors !== undefined) print(['stopped what was left over from a previous run', ...errors].join('\n  '));
  const previous = before === undefined ? controlPlane : describeCluster(before);
  if (!needsNamespaces) await stopDroppedNodes(previous, controlPlane, context);
  const takesOver = await isTakingOver(request, context);
  const otherPorts = needsNamespaces ? fixedPorts(controlPlane) : [];
  const portBase = before === undefined ? options.portBase : undefined;
  const needs: Needs = { address: ['listen', options.listen], portBase, otherPorts };
  if (!takesOver && !(await clearForStart(controlPlane, needs, context))) return 1;
  await checkStore(controlPlane, context);
  const shortage = describeMemoryShortage(controlPlane.processes, memoryLimitBytes());
  if (shortage !== undefined) context.remark(shortage);

  await recordClaim();
  if (!existsSync(join(dataDir, files.adminPem))) print('generating certificates');
  await ensureClusterPki({ ...pkiOptions(controlPlane), print });
  const check = async (): Promise<void> => {
    if (before === undefined || takesOver) return;
    const circumstances = {
      before: previous,
      isForced: request.force === true,
      isUnattended: request.adopt,
    };
    const warnings = await checkAgreement(controlPlane, circumstances);
    // A supervisor in the foreground prints them itself.
    for (const text of request.detach ? warnings : []) context.remark(withCommands(`warning: ${text}`, context));
    if (request.force !== true) await refuseUnreadableData(controlPlane, before.extraConfig ?? [], context);
  };
  const save = async (): Promise<void> => {
    const backupDir = options.backups?.dir;
    if (backupDir !== undefined && backupDir !== before?.backups?.dir) await markBackupDir(backupDir);
    await recordDroppedNodes(previous, controlPlane);
    await saveOptions(controlPlane.options);
  };
  await commitOptions(controlPlane, { before, check, save }, context);
  await openStoreRecord(controlPlane);
  const launcher = needsNamespaces ? await prepareLauncher(controlPlane, env) : undefined;
  // The supervisor is another process, and takes the lock itself.
  if (launcher !== undefined || request.detach) await lock[Symbol.asyncDispose]();
  return await start(controlPlane, request, launcher, context);
}
