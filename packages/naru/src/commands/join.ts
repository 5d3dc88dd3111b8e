import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { createLogger, UsageError } from '@naru/component';
import { RefusedError } from '../base/errors.ts';
import { commandLine, type CommandContext } from '../base/terminal.ts';
import { monitoredWorker } from '../daemon/monitoring/monitored-machine.ts';
import { keepsLeftovers, reportRunning, supervise, superviseInBackground } from '../daemon/supervise.ts';
import { requireContainers } from '../host/containerd/container-runtimes.ts';
import { JoinedMachine } from '../host/host-machine.ts';
import { refuseOtherOwner } from '../host/machine-claim.ts';
import { describePortConflict, requireAddress } from '../host/port-conflict.ts';
import { parseRegistryFlags } from '../host/registries/registry-flags.ts';
import { checkHostRuntime, chooseHostRuntime } from '../host/remote-runtime/host-runtime-flags.ts';
import { discover } from '../membership/joining/discovery.ts';
import { checkIdentityFiles } from '../membership/joining/identity-check.ts';
import { NodeClient } from '../membership/joining/node-client.ts';
import { NodeProbe } from '../membership/joining/node-probe.ts';
import { awaitServer } from '../membership/joining/server-outage.ts';
import { knownServers, ServerTracker } from '../membership/joining/server-tracker.ts';
import { addressOf, sourceAddressFor } from '../membership/joining/source-address.ts';
import { componentCommand } from '../process/component-command.ts';
import { files } from '../spec/data-dir-layout.ts';
import { mergeExtraConfig } from '../spec/extra-config.ts';
import { hostRuntimeNotice } from '../spec/host-runtime.ts';
import { describeJoinedNode, runFolderOf, type JoinedNode, type JoinOptions } from '../spec/joined-node.ts';
import { optionChanges } from '../spec/option-changes.ts';
import { claimDataDir, protectNodeDirs } from '../state/data-dir.ts';
import { describeFullDisk } from '../state/disk-space.ts';
import { readJoinOptions, saveJoinOptions } from '../state/saved-options.ts';
import { checkComponentFlags } from '../supervisor/check-config.ts';
import { lockDataDir } from '../supervisor/data-dir-lock.ts';
import { splitArguments, type Command } from './command.ts';
import { joinAsControlPlane } from './join-control-plane.ts';
import { checkServer, chosen, joinFlags, nodeNameOf, parseJoinFlags, type JoinFlags } from './join-flags.ts';

type RuntimeOptions = Pick<JoinOptions, 'registries' | 'hostRuntime'>;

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

/** The gateway to the first machine's nodes; undefined if it is known only by a name that no longer resolves. */
async function gatewayOf({ network, server }: JoinOptions, { print }: CommandContext): Promise<string | undefined> {
  try {
    return network.nodeGateway ?? (await addressOf(server));
  } catch (error) {
    print(`${(error as Error).message}; the nodes on that machine are unreachable until this node restarts`);
    return undefined;
  }
}

/** A node that has credentials keeps running for as long as an outage of the API servers explains why it is not ready. */
function waitsOutOutage(tracker: ServerTracker, options: JoinOptions, context: CommandContext): () => Promise<boolean> {
  const { dataDir, server, nodeName } = options;
  return async () => {
    const outage = await tracker.takeOutage();
    if (outage === undefined) return false;
    const servers = new Set([server, ...(await knownServers(dataDir))]);
    context.print(`no API server answered (${[...servers].join(', ')}): ${outage}`);
    context.print(`${nodeName} keeps running and retrying. To stop it: ${commandLine('down', dataDir, context)}`);
    return true;
  };
}

