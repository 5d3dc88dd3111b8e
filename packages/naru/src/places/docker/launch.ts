/** `naru up --runtime docker`: runs `naru up --runtime containerd` in a new container on the cluster's volume. */
import { mkdir, realpath } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { UsageError } from '@naru/component';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { BULK_TIMEOUT_MS } from '@naru/node';
import { formatFlags } from '../../base/command-line.ts';
import { RefusedError } from '../../base/errors.ts';
import { onEachSignal, SECOND_CTRL_C } from '../../base/stop-signals.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { eachLine } from '../../host/docker-cli.ts';
import { missingAddress } from '../../host/port-conflict.ts';
import { refuseMissing } from '../../host/requirements.ts';
import { POOL_NEEDS_CONTAINER_NODES } from '../../machine/load-balancer-pool.ts';
import { onlyRanges } from '../../spec/address-ranges.ts';
import { DOCKER_HOST_NAME } from '../../spec/host-name.ts';
import { defaultOptions } from '../../spec/options.ts';
import { ANY_ADDRESS, portOffsets } from '../../spec/ports.ts';
import { fixedOptionError } from '../../spec/problems.ts';
import { backgroundLines, exampleCommands } from '../../supervisor/start-banner.ts';
import type { UpRequest } from '../backend.ts';
import { saveRecord, type LaunchOptions } from './cluster-record.ts';
import {
  CACHE_DIR,
  checkNodePorts,
  DATA_DIR_LABEL,
  defaultNodePorts,
  privilegeFlags,
  publishFlags,
} from './container-spec.ts';
import { innerCommand, type DockerCluster } from './docker-cluster.ts';
import { collectHostFiles, type HostFiles } from './host-files.ts';
import { ensureImage, INSTALL_DIR } from './image.ts';
import { ensureNetwork } from './network.ts';
import { missingForDocker, readEngineInfo } from '../../host/docker-requirements.ts';

/** The line by which naru in the container reports that the cluster is ready. */
const READY_LINE = 'The cluster is ready.';
/** The flags that the launcher acts on. All others are passed on. */
const OWN_FLAGS = [
  'data-dir',
  'detach',
  'existing',
  'runtime',
  'listen',
  'node-ports',
  'port-base',
  'egress',
  'when-ready',
];
/** How long the engine waits for the cluster when the engine itself stops. */
const STOP_TIMEOUT_SECONDS = 150;

/** @throws UsageError if a flag is invalid, or changes an option that is fixed when the cluster is created */
function resolveLaunchOptions({ record, dataDir }: DockerCluster, { chosen, nodePorts }: UpRequest): LaunchOptions {
  const saved = record.options;
  if (((chosen.runtime as string | undefined) ?? 'docker') !== 'docker')
    throw new UsageError(
      `--runtime cannot be changed: ${dataDir} was created with --runtime docker, and refers to the Docker volume ${record.name}; choose another --data-dir`,
    );
  if (chosen.loadBalancerPool !== undefined) throw new UsageError(POOL_NEEDS_CONTAINER_NODES);
  if (chosen.hostNode === true) throw new UsageError('--host-node cannot be used with --runtime docker');
  const portBase = chosen.portBase ?? saved?.portBase ?? defaultOptions.portBase;
  if (saved !== undefined && portBase !== saved.portBase) throw fixedOptionError(dataDir, 'port-base', saved.portBase);
  const listen = (chosen.listen ?? saved?.listen) || undefined;
  const options = {
    ...onlyRanges(saved ?? chosen),
    portBase,
    nodePorts: nodePorts ?? saved?.nodePorts ?? defaultNodePorts(portBase),
    egress: chosen.egress ?? saved?.egress ?? true,
    ...(listen === undefined ? {} : { listen }),
  };
  checkNodePorts(options);
  return options;
}

interface Launch {
  readonly options: LaunchOptions;
  readonly hostFiles: HostFiles;
  readonly image: string;
}

/** Replaces the stopped container, because Docker cannot change the image, the ports or the command of an existing one. */
async function createContainer(
  cluster: DockerCluster,
  { options, hostFiles, image }: Launch,
  env: NodeJS.ProcessEnv,
): Promise<void> {
  const { docker, name } = cluster;
  const previous = (await cluster.container())?.Config.Image;
  if (previous !== undefined) await docker.output(['rm', name]);
  // This fails while another cluster uses the image.
  if (previous !== undefined && previous !== image) await docker.output(['rmi', previous]).catch(() => undefined);
  const label = `${DATA_DIR_LABEL}=${cluster.dataDir}`;
  await docker.output(['volume', 'create', `--label=${label}`, name]);
  const gateway = await ensureNetwork(docker, { ...options, name, label });
  // An engine in a virtual machine resolves the name itself, and its gateway is not the user's host.
  const isOnHost = process.platform === 'linux' && (await readEngineInfo(docker)).OperatingSystem !== 'Docker Desktop';
  const stopTimeout = env['NARU_STOP_TIMEOUT'] || STOP_TIMEOUT_SECONDS;
  await docker.output([
    'create',
    `--name=${name}`,
    '--hostname=naru',
    `--label=${label}`,
    `--network=${name}`,
    ...(isOnHost && gateway !== undefined ? [`--add-host=${DOCKER_HOST_NAME}:${gateway}`] : []),
    `--env=NARU_HOST_LOOPBACK=${DOCKER_HOST_NAME}`,
    `--stop-timeout=${stopTimeout}`,
    `--env=NARU_STOP_TIMEOUT=${stopTimeout}`,
    `--env=XDG_CACHE_HOME=${CACHE_DIR}`,
    '--tmpfs=/run:exec,dev,suid',
    '--log-driver=json-file',
    '--log-opt=max-size=16m',
    '--log-opt=max-file=2',
    ...cluster.volumeFlags(options),
    ...privilegeFlags,
    ...publishFlags(options),
    image,
    'sh',
    '-c',
    `${INSTALL_DIR}/scripts/prepare-container.sh && exec "$@"`,
    'sh',
    ...innerCommand([
      'up',
      '--runtime=containerd',
      `--listen=${ANY_ADDRESS}`,
      `--port-base=${options.portBase}`,
      `--egress=${options.egress}`,
      `--when-ready=${READY_LINE}`,
      ...formatFlags(hostFiles.flags, OWN_FLAGS),
    ]),
  ]);
  if (hostFiles.archive !== undefined) await docker.output(['cp', '-', `${name}:/`], { input: hostFiles.archive });
}

