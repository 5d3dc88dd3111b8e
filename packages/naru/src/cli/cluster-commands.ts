/** The commands that start, stop and show a cluster. */
import { parseFlags, UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { formatFlags, valueOf } from '../base/command-line.ts';
import type { CommandContext } from '../base/terminal.ts';
import { readNotifyUrl } from '../health/webhook.ts';
import { START_TIMEOUT_MS, type UpRequest } from '../places/backend.ts';
import { extraConfigFlag, givenExtraConfig } from '../spec/extra-config.ts';
import { optionsOfFlags } from '../spec/option-rows.ts';
import { optionFlags, type ChosenOptions } from '../spec/options.ts';
import type { ProcessSpec } from '../spec/process-spec.ts';
import { kindOf } from '../state/data-dir.ts';
import { SUPERVISOR_LOG } from '../state/log-files.ts';
import type { ControlAction } from '../supervisor/control/control-server.ts';
import { COMPACT } from '../supervisor/processes/compact-process.ts';
import { command, dataDirFlag, type Command } from './command.ts';
import { parseRegistryFlags, registryFlags } from './registry-flags.ts';
import {
  adoptFlag,
  etcdFlags,
  hostRuntimeFlags,
  parseEtcdFlags,
  parseHostRuntimeFlags,
  parseScheduleFlags,
  parseStartFlags,
  scheduleFlags,
} from './start-flags.ts';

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
  ...optionFlags,
  ...etcdFlags,
  ...hostRuntimeFlags,
  'node-ports': {
    type: 'string',
    description:
      'With --runtime docker, the NodePorts to publish, as FIRST-LAST. (default ten ports; 30080-30089 for the default --port-base)',
  },
  ...registryFlags,
  ...scheduleFlags,
  ...extraConfigFlag,
  force: {
    type: 'boolean',
    default: false,
    description:
      'Apply a change of --extra-config even if it makes stored objects unreadable, here or on another control-plane machine, and forget what those machines have reported.',
  },
  'when-ready': {
    type: 'string',
    description: 'Text to print when the cluster is ready, instead of the example commands.',
  },
  ...adoptFlag,
  timeout: {
    type: 'duration',
    default: START_TIMEOUT_MS,
    description: 'How long to wait for the cluster to become ready; 0 for no limit.',
  },
} as const satisfies FlagTable;

/** @throws UsageError */
function parseUp(values: FlagValues<typeof upFlags>, { cwd, line }: CommandContext): UpRequest {
  const hostRuntime = parseHostRuntimeFlags(values, cwd);
  const readOthers = async (): Promise<ChosenOptions> => ({
    ...(values.runtime === undefined && hostRuntime.endpoint !== undefined ? { runtime: 'remote' } : {}),
    etcd: parseEtcdFlags(values, cwd),
    registries: await parseRegistryFlags(values, cwd),
    backups: parseScheduleFlags(values, cwd),
    ...(values.notify === undefined ? {} : { notifyUrl: await readNotifyUrl(values.notify, cwd) }),
    extraConfig: givenExtraConfig(line.flags),
  });
  const { existing, force, 'when-ready': whenReady, 'node-ports': nodePorts } = values;
  const chosen = optionsOfFlags(values);
  return { ...parseStartFlags(values), chosen, readOthers, hostRuntime, existing, force, whenReady, nodePorts };
}

export const upCommand = command({
  summary: 'Create a cluster, or start an existing one',
  details: `The command supervises the cluster's processes and restarts any that exit. Ctrl-C stops the cluster
gracefully; a second Ctrl-C kills the pods. The admin kubeconfig is admin.kubeconfig in the data directory.

Without --runtime, a new cluster runs container images on containerd, with --egress, if \`naru doctor\` finds that
it works. Otherwise its pods are host processes.

Cluster options are saved in cluster.json in the data directory, and apply to later starts until a flag
overrides them; an empty value removes one. --port-base, --kv, --runtime, --host-node, --cni and the CIDRs
are fixed when the cluster is created.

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
  stopsPods: true,
  async run({ values, context, backend }) {
    const request = parseUp(values, context);
    return await (await backend()).up(request);
  },
});

/** The flags of `naru up` that `naru server` sets itself, or that are for other kinds of node. */
const notForServer: ReadonlySet<string> = new Set([
  'detach',
  'existing',
  'adopt',
  'when-ready',
  'host-node',
  'runtime',
  'nodes',
  'node-ports',
  'node-cidr',
  'egress',
  'host-images',
  'private-host-path',
] satisfies readonly (keyof typeof upFlags)[]);

export const serverCommand = command({
  summary: 'Make this machine a server: a cluster that starts at boot',
  details: `Runs \`naru up --host-node\` in the systemd unit naru, and returns when the cluster is ready. The data
is in /var/lib/naru, where the other commands find it when root runs them. Requires root.

A new server is compact, unless it has --compact=false, --kv, --apiservers or --etcd-servers.
To change options, run \`naru down\`, and then this command with the new flags.

Examples:
  sudo naru server
  sudo naru server --local-volume-dir /mnt/data --load-balancer-pool 192.168.1.200-192.168.1.219`,
  usage: 'naru server [flags]',
  flags: Object.fromEntries(Object.entries(upFlags).filter(([name]) => !notForServer.has(name))) as FlagTable,
  stopsPods: true,
  async run({ context, backend }) {
    const given = parseFlags(upFlags, formatFlags(context.line.flags));
    const isSmall = (given.kv ?? given.apiservers ?? given['etcd-servers']) === undefined;
    const compact = given.compact ?? (isSmall && kindOf(context.dataDir) === undefined ? true : undefined);
    const request = parseUp({ ...given, compact, 'host-node': true, detach: true }, context);
    return await (await backend()).up({ ...request, startsAtBoot: true });
  },
});