/** Joins the cluster with a bootstrap token, and saves the node's credentials. A node that joins again keeps its options. */
async function joinCluster(
  {
    dataDir,
    server,
    before,
  }: { readonly dataDir: string; readonly server: string; readonly before: JoinOptions | undefined },
  values: JoinFlags,
  context: CommandContext,
): Promise<JoinOptions> {
  const { token, 'ca-hash': caHash } = values;
  checkServer(server);
  if (token === undefined || caHash === undefined) throw new UsageError('required flags: --token and --ca-hash');
  const recordClaim = await claimDataDir(dataDir, 'joined-node');
  await awaitServer(server, values.timeout, context);
  const { registries, network } = await discover({ server, token, caHash }, dataDir);
  await recordClaim();
  const nodeName = values['node-name'] === undefined && before !== undefined ? before.nodeName : nodeNameOf(values);
  const defaults = { nodeIp: await sourceAddressFor(await addressOf(server)), findsIp: true, labels: [] };
  return {
    ...defaults,
    ...before,
    dataDir,
    server,
    nodeName,
    network,
    registries: { ...before?.registries, ...registries },
  };
}

/** Applies the flags to a node's options. @throws UsageError */
function withFlags(before: JoinOptions, values: JoinFlags, { registries, hostRuntime }: RuntimeOptions): JoinOptions {
  const extraConfig = mergeExtraConfig(before.extraConfig, values['extra-config']);
  return {
    ...before,
    ...chosen(values),
    extraConfig,
    hostRuntime,
    registries: { ...before.registries, ...registries },
  };
}

async function superviseHere(node: JoinedNode, values: JoinFlags, context: CommandContext): Promise<number> {
  const { processes, options } = node;
  const { dataDir, server, nodeName } = options;
  const stop = new AbortController();
  context.signal.addEventListener('abort', () => stop.abort(), { once: true });
  const kubeProxy = (await componentCommand(context.print))('kube-proxy');
  const gateway = await gatewayOf(options, context);
  const machine = { gateway, kubeProxy, env: context.env, print: context.print };
  await using _machine = await JoinedMachine.prepare(node, machine);
  await using client = new NodeClient(dataDir);
  const probe = new NodeProbe(node, client);
  const logger = createLogger({ name: 'naru', level: 'warn' });
  await using tracker = new ServerTracker({ client, save: { dataDir, logger } });
  const keepsWaiting = waitsOutOutage(tracker, options, context);
  const onReady = async (): Promise<undefined> => {
    context.print(
      `${nodeName} has joined ${server}. Ctrl-C stops the node; \`${commandLine('join', dataDir, context)}\` starts it again.`,
    );
    return await Promise.resolve(undefined);
  };
  return await supervise(
    {
      dataDir,
      optionsFile: files.joinedNode,
      processes,
      extraConfig: options.extraConfig,
      probe,
      monitored: monitoredWorker(node),
      timeoutMs: values.timeout,
      keepsWaiting,
      logger,
      onReady,
    },
    context,
    stop,
  );
}

