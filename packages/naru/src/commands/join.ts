import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { lookup } from 'node:dns/promises';
import { existsSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import { createLogger, parseFlags, UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { claimDataDir } from '../data-dir.ts';
import { checkHostRuntime, chooseHostRuntime, hostRuntimeFlags } from '../host-runtime/host-runtime-flags.ts';
import { hostRuntimeNotice } from '../host-runtime/host-runtime.ts';
import { checkIdentityFiles } from '../joining/identity-check.ts';
import { describeJoinedNode, runFolderOf, type JoinedNode, type JoinOptions } from '../joining/joined-node.ts';
import { NodeProbe } from '../joining/node-probe.ts';
import { readJoinOptions, saveJoinOptions } from '../joining/node-file.ts';
import { requireContainers } from '../machine/container-runtimes.ts';
import { JoinedMachine } from '../machine/joined-machine.ts';
import { refuseOtherOwner } from '../machine/machine-claim.ts';
import { describePortConflict } from '../machine/port-conflict.ts';
import { parseRegistryFlags, registryFlags } from '../registries/registry-flags.ts';
import { componentCommand } from '../supervisor/component-command.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import { killLeftovers } from '../supervisor/process-table.ts';
import { files } from '../topology.ts';
import {
  checkExtraConfig,
  dataDirFlag,
  extraConfigFlag,
  splitArguments,
  type Command,
  type CommandContext,
} from './command.ts';
import { supervise, superviseInBackground, commandLine } from './supervise.ts';

const joinFlags = {
  ...dataDirFlag,
  token: { type: 'string', description: 'Bootstrap token, as printed by `naru token create`.' },
  'ca-hash': {
    type: 'string',
    description: "Hash of the cluster CA's public key, as sha256:HEX. It authenticates the API server.",
  },
  'node-name': { type: 'string', description: 'Name of the Node. (default the hostname)' },
  'node-ip': {
    type: 'string',
    description: 'IPv4 address of the node. (default the source address of the route to SERVER)',
  },
  'node-labels': { type: 'list', description: 'Labels of the Node, as KEY=VALUE.' },
  ...hostRuntimeFlags,
  ...registryFlags,
  ...extraConfigFlag,
  detach: { type: 'boolean', default: false, description: 'Run in the background, and return when the node is ready.' },
  timeout: { type: 'duration', default: 120_000, description: 'How long to wait for the node to become ready.' },
} as const satisfies FlagTable;

type JoinFlags = FlagValues<typeof joinFlags>;
type RuntimeOptions = Pick<JoinOptions, 'registries' | 'hostRuntime'>;

const nodeNameOf = (values: JoinFlags): string => (values['node-name'] ?? hostname()).toLowerCase();

/** The local source address of the route to `address`. */
async function sourceAddressFor(address: string): Promise<string> {
  const socket = createSocket('udp4');
  try {
    // Connecting a UDP socket sends no packet; it only makes the kernel select a route.
    socket.connect(9, address);
    await once(socket, 'connect');
    return socket.address().address;
  } finally {
    socket.close();
  }
}

/** Resolves the API server's URL to an IPv4 address. @throws UsageError */
async function addressOf(server: string): Promise<string> {
  const { hostname: host } = new URL(server);
  if (isIPv4(host)) return host;
  const found = await lookup(host, 4).catch(() => undefined);
  if (found === undefined) throw new UsageError(`${server}: failed to resolve ${host} to an IPv4 address`);
  return found.address;
}

/** The options that flags can change at each start. @throws UsageError */
function chosen({ 'node-ip': nodeIp, 'node-labels': labels, 'extra-config': extraConfig }: JoinFlags) {
  if (nodeIp !== undefined && !isIPv4(nodeIp))
    throw new UsageError(`invalid argument ${JSON.stringify(nodeIp)} for "--node-ip" flag: must be an IPv4 address`);
  checkExtraConfig(extraConfig);
  return {
    ...(nodeIp === undefined ? {} : { nodeIp, findsIp: false }),
    ...(labels === undefined ? {} : { labels }),
    ...(extraConfig === undefined ? {} : { extraConfig }),
  };
}

/** Joins the cluster with a bootstrap token, and saves the node's credentials and options. @throws UsageError */
async function joinCluster(
  dataDir: string,
  server: string,
  values: JoinFlags,
  { registries, hostRuntime }: RuntimeOptions,
): Promise<JoinOptions> {
  const { token, 'ca-hash': caHash } = values;
  if (!/^https:\/\/[^/]+$/u.test(server) || !URL.canParse(server))
    throw new UsageError(`invalid server URL ${JSON.stringify(server)}: must be https://ADDRESS:PORT`);
  if (token === undefined || caHash === undefined) throw new UsageError('required flags: --token and --ca-hash');
  const choice = chosen(values);
  const recordClaim = await claimDataDir(dataDir, 'joined-node');
  // Loaded lazily, because only the first join needs discovery.
  const { discover } = await import('../joining/discovery.ts');
  const cluster = await discover({ server, token, caHash }, dataDir);
  const options = {
    dataDir,
    server,
    nodeName: nodeNameOf(values),
    nodeIp: await sourceAddressFor(await addressOf(server)),
    findsIp: true,
    labels: [],
    ...choice,
    registries: { ...cluster.registries, ...registries },
    hostRuntime,
    network: cluster.network,
  };
  await recordClaim();
  await saveJoinOptions(options);
  return options;
}

/** Updates the options of a node that has already joined. The host's address may have changed since. */
async function joinAgain(
  before: JoinOptions,
  values: JoinFlags,
  { registries, hostRuntime }: RuntimeOptions,
): Promise<JoinOptions> {
  await checkIdentityFiles(before);
  const options = { ...before, ...chosen(values), hostRuntime, registries: { ...before.registries, ...registries } };
  const nodeIp = options.findsIp === true ? await sourceAddressFor(await addressOf(options.server)) : options.nodeIp;
  await saveJoinOptions({ ...options, nodeIp });
  return { ...options, nodeIp };
}

async function superviseHere(node: JoinedNode, values: JoinFlags, context: CommandContext): Promise<number> {
  const { processes, options } = node;
  const { dataDir, server, nodeName } = options;
  const stop = new AbortController();
  context.signal.addEventListener('abort', () => stop.abort(), { once: true });
  const kubeProxy = (await componentCommand(context.print))('kube-proxy');
  const machine = { gateway: await addressOf(server), kubeProxy, env: context.env, print: context.print };
  await using _machine = await JoinedMachine.prepare(node, machine);
  await using probe = new NodeProbe(node);
  const logger = createLogger({ name: 'naru', level: 'warn' });
  const onReady = async (): Promise<undefined> => {
    context.print(
      `${nodeName} has joined ${server}. Ctrl-C stops the node; \`${commandLine('join', dataDir, context)}\` starts it again.`,
    );
    return await Promise.resolve(undefined);
  };
  return await supervise(
    { dataDir, optionsFile: files.joinedNode, processes, probe, timeoutMs: values.timeout, logger, onReady },
    context,
    stop,
  );
}

async function joinMachine(context: CommandContext): Promise<number> {
  const { words, flags } = splitArguments(context.argv);
  const values = parseFlags(joinFlags, flags);
  const [server] = words;
  const dataDir = resolve(context.cwd, values['data-dir']);
  const joined = await readJoinOptions(dataDir);
  if (words.length > 1 || (server === undefined && joined === undefined))
    throw new UsageError(`usage: ${joinCommand.usage}`);
  if (existsSync(join(dataDir, files.cluster)))
    throw new UsageError(`--data-dir: ${dataDir} already contains a cluster; choose another directory`);
  if (joined !== undefined && server !== undefined && joined.server !== server)
    throw new UsageError(
      `--data-dir: the node in ${dataDir} has already joined ${joined.server}; run \`naru reset\` before joining another cluster`,
    );
  const choice = chooseHostRuntime(values, joined?.hostRuntime, context.cwd);
  if (choice === undefined) requireContainers(context.env, '`naru join`');
  else if (joined !== undefined && joined.hostRuntime === undefined)
    throw new UsageError(
      `--container-runtime-endpoint: the node in ${dataDir} has its own containerd; run \`naru reset\`, then join again`,
    );
  if (await new ControlClient(dataDir).isRunning()) {
    await new ControlClient(dataDir).refuseWhileStopping();
    context.print(`a node is already running in ${dataDir}; see \`naru status\``);
    return values.detach ? 0 : 1;
  }
  const again = server === undefined ? joined : undefined;
  const runFolder = runFolderOf(again?.nodeName ?? nodeNameOf(values));
  const runtime = {
    registries: await parseRegistryFlags(values, context.cwd),
    hostRuntime: choice && (await checkHostRuntime(choice, runFolder, context)),
  };
  const options =
    again === undefined
      ? await joinCluster(dataDir, server ?? '', values, runtime)
      : await joinAgain(again, values, runtime);
  const node = describeJoinedNode(options);
  refuseOtherOwner({ runFolder: node.runFolder, dataDir });
  const leftovers = await killLeftovers(join(dataDir, files.processes));
  if (leftovers.length > 0) context.print(`killed processes left over from a previous run: ${leftovers.join(', ')}`);
  const taken = await describePortConflict(node.processes, 0);
  if (taken !== undefined) {
    context.print(taken);
    return 1;
  }
  context.print(`joining ${options.server} as ${options.nodeName} (${options.nodeIp})`);
  if (options.hostRuntime !== undefined)
    for (const line of hostRuntimeNotice(options.hostRuntime, runFolder)) context.print(line);
  if (!values.detach) return await superviseHere(node, values, context);
  const supervised = { command: ['join'], dataDir, processes: node.processes, timeoutMs: values.timeout };
  if ((await superviseInBackground(supervised, context)) === undefined) return 1;
  context.print(
    `${options.nodeName} has joined ${options.server}. To stop the node: ${commandLine('down', dataDir, context)}`,
  );
  return 0;
}

export const joinCommand: Command = {
  summary: 'Join this host to a cluster as a node',
  details: `SERVER is the URL of the API server. Run \`naru token create\` on the control-plane host to get the full
command. The node runs containers, so it requires root and the CNI plugins. It starts its own containerd,
with runc, unless --container-runtime-endpoint names a runtime that the host already runs.
Without SERVER, the command starts the node that has already joined from this data directory.`,
  usage: 'naru join [SERVER] [flags]',
  flags: joinFlags,
  supervises: true,
  run: joinMachine,
};
