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
import { addressOf, ipv6Beside, missingIpv6 } from '../../host/host-addresses.ts';
import { refuseOtherOwner } from '../../host/machine-claim.ts';
import { describeWorker } from '../../machine/describe-machine.ts';
import type { Machine, ControlPlane, Worker } from '../../machine/machine.ts';
import { optionChanges } from '../../machine/option-changes.ts';
import { lastGoodCluster, savedCluster, savedWorker } from '../../machine/saved-machine.ts';
import { joinControlPlane } from '../../membership/control-plane/join-control-plane.ts';
import { endMembership, isFormerMember } from '../../membership/control-plane/rejoin.ts';
import { awaitMembership } from '../../membership/control-plane/survival.ts';
import { discover, trustsCa } from '../../membership/joining/discovery.ts';
import { checkIdentityFiles } from '../../membership/joining/identity-check.ts';
import { awaitServer } from '../../membership/joining/server-outage.ts';
import { knownServers } from '../../membership/joining/server-tracker.ts';
import { describeRouter, sourceAddressFor } from '../../membership/joining/source-address.ts';
import { nodeIpsOf, runDirOf } from '../../nodes/host/host-node.ts';
import { checkHostRuntime, chooseHostRuntime, type HostRuntimeChoice } from '../../nodes/host/runtime-checks.ts';
import type { NodeIdentity } from '../../nodes/nodes.ts';
import { files } from '../../spec/data-dir-layout.ts';
import { isForControlPlane, mergeExtraConfig } from '../../spec/extra-config.ts';
import type { JoinOptions } from '../../spec/join-options.ts';
import { isForNodes, joinRows, optionsOfNode, withoutDefaults } from '../../spec/option-rows.ts';
import type { RowOptions } from '../../spec/options.ts';
import { claimDataDir } from '../../state/data-dir.ts';
import { changeDiskVolumes } from '../../state/volume-directories.ts';
import { lockDataDir, lockStopped } from '../../supervisor/data-dir-lock.ts';
import type { JoinRequest } from '../backend.ts';
import { commitOptions, reportRunning, startMachine, type Start } from './start.ts';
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
  before: Machine | undefined,
  context: CommandContext,
): HostRuntimeChoice | undefined {
  const choice = chooseHostRuntime(request.hostRuntime, before?.nodes.hostRuntime);
  if (choice === undefined) requireContainers(context.env, '`naru join`');
  else if (before !== undefined && before.nodes.hostRuntime === undefined)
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

/** The worker of this start. @throws UsageError or RefusedError */
async function resolveStart(
  request: JoinRequest,
  before: JoinOptions | undefined,
  choice: HostRuntimeChoice | undefined,
  context: CommandContext,
): Promise<Worker> {
  const again = request.server === undefined ? before : undefined;
  const runDir = runDirOf(again?.nodeName ?? nodeNameOf(request, before));
  const hostRuntime = choice && (await checkHostRuntime(choice, runDir, context, before?.network.cni));
  if (again !== undefined) await checkIdentityFiles(again);
  const options = { ...withChosen(again ?? (await bootstrap(request, before, context)), request), hostRuntime };
  // The host's address may have changed since the last start.
  const nodeIp = options.findsIp === true ? await detectNodeIp(options) : options.nodeIp;
  if (findOfFamily(splitDualStack(options.network.podCidr), 'IPv6') === undefined) {
    if (request.chosen.nodeIpv6 !== undefined) throw new UsageError('--node-ip: the cluster has no IPv6');
    return describeWorker({ ...options, nodeIp });
  }
  const nodeIpv6 = ipv6Beside(nodeIp, options.nodeIpv6);
  if (nodeIpv6 === undefined) throw missingIpv6(nodeIp);
  requireChosenIpv6(request.chosen.nodeIpv6, nodeIpv6, nodeIp);
  return describeWorker({ ...options, nodeIp, nodeIpv6 });
}

async function joinAsNode(request: JoinRequest, saved: Worker | undefined, context: CommandContext): Promise<number> {
  const { server } = request;
  const before = saved?.options;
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
  const choice = chooseRuntime(request, saved, context);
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
  const worker = await resolveStart(request, before, choice, context);
  const { options, nodes } = worker;
  // At once, because the directory now has the node's credentials.
  await commitOptions(worker, saved, context);
  await nodes.openHost(context).check();
  const start: Start = {
    request,
    lock,
    address: ['node-ip', options.findsIp === true ? undefined : options.nodeIp],
    async prepare() {
      print(`joining ${options.server} as ${options.nodeName} (${nodeIpsOf(options)})`);
      const router = server === undefined ? undefined : await describeRouter(options);
      if (router !== undefined) context.remark(router);
    },
    lines: nodes.hostRuntime === undefined ? [] : nodes.notice(0),
    onDetached: () =>
      print(`${options.nodeName} has joined ${options.server}. To stop the node: ${commandLine('down', context)}`),
  };
  return await startMachine(worker, start, context);
}

/**
 * Writes the data directory of a control-plane machine.
 * @param former set if the machine joins again. It keeps its name, and the options of its node
 */
async function enterControlPlane(
  request: JoinRequest,
  former: ControlPlane | undefined,
  context: CommandContext,
): Promise<void> {
  const [before, identity] = [former?.options, former?.nodes.identity];
  const { server = '', token, caHash, certificateKey } = request;
  const { labels = identity?.labels ?? [], extraConfig, nodeIp, nodeIpv6, registries } = request.chosen;
  const { dataDir } = context;
  if (token === undefined || caHash === undefined || certificateKey === undefined)
    throw new UsageError('required flags: --token, --ca-hash and --certificate-key');
  const choice = chooseRuntime(request, former, context);
  await using _lock = await lockStopped(dataDir);
  const name = nodeNameOf(request, { nodeName: identity?.name });
  refuseOtherOwner({ runDir: runDirOf(name), dataDir });
  await awaitServer(server, request.timeoutMs, context);
  const machine = { name, address: nodeIp ?? (await sourceAddressFor(await addressOf(server))), labels };
  requireChosenIpv6(nodeIpv6, ipv6Beside(machine.address, nodeIpv6), machine.address);
  const hostRuntime = choice && (await checkHostRuntime(choice, runDirOf(name), context));
  const rowOptions: RowOptions = { ...optionsOfNode(before ?? {}), ...request.rowOptions };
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

/** The machine that the request joins to its own cluster again; undefined if it is a member, or of another cluster. */
async function formerMember(
  { server, forControlPlane, caHash }: JoinRequest,
  dataDir: string,
): Promise<ControlPlane | undefined> {
  if (server === undefined || !forControlPlane || (await trustsCa(dataDir, caHash)) !== true) return undefined;
  const saved = await lastGoodCluster(dataDir);
  return saved !== undefined && (await isFormerMember(saved.options, server)) ? saved : undefined;
}

/** The flags that also apply to a control-plane machine that has already joined. */
const startFlags = ['data-dir', 'detach', 'service', 'timeout', 'adopt', 'control-plane'];

/** Whether the request names the cluster and the machine that the data directory already has. */
async function isSameJoin(request: JoinRequest, { name, address }: NodeIdentity, dataDir: string): Promise<boolean> {
  const { caHash, forControlPlane, nodeName, chosen } = request;
  const isSameMachine = (nodeName?.toLowerCase() ?? name) === name && (chosen.nodeIp ?? address) === address;
  return forControlPlane && isSameMachine && (await trustsCa(dataDir, caHash)) === true;
}

/** @throws UsageError unless the command starts a control-plane machine that has joined, or repeats its join */
async function checkRestart(request: JoinRequest, { dataDir, line, print }: CommandContext): Promise<void> {
  const { nodes, fixedAddress } = await savedCluster(dataDir);
  const machine = nodes.identity;
  if (machine === undefined || fixedAddress === undefined)
    throw new UsageError(`--data-dir: ${dataDir} already contains a cluster; choose another directory`);
  if (request.server === undefined && formatFlags(line.flags, startFlags).length === 0) return;
  if (!(await isSameJoin(request, machine, dataDir)))
    throw new UsageError(
      `${machine.name} has already joined the control plane; start it, and change its options, with \`naru up\``,
    );
  print(`continuing the join of ${machine.name} with its saved options; \`naru up\` changes them`);
}

export async function joinMachine(request: JoinRequest, context: CommandContext): Promise<number> {
  const { dataDir } = context;
  const before = await savedWorker(dataDir);
  const isFirst = !existsSync(join(dataDir, files.cluster));
  if (request.forControlPlane && before !== undefined)
    throw new UsageError(
      `--control-plane: ${dataDir} holds a worker. To change its role, delete it with \`naru reset\`, which keeps its volumes`,
    );
  if (isFirst && !request.forControlPlane) return await joinAsNode(request, before, context);
  const former = isFirst ? undefined : await formerMember(request, dataDir);
  await (isFirst || former !== undefined
    ? enterControlPlane(request, former, context)
    : checkRestart(request, context));
  const status = await up({ ...request, chosen: {}, hostRuntime: {}, existing: true }, context);
  if (status === 0 && request.server !== undefined && request.detach)
    for (const { text } of await awaitMembership(dataDir, context.signal)) context.print(text);
  return status;
}