const downFlags = {
  ...dataDirFlag,
  'grace-period': {
    type: 'duration',
    min: 0,
    description: "Maximum time for pods to terminate; 0 kills them immediately. (default each pod's own grace period)",
  },
} as const satisfies FlagTable;

export const downCommand = command({
  summary: 'Stop a cluster or a joined node, and keep its data',
  details: `Pods are terminated gracefully before the control plane stops. The Pod objects are kept: at the next start,
containers restart according to their restartPolicy.

To shorten a shutdown in progress, run this command again with --grace-period.`,
  usage: 'naru down [flags]',
  flags: downFlags,
  stopsPods: true,
  run: async ({ values, backend }) => await (await backend()).down(values['grace-period']),
});

const upgradeFlags = {
  ...dataDirFlag,
  force: {
    type: 'boolean',
    default: false,
    description: 'Restart store members even if the store loses its quorum because another member is down.',
  },
  timeout: {
    type: 'duration',
    default: 120_000,
    min: 1000,
    description: 'How long to wait for each process to become healthy.',
  },
} as const satisfies FlagTable;

export const upgradeCommand = command({
  summary: "Restart this machine's processes with the installed version, and keep the pods running",
  details: `The command first checks that the new version accepts the saved --extra-config.

The supervisor is replaced next. Then the store members, the API servers, the controllers and the nodes'
processes restart one at a time, each after the previous one is healthy. The command stops at the first
process that does not become healthy, and can be run again. Finally, the supervisor restarts once more to
reap the old processes.

Services keep answering, but watches, kubectl exec and port-forward, and long connections through the
ingress or a userspace kube-proxy are interrupted. A store of one or two members pauses. Killed and paused
processes start again, and the dashboard gets a new token. A compact cluster restarts all its processes
at once, so its API, DNS, ingress and userspace proxy are down meanwhile.
Without root, or before Linux 5.14, a connection that arrives just as an old process closes its port fails.

Run it on one machine at a time: on the control-plane machines first, then on the workers.`,
  usage: 'naru upgrade [flags]',
  flags: upgradeFlags,
  run: async ({ values, backend }) =>
    await (await backend()).upgrade({ force: values.force, timeoutMs: values.timeout }),
});

const resetFlags = {
  volumes: {
    type: 'boolean',
    default: false,
    description:
      'Also delete the volumes in the data directory, including those that an earlier reset has kept. Volumes in --local-volume-dir always stay.',
  },
  ...dataDirFlag,
} as const satisfies FlagTable;

export const resetCommand = command({
  summary: 'Stop a cluster or a joined node, and delete everything but its volumes and backups',
  details: `Deletes the store's data, certificates, logs, images and systemd unit without confirmation,
and removes the entries that \`naru kubeconfig merge\` added to your kubeconfig.
Volumes are kept and listed; a later \`naru restore\` or \`naru join\` finds them again.
Scheduled backups and files that naru did not create are kept, and so are objects in an external etcd
and the images in a runtime of the host. A running control-plane machine first leaves the control plane.
To delete a server, name its directory: --data-dir /var/lib/naru.`,
  usage: 'naru reset [flags]',
  flags: resetFlags,
  run: async ({ values, backend }) => await (await backend()).reset({ deletesVolumes: values.volumes }),
});

const installFlags = {
  ...dataDirFlag,
  timeout: {
    type: 'duration',
    default: START_TIMEOUT_MS,
    description: 'How long `install` waits for readiness. The unit itself has no limit.',
  },
} as const satisfies FlagTable;

export const unitActionNames = ['install', 'uninstall', 'print'] as const;

