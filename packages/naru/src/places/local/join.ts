/** `naru join`, as a node or as a control-plane machine. */
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { findOfFamily, splitDualStack } from '@naru/api';
import { UsageError } from '@naru/component';
import { formatFlags } from '../../base/command-line.ts';
import { RefusedError } from '../../base/errors.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { requireContainers } from '../../host/containerd/container-runtimes.ts';
import { ipv6Beside, missingIpv6 } from '../../host/host-addresses.ts';
import { refuseOtherOwner } from '../../host/machine-claim.ts';
import { joinControlPlane } from '../../membership/control-plane/join-control-plane.ts';
import { endMembership, isFormerMember } from '../../membership/control-plane/rejoin.ts';
import { awaitMembership } from '../../membership/control-plane/survival.ts';
import { discover, trustsCa } from '../../membership/joining/discovery.ts';
import { checkIdentityFiles } from '../../membership/joining/identity-check.ts';
import { NodeClient } from '../../membership/joining/node-client.ts';
import { NodeProbe } from '../../membership/joining/node-probe.ts';
import { awaitServer } from '../../membership/joining/server-outage.ts';
import { knownServers, ServerTracker } from '../../membership/joining/server-tracker.ts';
import { addressOf, describeRouter, sourceAddressFor } from '../../membership/joining/source-address.ts';
import { checkHostRuntime, chooseHostRuntime, type HostRuntimeChoice } from '../../nodes/host/runtime-checks.ts';
import { openNodeHost } from '../../nodes/open-node-host.ts';
import { files } from '../../spec/data-dir-layout.ts';
import { isForControlPlane, mergeExtraConfig } from '../../spec/extra-config.ts';
import { nodeIpsOf, runDirOf } from '../../spec/host-node.ts';
import { describeJoinedNode, type JoinOptions } from '../../spec/joined-node.ts';
import { optionChanges } from '../../spec/option-changes.ts';
import { isForNodes, joinRows, withoutDefaults } from '../../spec/option-rows.ts';
import type { ClusterOptions, RowOptions } from '../../spec/options.ts';
import { claimDataDir } from '../../state/data-dir.ts';
import { lastGoodOptions, readJoinOptions, resolveOptions, saveJoinOptions } from '../../state/saved-options.ts';
import { changeDiskVolumes } from '../../state/volume-directories.ts';
import { superviseInBackground } from '../../supervisor/background.ts';
import { lockDataDir, lockStopped } from '../../supervisor/data-dir-lock.ts';
import { superviseNode, waitsOutOutage } from '../../supervisor/node-daemon.ts';
import { hostRuntimeNotice } from '../../supervisor/start-banner.ts';
import type { JoinRequest } from '../backend.ts';
import { clearForStart, commitOptions, isTakingOver, reportRunning } from './start.ts';
import { up } from './up.ts';

const nodeNameOf = ({ nodeName }: JoinRequest, before?: { readonly nodeName: string | undefined }): string =>
  (nodeName ?? before?.nodeName ?? hostname()).toLowerCase();

/** The source address of the route to the first known API server that has one; otherwise the node's previous address. */
async function detectNodeIp({ dataDir, server, nodeIp }: JoinOptions): Promise<string> {
  for (const each of [server, ...(await knownServers(dataDir))]) {
    const found = await addressOf(each)
      .then(sourceAddressFor)
      .catch(() => undefined);
    if (found !== undefined) return found;
  }
  return nodeIp;
}

/** Joins the cluster with a bootstrap token, and saves the node's credentials. A node that joins again keeps its options. */
async function bootstrap(
  request: JoinRequest,
  before: JoinOptions | undefined,
  context: CommandContext,
): Promise<JoinOptions> {
  const { server = '', token, caHash } = request;
  const { dataDir } = context;
  if (token === undefined || caHash === undefined) throw new UsageError('required flags: --token and --ca-hash');
  const recordClaim = await claimDataDir(dataDir, 'joined-node');
  await awaitServer(server, request.timeoutMs, context);
  const cluster = await discover({ server, token, caHash }, dataDir);
  await recordClaim();
  const defaults = { nodeIp: await sourceAddressFor(await addressOf(server)), findsIp: true, labels: [] };
  const registries = { ...before?.registries, ...cluster.registries };
  return {
    ...defaults,
    ...before,
    dataDir,
    server,
    nodeName: nodeNameOf(request, before),
    network: cluster.network,
    registries,
  };
}

const withChosen = (before: JoinOptions, { chosen, rowOptions }: JoinRequest): JoinOptions => ({
  ...before,
  ...withoutDefaults(rowOptions),
  ...chosen,
  extraConfig: mergeExtraConfig(before.extraConfig, chosen.extraConfig),
  registries: { ...before.registries, ...chosen.registries },
});

