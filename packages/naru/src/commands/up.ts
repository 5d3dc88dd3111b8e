import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { isIPv4 } from 'node:net';
import { join, resolve } from 'node:path';
import {
  createLogger,
  lowestBindablePort,
  parseFlags,
  UsageError,
  type FlagTable,
  type FlagValues,
} from '@naru/component';
import { resolveOptions, saveOptions } from '../cluster-file.ts';
import { claimDataDir } from '../data-dir.ts';
import { refuseCompose } from '../find-cluster.ts';
import { imageClusterCommand, root, unsupportedSystem } from '../installation.ts';
import { ContainerMachine } from '../machine/container-machine.ts';
import { CONTAINER_NODES_MAX } from '../machine/container-network.ts';
import { refuseOtherOwner } from '../machine/machine-claim.ts';
import { addressesOf } from '../machine/own-addresses.ts';
import { missingForEgress } from '../machine/requirements.ts';
import { describeTakenPort } from '../machine/taken-port.ts';
import { StoreObserver } from '../observer/store-observer.ts';
import { etcdFlags, parseEtcdFlags } from '../store/etcd-flags.ts';
import { prepareMember } from '../store/member-launch.ts';
import { describeDegraded, describeFailedQuorum } from '../store/store-advice.ts';
import { StoreKeeper } from '../store/store-keeper.ts';
import { StoreRecord } from '../store/store-record.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import { HealthProbe } from '../supervisor/health.ts';
import { killLeftovers } from '../supervisor/process-table.ts';
import type { ClusterStatus } from '../supervisor/supervisor.ts';
import { containerRuntimes, describeCluster, files, type ClusterOptions, type Topology } from '../topology.ts';
import { certificateSubjects, localHosts } from '../pki/certificate-subjects.ts';
import type { ClusterPkiOptions, keepRenewed } from '../pki/cluster-pki.ts';
import {
  checkExtraConfig,
  dataDirFlag,
  extraConfigFlag,
  validityFlag,
  type Command,
  type CommandContext,
} from './command.ts';
import { runtimeNotice } from './runtime-notice.ts';
import { checkStore, openStoreRecord } from './store-preflight.ts';
import { storeCommands } from './store-commands.ts';
import { supervise, superviseInBackground, typed, type Supervised, type SupervisedStore } from './supervise.ts';
import { printStore } from './watch.ts';

const upFlags = {
  ...dataDirFlag,
  detach: { type: 'boolean', default: false, description: 'Go on in the background once everything is ready.' },
  existing: { type: 'boolean', default: false, description: 'Fail if the data dir holds no cluster; do not make one.' },
  nodes: { type: 'integer', min: 0, max: 500, description: 'Nodes, each a kubelet and a kube-proxy (default 2).' },
  kv: { type: 'integer', min: 1, max: 9, description: 'Members of the store (default 3).' },
  ...etcdFlags,
  apiservers: { type: 'integer', min: 1, max: 16, description: 'API servers, on one port (default 2).' },
  'port-base': { type: 'integer', min: 1024, max: 65_000, description: 'First port; the API is at +3 (default 6440).' },
  runtime: { type: 'string', values: containerRuntimes, description: 'How pods run (default process).' },
  listen: {
    type: 'string',
    description: 'An address of this machine at which others reach the API and NodePorts, too; 0.0.0.0: all it has.',
  },
  egress: {
    type: 'boolean',
    description: 'Give container nodes a way out of this machine, as pulling images needs.',
  },
  'node-capacity': { type: 'list', description: 'What each node has: cpu=…,memory=…,pods=….' },
  'legacy-tokens': {
    type: 'boolean',
    description: 'Make a Secret with a token for each ServiceAccount, as Kubernetes before 1.24.',
  },
  ...validityFlag,
  ...extraConfigFlag,
  'when-ready': { type: 'string', description: 'Printed once all of it serves, in place of what can be typed then.' },
  timeout: { type: 'duration', default: 120_000, description: 'How long to wait until everything is ready.' },
} as const satisfies FlagTable;

type UpFlags = FlagValues<typeof upFlags>;