export const serviceCommand = command({
  summary: 'Start a cluster or a joined node at boot, as a systemd unit',
  details: `  install    Write and enable the unit, and start it unless the cluster is already running
  uninstall  Stop the unit and remove it; the data is kept
  print      Print the unit without installing it

The unit is a system unit for root, and a user unit for other users. With a unit, \`naru up --detach\`,
\`naru join --detach\` and \`naru down\` start and stop it, and \`naru reset\` removes it.

Any other NAME is a service in docker-compose.yml, such as kv-1 or apiserver, or \`node\` for a node: the
command is the entrypoint of its container. Flags, and those in the environment variable FLAGS, are then
passed on to the component.`,
  usage: 'naru service install|uninstall|print|NAME [flags]',
  flags: installFlags,
  words: [1, 1],
  async run({ words, values, context, backend, usageError }) {
    const action = unitActionNames.find((each) => each === words[0]);
    if (action === undefined) throw usageError();
    if (action !== 'install' && valueOf(context.line, 'timeout') !== undefined)
      throw new UsageError('--timeout applies only to `naru service install`');
    return await (await backend()).unit(action, values.timeout);
  },
});

export const statusCommand = command({
  summary: 'Show the state of each process and store member, and any faults',
  details: `The table goes to stdout; the rest goes to stderr: faults and their causes, warnings, the use of the disks and of the memory budget, the
volumes, the number of machine failures that the cluster survives, the last backup and the earliest certificate expiry.

States:
  starting     Started, but has not passed its health check yet
  running      Has passed its health check
  waiting      Held back: a store member without data, or an API server that must not serve yet
  exited       Exited unexpectedly; the supervisor restarts it with backoff
  paused       Paused by \`naru pause\`
  killed       Killed by \`naru kill\`
  stopped      Stopped for a restart or a shutdown
  unavailable  A Compose service, or a store member on another machine, that does not respond
  not ready    A Compose node that responds, but is not Ready
  unknown      A Compose node that the API server does not report`,
  usage: 'naru status [flags]',
  flags: {
    ...dataDirFlag,
    check: {
      type: 'boolean',
      default: false,
      description:
        'Exit with 1 if anything is at fault: a process, the store, a node, a volume, a disk, the network, the certificate of an Ingress or Gateway, or the latest scheduled backup. Warnings do not count.',
    },
  },
  run: async ({ values, backend }) => await (await backend()).status({ fails: values.check }),
});

const processNames = ({ name, compact }: ProcessSpec): readonly string[] =>
  compact === true ? [name, COMPACT] : [name];

const logsFlags = {
  ...dataDirFlag,
  follow: { type: 'boolean', default: false, description: 'Stream new log lines.' },
  f: { type: 'boolean', default: false, description: 'Shorthand for --follow: -f.' },
} as const satisfies FlagTable;

export const logsCommand = command({
  summary: 'Print the log of a cluster process',
  details: `NAME is a process listed by \`naru status\`, such as kv-1 or kubelet-2, or \`supervisor\` for a cluster
that was started with --detach. \`compact\` has the crashes of a compact cluster's shared process.
For the logs of pods, use \`kubectl logs\`.`,
  usage: 'naru logs NAME [flags]',
  flags: logsFlags,
  words: [1, 1],
  names: (processes) => [...processes.flatMap(processNames), SUPERVISOR_LOG],
  async run({ words: [name = ''], values, backend, usageError }) {
    if (name.includes('/')) throw usageError();
    return await (await backend()).logs(name, { follows: values.follow || values.f });
  },
});

export const dashboardCommand = command({
  summary: "Print the dashboard's URL",
  details: 'The URL contains a secret token, which changes each time the cluster starts.',
  usage: 'naru dashboard [flags]',
  flags: dataDirFlag,
  run: async ({ backend }) => await (await backend()).dashboard(),
});

const NAME_FORMS = `NAME is one of:
  PROCESS    A process listed by \`naru status\`, such as kv-2, apiserver-1 or scheduler
  NODE       A node, such as node-2: its kubelet, its kube-proxy and, on a container node, its containerd
  kv-leader  The store member that is currently the leader
  compact    The shared process of a compact cluster. A single component in it can only be restarted`;

function actionCommand(
  action: ControlAction,
  { summary, details }: { readonly summary: string; readonly details: string },
): Command {
  return {
    summary,
    details: `${details}\n\n${NAME_FORMS}`,
    usage: `naru ${action} NAME [flags]`,
    flags: dataDirFlag,
    words: [1, 1],
    names: (processes) =>
      processes.flatMap((each) =>
        each.compact === true && action !== 'restart'
          ? COMPACT
          : [processNames(each), each.node ?? [], each.role === 'kv' ? 'kv-leader' : []].flat(),
      ),
    run: async ({ words: [name = ''], backend }) => await (await backend()).control(action, name),
  };
}

export const killCommand = actionCommand('kill', {
  summary: 'Kill a process or a node with SIGKILL',
  details: 'It stays down until `naru restart`. Killing a node also kills its pods.',
});

export const pauseCommand = actionCommand('pause', {
  summary: 'Pause a process or a node with SIGSTOP',
  details: 'It stays paused until `naru resume`. The pods of a paused node keep running.',
});

export const resumeCommand = actionCommand('resume', {
  summary: 'Resume a paused process or node with SIGCONT',
  details: 'Processes that are not paused are not affected.',
});

export const restartCommand = actionCommand('restart', {
  summary: 'Restart a process or a node',
  details: 'A running process is stopped gracefully first. A killed process is started again.',
});