/** @throws RefusedError, with the remedy if a port is in use */
async function startContainer({ docker, name }: DockerCluster, { listen }: LaunchOptions): Promise<void> {
  await docker.output(['start', name]).catch((cause: Error) => {
    if (listen !== undefined && /(?:cannot|can't) assign requested address/u.test(cause.message))
      throw missingAddress('listen', listen);
    const [, port] =
      /:(\d+)(?: failed: port is already allocated|(?:\/\w+)?: (?:bind: )?address already in use)/u.exec(
        cause.message,
      ) ?? [];
    if (port === undefined) throw cause;
    throw new RefusedError(
      `port ${port} is already in use; stop the program or container that uses it (see \`docker ps\`), or choose another --port-base or --node-ports`,
      { cause },
    );
  });
}

function readyLines(
  cluster: DockerCluster,
  options: LaunchOptions,
  seconds: number,
  context: CommandContext,
): readonly string[] {
  const { portBase, nodePorts, egress } = options;
  const server = `https://${LOOPBACK}:${portBase + portOffsets.apiserver}`;
  const images = egress ? 'Nodes pull images from registries; `naru load IMAGE` adds' : '`naru load IMAGE` adds';
  return [
    ...exampleCommands({ dataDir: cluster.dataDir, server, seconds, last: commandLine('kill kv-leader', context) }),
    `Runtime: docker, in the container ${cluster.name}. ${images} a local image.`,
    `Ingresses are at http://${LOOPBACK}:${portBase + portOffsets.ingressHttp}, and NodePorts ${nodePorts} at ${LOOPBACK}.`,
    '',
  ];
}

/** Prints the container's output, and passes on Ctrl-C. `onReady` runs in place of the ready line, and returns whether to go on. */
async function follow(
  cluster: DockerCluster,
  context: CommandContext,
  onReady: () => Promise<boolean>,
): Promise<number> {
  const { docker, name } = cluster;
  onEachSignal(context, () => {
    const kill = docker.start(['kill', '--signal=TERM', name], { ignoresCtrlC: true });
    for (const stream of [kill.child.stdout, kill.child.stderr]) stream.resume();
    kill.exited.catch((error: Error) => context.remark(error.message));
  });
  const { child, exited } = docker.start(['logs', '--follow', name], { ignoresCtrlC: true });
  using _follower = { [Symbol.dispose]: () => void child.kill() };
  eachLine(child.stderr, context.remark);
  for await (const line of createInterface({ input: child.stdout })) {
    if (line === 'stopping…' && context.signal.aborted && context.stdout.isTTY === true) context.print(SECOND_CTRL_C);
    else if (line !== READY_LINE) context.print(line);
    else if (!context.signal.aborted && !(await onReady())) return 0;
  }
  await exited;
  // `naru reset` removes the container.
  return (await cluster.container()) === undefined
    ? 0
    : Number(await docker.output(['wait', name], { timeoutMs: BULK_TIMEOUT_MS }));
}

export async function launch(cluster: DockerCluster, request: UpRequest, context: CommandContext): Promise<number> {
  const { docker, dataDir, name, record } = cluster;
  const { line } = context;
  if (request.existing && record.options === undefined)
    throw new UsageError(`--existing: no cluster found in ${dataDir}`);
  const options = resolveLaunchOptions(cluster, request);
  const hostFiles = await collectHostFiles(line.flags, context.cwd);
  refuseMissing('--runtime docker', await missingForDocker(context.env));
  if (await cluster.isRunning()) {
    context.print(`a cluster is already running in ${dataDir}; see \`${commandLine('status', context)}\``);
    if (formatFlags(line.flags, ['data-dir', 'detach', 'existing', 'runtime', 'timeout']).length > 0)
      context.remark(
        `options take effect only at a start; run \`${commandLine('down', context)}\` first to change them`,
      );
    return request.detach ? 0 : 1;
  }
  if (record.options !== undefined) await cluster.requireVolume();
  const image = await ensureImage(docker, context.print);
  if (context.signal.aborted) return 1;
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  const located = { ...record, dataDir: await realpath(dataDir) };
  await saveRecord(dataDir, located);
  await createContainer(cluster, { options, hostFiles, image }, context.env);
  const startedAt = performance.now();
  await startContainer(cluster, options);
  let isReady = false;
  const status = await follow(cluster, context, async () => {
    await saveRecord(dataDir, { ...located, options });
    await cluster.copyCredentials();
    // Only now, so that the engine does not keep restarting a cluster that cannot start.
    if (request.detach) await docker.output(['update', '--restart=unless-stopped', name]);
    isReady = true;
    const text = request.whenReady?.trimEnd();
    const seconds = (performance.now() - startedAt) / 1000;
    for (const each of text === undefined ? readyLines(cluster, options, seconds, context) : [text])
      context.print(each);
    if (request.detach) for (const each of backgroundLines(context)) context.print(each);
    return !request.detach;
  });
  return request.detach && !isReady && status === 0 ? 1 : status;
}