function pkiOptions(topology: Topology): ClusterPkiOptions {
  const { options } = topology;
  return {
    dir: topology.pki,
    kubeconfigDir: options.dataDir,
    server: topology.componentServer,
    adminServer: topology.server,
    ...certificateSubjects({
      hosts: [
        ...localHosts,
        hostname(),
        topology.kubernetesServiceIp,
        ...(topology.advertiseAddress === undefined ? [] : [topology.advertiseAddress]),
        ...addressesOf(options.listen),
      ],
      kv: options.kv,
      nodeAddresses: topology.nodeAddresses,
    }),
    certificateValidityMs: options.certificateValidityMs,
  };
}

function printReady(topology: Topology, values: UpFlags, status: ClusterStatus, context: CommandContext): void {
  const { dataDir } = topology.options;
  const down = status.processes
    .filter(({ role, state }) => role === 'kv' && state !== 'running')
    .map(({ name }) => name);
  if (down.length > 0) context.print(describeDegraded(down, topology.members.length, storeCommands(topology, context)));
  if (values['when-ready'] !== undefined) {
    context.print(values['when-ready'].trimEnd());
    return;
  }
  const pem = join(dataDir, files.adminPem);
  const lines = [
    `ready in ${status.readySeconds?.toFixed(1)} s. In another terminal:`,
    '',
    `  curl --cacert ${pem} --cert ${pem} ${topology.server}/api/v1/nodes`,
    `  export KUBECONFIG=${join(dataDir, files.adminKubeconfig)}`,
    `  kubectl apply -f ${join(root, 'examples', 'hello.yaml')}`,
    `  ${typed(topology.etcd === undefined ? 'kill kv-leader' : 'status', dataDir, context)}`,
    '',
    ...runtimeNotice(topology.options, {
      lowestPort: lowestBindablePort(),
      imageCommand: imageClusterCommand(context.cwd),
    }),
    '',
  ];
  for (const line of lines) context.print(line);
}

function supervisedOf(topology: Topology, values: UpFlags, context: CommandContext): Supervised {
  const { processes, options } = topology;
  const noQuorumAdvice = describeFailedQuorum(storeCommands(topology, context));
  return { dataDir: options.dataDir, processes, timeoutMs: values.timeout, noQuorumAdvice };
}

async function superviseHere(
  topology: Topology,
  values: UpFlags,
  context: CommandContext,
  renew: typeof keepRenewed,
): Promise<number> {
  const stop = new AbortController();
  context.signal.addEventListener('abort', () => stop.abort(), { once: true });
  const logger = createLogger({ name: 'naru', level: 'warn' });
  const renewal = renew(pkiOptions(topology), { logger, signal: stop.signal });
  await using _renewal = {
    async [Symbol.asyncDispose]() {
      stop.abort();
      await renewal;
    },
  };
  await using _machine = await ContainerMachine.prepare(topology, context.env);
  await using probe = await HealthProbe.open(topology);
  const onReady = async (status: ClusterStatus): Promise<AsyncDisposable> => {
    printReady(topology, values, status, context);
    context.print('Ctrl-C stops the cluster; the next start carries on with its data.');
    return await StoreObserver.start(topology, printStore(context.print));
  };
  const { members } = topology;
  const record = new StoreRecord(topology);
  const commands = storeCommands(topology, context);
  const store: SupervisedStore = {
    prepare: (spec) => (spec.role === 'kv' ? async (options) => await prepareMember(spec, record, options) : undefined),
    keeper: (ports) => new StoreKeeper({ ...ports, members, record, admin: probe.store, commands }),
  };
  const supervised = { ...supervisedOf(topology, values, context), optionsFile: files.cluster };
  return await supervise(
    { ...supervised, probe, logger, store: members.length === 0 ? undefined : store, onReady },
    context,
    stop,
  );
}