async function joinMachine(context: CommandContext): Promise<number> {
  const { words, flags } = splitArguments(context.argv);
  const values = parseJoinFlags(flags);
  const [server] = words;
  const dataDir = resolve(context.cwd, values['data-dir']);
  const joined = await readJoinOptions(dataDir);
  const hasCluster = existsSync(join(dataDir, files.cluster));
  if (words.length > 1 || (server === undefined && joined === undefined && !hasCluster))
    throw new UsageError(`usage: ${joinCommand.usage}`);
  if (values['control-plane'] && joined !== undefined)
    throw new UsageError(`--control-plane: ${dataDir} holds a node that has joined; run \`naru reset\` first`);
  if (values['control-plane'] || hasCluster) return await joinAsControlPlane(dataDir, server, values, context);
  if (values['certificate-key'] !== undefined) throw new UsageError('--certificate-key requires --control-plane');
  if (
    joined !== undefined &&
    server !== undefined &&
    ![joined.server, ...(await knownServers(dataDir))].includes(server)
  )
    throw new UsageError(
      `--data-dir: the node in ${dataDir} has already joined ${joined.server}; run \`naru reset\` before joining another cluster`,
    );
  const choice = chooseHostRuntime(values, joined?.hostRuntime, context.cwd);
  if (choice === undefined) requireContainers(context.env, '`naru join`');
  else if (joined !== undefined && joined.hostRuntime === undefined)
    throw new UsageError(
      `--container-runtime-endpoint: the node in ${dataDir} has its own containerd; run \`naru reset\`, then join again`,
    );
  const given = { ...chosen(values), registries: await parseRegistryFlags(values, context.cwd) };
  await using lock = await lockDataDir(dataDir);
  if (lock === undefined) {
    const changes = joined && optionChanges(joined, withFlags(joined, values, { ...joined, ...given }));
    return await reportRunning({ dataDir, what: 'node', detach: values.detach }, changes ?? [], context);
  }
  const again = server === undefined ? joined : undefined;
  const keepsName = again !== undefined || values['node-name'] === undefined;
  const runFolder = runFolderOf((keepsName ? joined?.nodeName : undefined) ?? nodeNameOf(values));
  const runtime = { ...given, hostRuntime: choice && (await checkHostRuntime(choice, runFolder, context)) };
  if (again !== undefined) await checkIdentityFiles(again);
  const base = again ?? (await joinCluster({ dataDir, server: server ?? '', before: joined }, values, context));
  const wanted = withFlags(base, values, runtime);
  // The host's address may have changed since the last start.
  const options = wanted.findsIp === true ? { ...wanted, nodeIp: await detectNodeIp(wanted) } : wanted;
  const node = describeJoinedNode(options);
  const added = options.extraConfig?.filter((each) => joined?.extraConfig?.includes(each) !== true) ?? [];
  const runner = { dataDir, command: await componentCommand(context.print), env: context.env };
  await checkComponentFlags(node.processes, added, runner);
  await saveJoinOptions(options);
  for (const line of optionChanges(joined ?? options, options)) context.print(`changed ${line}`);
  refuseOtherOwner({ runFolder: node.runFolder, dataDir });
  const adopts = await keepsLeftovers(dataDir, values, context);
  // Adopted processes need a supervisor in any case.
  if (!adopts && options.findsIp !== true) await requireAddress('node-ip', options.nodeIp);
  const full = adopts ? undefined : await describeFullDisk(dataDir);
  if (full !== undefined) throw new RefusedError(full);
  await protectNodeDirs(dataDir, node.processes);
  const taken = adopts ? undefined : await describePortConflict(node.processes, 0);
  if (taken !== undefined) {
    context.print(taken);
    return 1;
  }
  context.print(`joining ${options.server} as ${options.nodeName} (${options.nodeIp})`);
  if (options.hostRuntime !== undefined)
    for (const line of hostRuntimeNotice(options.hostRuntime, runFolder)) context.print(line);
  if (!values.detach) return await superviseHere(node, values, context);
  // The supervisor is another process, and takes the lock itself.
  await lock[Symbol.asyncDispose]();
  await using client = new NodeClient(dataDir);
  await using tracker = new ServerTracker({ client });
  const keepsWaiting = waitsOutOutage(tracker, options, context);
  const supervised = {
    command: ['join'],
    keepsWaiting,
    dataDir,
    processes: node.processes,
    extraConfig: options.extraConfig,
    timeoutMs: values.timeout,
  };
  if ((await superviseInBackground(supervised, context)) === undefined) return 1;
  context.print(
    `${options.nodeName} has joined ${options.server}. To stop the node: ${commandLine('down', dataDir, context)}`,
  );
  return 0;
}

export const joinCommand: Command = {
  summary: 'Join this host to a cluster as a node, or as a control-plane machine',
  details: `SERVER is the URL of the API server. Run \`naru token create\` on the control-plane host to get the full
command. The node runs containers, so it requires root and the CNI plugins. It starts its own containerd,
with runc, unless --container-runtime-endpoint names a runtime that the host already runs.
With --control-plane, the host is a node and also part of the control plane.
Without SERVER, the command starts the machine that has already joined from this data directory.`,
  usage: 'naru join [SERVER] [flags]',
  flags: joinFlags,
  supervises: true,
  run: joinMachine,
};