/** @returns the host's runtime, if the node uses one @throws UsageError */
function chooseRuntime(
  request: JoinRequest,
  before: Pick<JoinOptions, 'hostRuntime'> | undefined,
  context: CommandContext,
): HostRuntimeChoice | undefined {
  const choice = chooseHostRuntime(request.hostRuntime, before?.hostRuntime);
  if (choice === undefined) requireContainers(context.env, '`naru join`');
  else if (before !== undefined && before.hostRuntime === undefined)
    throw new UsageError(
      `--container-runtime-endpoint: the node in ${context.dataDir} has its own containerd, which is fixed when it first joins; choose another --data-dir`,
    );
  return choice;
}

/** @throws UsageError if --node-ip has an IPv6 address that the interface lacks */
function requireChosenIpv6(chosen: string | undefined, found: string | undefined, nodeIp: string): void {
  if (chosen !== undefined && chosen !== found)
    throw new UsageError(`--node-ip: the interface of ${nodeIp} does not have the address ${chosen}`);
}

/** The options of this start. @throws UsageError or RefusedError */
async function resolveStart(
  request: JoinRequest,
  before: JoinOptions | undefined,
  choice: HostRuntimeChoice | undefined,
  context: CommandContext,
): Promise<JoinOptions> {
  const again = request.server === undefined ? before : undefined;
  const runDir = runDirOf(again?.nodeName ?? nodeNameOf(request, before));
  const hostRuntime = choice && (await checkHostRuntime(choice, runDir, context, before?.network.cni));
  if (again !== undefined) await checkIdentityFiles(again);
  const options = { ...withChosen(again ?? (await bootstrap(request, before, context)), request), hostRuntime };
  // The host's address may have changed since the last start.
  const nodeIp = options.findsIp === true ? await detectNodeIp(options) : options.nodeIp;
  if (findOfFamily(splitDualStack(options.network.podCidr), 'IPv6') === undefined) {
    if (request.chosen.nodeIpv6 !== undefined) throw new UsageError('--node-ip: the cluster has no IPv6');
    return { ...options, nodeIp };
  }
  const nodeIpv6 = ipv6Beside(nodeIp, options.nodeIpv6);
  if (nodeIpv6 === undefined) throw missingIpv6(nodeIp);
  requireChosenIpv6(request.chosen.nodeIpv6, nodeIpv6, nodeIp);
  return { ...options, nodeIp, nodeIpv6 };
}

async function joinAsNode(
  request: JoinRequest,
  before: JoinOptions | undefined,
  context: CommandContext,
): Promise<number> {
  const { server, timeoutMs } = request;
  const { dataDir, print } = context;
  if (request.certificateKey !== undefined) throw new UsageError('--certificate-key requires --control-plane');
  for (const row of joinRows)
    if (row.option in request.rowOptions && !isForNodes(row))
      throw new UsageError(
        `--${row.flag} requires --control-plane: other machines run no ${row.passTo?.split('.')[0]}`,
      );
  const isMoving =
    before !== undefined && server !== undefined && ![before.server, ...(await knownServers(dataDir))].includes(server);
  // At a known address, another CA means that the cluster's has been replaced.
  if (isMoving && request.caHash !== undefined && (await trustsCa(dataDir, request.caHash)) === false)
    throw new UsageError(
      `--ca-hash: the node in ${dataDir} belongs to the cluster at ${before.server}, which has another CA; to join this cluster instead, choose another --data-dir`,
    );
  const choice = chooseRuntime(request, before, context);
  await using lock = await lockDataDir(dataDir);
  if (lock === undefined && isMoving)
    throw new RefusedError(
      `the node is running, and uses ${before.server}; stop it with \`naru down\`, and join again`,
    );
  if (lock === undefined)
    return await reportRunning(
      'node',
      request,
      before ? optionChanges(before, withChosen(before, request)) : [],
      context,
    );
  const machine = describeJoinedNode(await resolveStart(request, before, choice, context));
  const { options, nodes } = machine;
  await commitOptions(machine, { before, save: saveJoinOptions }, context);
  openNodeHost(nodes, context).check();
  const address = options.findsIp === true ? undefined : options.nodeIp;
  if (
    !(await isTakingOver(request, context)) &&
    !(await clearForStart(machine, { address: ['node-ip', address], portBase: undefined }, context))
  )
    return 1;
  print(`joining ${options.server} as ${options.nodeName} (${nodeIpsOf(options)})`);
  const router = server === undefined ? undefined : await describeRouter(options);
  if (router !== undefined) context.remark(router);
  for (const line of hostRuntimeNotice(nodes.node) ?? []) print(line);
  if (!request.detach) return await superviseNode(machine, timeoutMs, context);
  // The supervisor is another process, and takes the lock itself.
  await lock[Symbol.asyncDispose]();
  await using client = new NodeClient(dataDir);
  await using tracker = new ServerTracker({ client });
  const keepsWaiting = waitsOutOutage(tracker, new NodeProbe(machine, client), options, context);
  if ((await superviseInBackground({ machine, timeoutMs, keepsWaiting }, context)) === undefined) return 1;
  print(`${options.nodeName} has joined ${options.server}. To stop the node: ${commandLine('down', context)}`);
  return 0;
}

