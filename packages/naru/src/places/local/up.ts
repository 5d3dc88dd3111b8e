/** `naru up` on this host. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { UsageError } from '@naru/component';
import { memoryLimitBytes } from '@naru/node/machine-memory';
import { toolsOf } from '../../backups/local-tools.ts';
import { prepareRepositories } from '../../backups/repository/repositories.ts';
import { markBackupDir } from '../../backups/rotate-backups.ts';
import { unsupportedSystem } from '../../base/installation.ts';
import { withCommands, type CommandContext } from '../../base/terminal.ts';
import { requireIngressProxy } from '../../host/ingress-proxy.ts';
import { chooseRanges } from '../../host/network/route-overlaps.ts';
import { missingForIpv6, refuseMissing } from '../../host/requirements.ts';
import { reconfigure } from '../../machine/describe-machine.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { optionChanges } from '../../machine/option-changes.ts';
import { resolveCluster, withFixedRanges, withRuntime } from '../../machine/resolve-cluster.ts';
import { savedCluster } from '../../machine/saved-machine.ts';
import { checkAgreement } from '../../membership/control-plane/machine-agreement.ts';
import { ensureClusterPki } from '../../pki/cluster-pki.ts';
import { pkiOptions } from '../../pki/pki-options.ts';
import { files } from '../../spec/data-dir-layout.ts';
import { backupSettings } from '../../spec/options.ts';
import { describeMemoryShortage } from '../../spec/memory-budget.ts';
import { claimDataDir } from '../../state/data-dir.ts';
import { memberDataDirs } from '../../store/member-launch.ts';
import { refuseUnreadableData } from '../../supervisor/check-config.ts';
import { lockDataDir } from '../../supervisor/data-dir-lock.ts';
import { backgroundLines, printReady, serverText } from '../../supervisor/start-banner.ts';
import type { UpRequest } from '../backend.ts';
import { namespacesToEnter } from '../rootless/rootless-place.ts';
import { recordDroppedNodes, stopDroppedNodes } from './drop-nodes.ts';
import { commitOptions, reportRunning, startMachine, type Start } from './start.ts';
import { checkStore, openStoreRecord } from './store-preflight.ts';

/** Without cluster.json, an external etcd or a restored snapshot may still hold addresses of the default ranges. */
const hasEmptyStore = ({ etcd, processes }: ControlPlane): boolean =>
  etcd === undefined && !memberDataDirs(processes).some((each) => existsSync(each));

async function withRanges(
  requested: ControlPlane,
  before: ControlPlane | undefined,
  { print }: CommandContext,
): Promise<ControlPlane> {
  if (before !== undefined) return withFixedRanges(before, requested);
  if (!hasEmptyStore(requested)) return requested;
  const { options, notes } = await chooseRanges(requested.options, requested.nodes.routes);
  for (const line of notes) print(line);
  return reconfigure(requested, options);
}

/** Refuses a change of options that the other machines or the stored data do not allow. */
async function checkChange(
  before: ControlPlane,
  now: ControlPlane,
  request: UpRequest,
  context: CommandContext,
): Promise<void> {
  const { force = false, adopt, detach } = request;
  const found = await checkAgreement(now, { before, isForced: force, isUnattended: adopt });
  // A supervisor in the foreground prints them itself.
  for (const text of detach ? found : []) context.remark(withCommands(`warning: ${text}`, context));
  if (!force) await refuseUnreadableData(now, before.options.extraConfig ?? [], context);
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
  const before = exists() ? await savedCluster(dataDir) : undefined;
  const requested = await withRanges(await resolveCluster(request, context), before, context);
  if (lock === undefined) {
    const changes = optionChanges((before ?? requested).options, requested.options);
    return await reportRunning('cluster', request, changes, context);
  }

  const controlPlane = await withRuntime(requested, request.hostRuntime, context);
  const { options, place, processes } = controlPlane;
  // Before the options are saved: the runtime of a data directory cannot be changed afterwards.
  if (options.ipFamily !== undefined)
    refuseMissing(`--ip-family ${options.ipFamily}`, missingForIpv6({ canEnable: place.mayEnableIpv6 === true }));
  await controlPlane.nodes.openHost(context).check();
  await requireIngressProxy(controlPlane);
  const recordClaim = await claimDataDir(dataDir, 'cluster');
  const namespaces = namespacesToEnter(place, env);
  // New namespaces cannot adopt the pods that a killed supervisor has left.
  const errors = before && (await namespaces?.stop(undefined, context));
  if (errors !== undefined) print(['stopped what was left over from a previous run', ...errors].join('\n  '));
  if (before !== undefined && namespaces === undefined) await stopDroppedNodes(before, controlPlane, context);

  const prepare = async (takesOver: boolean): Promise<void> => {
    await checkStore(controlPlane, context);
    const shortage = describeMemoryShortage(processes, memoryLimitBytes());
    if (shortage !== undefined) context.remark(shortage);
    await recordClaim();
    if (!existsSync(join(dataDir, files.adminPem))) print('generating certificates');
    await ensureClusterPki({ ...pkiOptions(controlPlane), print });
    await commitOptions(controlPlane, before, context, {
      async check() {
        if (before !== undefined && !takesOver) await checkChange(before, controlPlane, request, context);
      },
      async beforeSave() {
        const backupDir = options.backups?.dir;
        if (backupDir !== undefined && backupDir !== before?.options.backups?.dir) await markBackupDir(backupDir);
        const { target } = backupSettings(options);
        // An unchanged repository is left alone: the cluster must start while it is out of reach.
        if (target !== undefined && !isDeepStrictEqual(target, before && backupSettings(before.options).target))
          await prepareRepositories(target, toolsOf(controlPlane, context), context);
        if (before !== undefined) await recordDroppedNodes(before, controlPlane);
      },
    });
    await openStoreRecord(controlPlane);
  };
  const what = options.compact === true ? 'a compact cluster' : `${processes.length} processes`;
  const start: Start = {
    request,
    lock,
    address: ['listen', options.listen],
    portBase: before === undefined ? options.portBase : undefined,
    ...(namespaces && {
      namespaces: {
        ports: namespaces.ports(controlPlane),
        launcher: async () => await namespaces.launcher(controlPlane, env),
      },
    }),
    prepare,
    lines: [`starting ${what} (API server: ${controlPlane.server})`],
    onDetached(status) {
      if (request.startsAtBoot === true) return printReady(controlPlane, status, serverText(status, context), context);
      printReady(controlPlane, status, request.whenReady, context);
      for (const line of backgroundLines(context)) print(line);
    },
  };
  return await startMachine(controlPlane, start, context);
}