async function superviseDetached(topology: Topology, values: UpFlags, context: CommandContext): Promise<number> {
  const { options } = topology;
  const status = await superviseInBackground(
    { ...supervisedOf(topology, values, context), command: ['up', '--existing'] },
    context,
  );
  if (status === undefined) return 1;
  printReady(topology, values, status, context);
  context.print(
    `The cluster runs in the background; \`${typed('watch', options.dataDir, context)}\` tells how its store is,`,
  );
  context.print(`\`${typed('down', options.dataDir, context)}\` stops it.`);
  return 0;
}

async function up(context: CommandContext): Promise<number> {
  const values = parseFlags(upFlags, context.argv);
  const unsupported = unsupportedSystem(process.platform);
  if (unsupported !== undefined) {
    context.print(unsupported);
    return 1;
  }
  checkExtraConfig(values['extra-config']);
  if (values.listen !== undefined && !isIPv4(values.listen))
    throw new UsageError(
      `invalid argument ${JSON.stringify(values.listen)} for "--listen" flag: must be an IPv4 address`,
    );
  const dataDir = resolve(context.cwd, values['data-dir']);
  await refuseCompose(dataDir, 'run `docker compose up`');
  if (values.existing && !existsSync(join(dataDir, files.cluster)))
    throw new UsageError(`--existing: ${dataDir} holds no cluster`);
  const options: ClusterOptions = await resolveOptions(dataDir, {
    portBase: values['port-base'],
    kv: values.kv,
    etcd: parseEtcdFlags(values, context.cwd),
    apiservers: values.apiservers,
    nodes: values.nodes,
    runtime: values.runtime as ClusterOptions['runtime'] | undefined,
    listen: values.listen,
    egress: values.egress,
    nodeCapacity: values['node-capacity']?.join(),
    legacyTokens: values['legacy-tokens'],
    certificateValidityMs: values['certificate-validity-period'],
    extraConfig: values['extra-config'],
  });
  if (options.etcd !== undefined && values.kv !== undefined)
    throw new UsageError('--kv: a cluster that runs on etcd (--etcd-servers) has no store members of its own');
  if (options.egress === true && options.runtime !== 'containerd')
    throw new UsageError('--egress is for --runtime containerd: pods of others have the network of this machine');
  const missing = options.egress === true ? missingForEgress(context.env) : undefined;
  if (missing !== undefined) throw new UsageError(`--egress needs what this machine lacks:\n  ${missing}`);
  if (options.runtime === 'containerd' && options.nodes > CONTAINER_NODES_MAX)
    throw new UsageError(
      `--nodes ${options.nodes}: with --runtime containerd there are ${CONTAINER_NODES_MAX} at most`,
    );
  const topology = describeCluster(options);
  if (await new ControlClient(dataDir).isRunning()) {
    await new ControlClient(dataDir).refuseWhileStopping();
    context.print(`a cluster already runs on ${dataDir}; \`naru status\` shows it`);
    return values.detach ? 0 : 1;
  }
  const recordClaim = await claimDataDir(dataDir, 'cluster');
  if (topology.containers !== undefined) refuseOtherOwner({ runFolder: topology.containers.runFolder, dataDir });
  const leftovers = await killLeftovers(join(dataDir, files.processes));
  if (leftovers.length > 0) context.print(`ended what an earlier start left running: ${leftovers.join(', ')}`);
  const taken = await describeTakenPort(topology.processes, options.portBase);
  if (taken !== undefined) {
    context.print(taken);
    return 1;
  }
  await checkStore(topology, context);
  await recordClaim();
  await saveOptions(options);
  await openStoreRecord(topology);
  if (!existsSync(join(dataDir, files.adminPem))) context.print('making certificates');
  // Loaded only here: the X.509 library is large, and the other commands do not need it.
  const { ensureClusterPki, keepRenewed } = await import('../pki/cluster-pki.ts');
  await ensureClusterPki({ ...pkiOptions(topology), print: context.print });
  context.print(`starting ${topology.processes.length} processes on ${topology.server}`);
  return values.detach
    ? await superviseDetached(topology, values, context)
    : await superviseHere(topology, values, context, keepRenewed);
}

export const upCommand: Command = {
  summary: 'start a cluster',
  usage: 'naru up [flags]',
  flags: upFlags,
  supervises: true,
  run: up,
};