/**
 * Writes the data directory of a control-plane machine.
 * @param before set if the machine joins again. It keeps its name, and the options of its node
 */
async function enterControlPlane(
  request: JoinRequest,
  before: ClusterOptions | undefined,
  context: CommandContext,
): Promise<void> {
  const { server = '', token, caHash, certificateKey } = request;
  const { labels = before?.machine?.labels ?? [], extraConfig, nodeIp, nodeIpv6, registries } = request.chosen;
  const { dataDir } = context;
  if (token === undefined || caHash === undefined || certificateKey === undefined)
    throw new UsageError('required flags: --token, --ca-hash and --certificate-key');
  const choice = chooseRuntime(request, before, context);
  await using _lock = await lockStopped(dataDir);
  const name = nodeNameOf(request, { nodeName: before?.machine?.name });
  refuseOtherOwner({ runDir: runDirOf(name), dataDir });
  await awaitServer(server, request.timeoutMs, context);
  const machine = { name, address: nodeIp ?? (await sourceAddressFor(await addressOf(server))), labels };
  requireChosenIpv6(nodeIpv6, ipv6Beside(machine.address, nodeIpv6), machine.address);
  const hostRuntime = choice && (await checkHostRuntime(choice, runDirOf(name), context));
  const saved = joinRows.filter(isForNodes).map(({ option }) => [option, before?.[option]] as const);
  const rowOptions: RowOptions = {
    ...Object.fromEntries(saved.filter(([, value]) => value !== undefined)),
    ...request.rowOptions,
  };
  await changeDiskVolumes(before, rowOptions);
  await joinControlPlane({
    dataDir,
    server,
    token,
    caHash,
    certificateKey,
    rowOptions,
    extraConfig: mergeExtraConfig(
      before?.extraConfig?.filter((each) => !isForControlPlane(each)),
      extraConfig,
    ),
    machine,
    listenIpv6: nodeIpv6,
    registries,
    hostRuntime,
    backupDir: before?.backups?.dir,
    prepare: before && (async () => await endMembership(context)),
  });
}

/** The options of a machine that the request joins to its own cluster again; undefined if it is a member, or of another cluster. */
async function formerOptions(
  { server, forControlPlane, caHash }: JoinRequest,
  dataDir: string,
): Promise<ClusterOptions | undefined> {
  if (server === undefined || !forControlPlane || (await trustsCa(dataDir, caHash)) !== true) return undefined;
  const options = await lastGoodOptions(dataDir);
  return options !== undefined && (await isFormerMember(options, server)) ? options : undefined;
}

/** The flags that also apply to a control-plane machine that has already joined. */
const startFlags = ['data-dir', 'detach', 'timeout', 'adopt', 'control-plane'];

/** Whether the request names the cluster and the machine that the data directory already has. */
async function isSameJoin(request: JoinRequest, { dataDir, machine }: ClusterOptions): Promise<boolean> {
  const { caHash, forControlPlane, nodeName, chosen } = request;
  const isSameMachine =
    (nodeName?.toLowerCase() ?? machine?.name) === machine?.name &&
    (chosen.nodeIp ?? machine?.address) === machine?.address;
  return forControlPlane && isSameMachine && (await trustsCa(dataDir, caHash)) === true;
}

/** @throws UsageError unless the command starts a control-plane machine that has joined, or repeats its join */
async function checkRestart(request: JoinRequest, { dataDir, line, print }: CommandContext): Promise<void> {
  const options = await resolveOptions(dataDir, {});
  const { machine } = options;
  if (machine === undefined || (options.hostNode === true && options.machines === undefined))
    throw new UsageError(`--data-dir: ${dataDir} already contains a cluster; choose another directory`);
  if (request.server === undefined && formatFlags(line.flags, startFlags).length === 0) return;
  if (!(await isSameJoin(request, options)))
    throw new UsageError(
      `${machine.name} has already joined the control plane; start it, and change its options, with \`naru up\``,
    );
  print(`continuing the join of ${machine.name} with its saved options; \`naru up\` changes them`);
}

export async function joinMachine(request: JoinRequest, context: CommandContext): Promise<number> {
  const { dataDir } = context;
  const before = await readJoinOptions(dataDir);
  const isFirst = !existsSync(join(dataDir, files.cluster));
  if (request.forControlPlane && before !== undefined)
    throw new UsageError(
      `--control-plane: ${dataDir} holds a worker. To change its role, delete it with \`naru reset\`, which keeps its volumes`,
    );
  if (isFirst && !request.forControlPlane) return await joinAsNode(request, before, context);
  const former = isFirst ? undefined : await formerOptions(request, dataDir);
  await (isFirst || former !== undefined
    ? enterControlPlane(request, former, context)
    : checkRestart(request, context));
  const status = await up({ ...request, chosen: {}, hostRuntime: {}, existing: true }, context);
  if (status === 0 && request.server !== undefined && request.detach)
    for (const line of await awaitMembership(dataDir, context.signal)) context.print(line);
  return status;
}
